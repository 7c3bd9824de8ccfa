package devices

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin/workload"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/ca/credential"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// Manufacturer vouches for devices by the certificates that it built into them (IDevID, IEEE 802.1AR).
type Manufacturer struct {
	// Roots holds the manufacturer's CA certificates in PEM. SHA-1 signatures are not accepted, so list an intermediate CA itself if
	// its root signed it with SHA-1. The manufacturer's revocation lists are not checked.
	Roots string `json:"roots"`

	// Serials lists the serial numbers of your devices, and a final * matches any ending. The serial number is the subject's attribute
	// serialNumber, or the last part of Cisco's "PID:MODEL SN:SERIAL". Case matters.
	Serials []string `json:"serials"`

	// Names lists the names that each device gets, such as "dns:{serial}.net.example".
	Names Templates `json:"names"`

	roots    *x509.CertPool
	rootList []*x509.Certificate
	rootKeys []string
	rootsEnd time.Time // of the last
}

// madeAsFact names the fact of a certificate's evidence that has its device: the key of the manufacturer's root, and the serial number.
// Renewals pass it on, so that they end when officers strike the device from the list.
const madeAsFact = "made-as"

func keyOf(root *x509.Certificate) string {
	return fmt.Sprintf("%x", sha256.Sum256(root.RawSubjectPublicKeyInfo))
}

func (m *Manufacturer) lists(madeAs string) bool {
	root, serial, _ := strings.Cut(madeAs, " ")
	return slices.Contains(m.rootKeys, root) && workload.Matches(m.Serials, serial)
}

func (m *Manufacturer) check() error {
	if m == nil {
		return errors.New("it is empty")
	}

	ders, err := certfile.Certificates([]byte(m.Roots))
	if err != nil {
		return fmt.Errorf("roots: %w", err)
	}

	for _, der := range ders {
		c, err := certfile.Parse(der)
		if err != nil || !c.IsCA {
			return errors.New("roots must be certificates of CAs, in PEM")
		}
		m.rootList = append(m.rootList, c)
		m.rootKeys = append(m.rootKeys, keyOf(c))
		if c.NotAfter.After(m.rootsEnd) {
			m.rootsEnd = c.NotAfter
		}
	}

	m.roots = certfile.PoolOf(ders)
	starInside := func(s string) bool { return s == "" || strings.Contains(strings.TrimSuffix(s, "*"), "*") }
	if len(m.Serials) == 0 || slices.ContainsFunc(m.Serials, starInside) {
		return errors.New("serials must list the serial numbers of your devices, each of which may end in *")
	}

	return m.Names.check([]string{"serial"})
}

// Roots returns the roots of all manufacturers.
func (p *Provisioner) Roots() (all []*x509.Certificate) {
	for _, m := range p.Manufacturers {
		all = append(all, m.rootList...)
	}
	return all
}

// RootsEnd returns the time from which one of the manufacturers has no valid root; zero if there are none.
func (p *Provisioner) RootsEnd() (end time.Time) {
	for _, m := range p.Manufacturers {
		if end.IsZero() || m.rootsEnd.Before(end) {
			end = m.rootsEnd
		}
	}
	return end
}

// ByManufacturer entitles the device that has proved the key of the first certificate. Errors: *refusal.Error, and errors from the storage.
func (s *Service) ByManufacturer(ctx context.Context, p *Provisioner, sent []*x509.Certificate) (*Entitlement, error) {
	err := s.cfg.Credentials.CheckKey(ctx, sha256.Sum256(sent[0].RawSubjectPublicKeyInfo), sent[0].PublicKey)
	if denied, ok := errors.AsType[*credential.Denial](err); ok {
		return nil, entitlesToNothing(sent[0], denied.Why)
	}
	if err != nil {
		return nil, err
	}

	return s.byManufacturer(p, sent)
}

func entitlesToNothing(cert *x509.Certificate, why string) error {
	return refusal.New(refusal.Denied, "", "the client certificate from %s does not authorize enrolment: %s",
		audit.Text(cert.Issuer.String(), 200), why)
}

// byManufacturer looks for the manufacturer that vouches for a certificate.
func (s *Service) byManufacturer(p *Provisioner, sent []*x509.Certificate) (*Entitlement, error) {
	// The name of a hardware module (RFC 4108 §5) can make this extension critical, and is not used.
	leaf := *sent[0]
	isSAN := func(id asn1.ObjectIdentifier) bool { return id.Equal(certprofile.OIDSAN) }
	leaf.UnhandledCriticalExtensions = slices.DeleteFunc(slices.Clone(leaf.UnhandledCriticalExtensions), isSAN)
	serial := serialOf(&leaf)
	between := intermediates(sent)
	why := "the provisioner has no manufacturers"

	known := false
	for _, m := range p.Manufacturers {
		options := x509.VerifyOptions{Roots: m.roots, CurrentTime: s.cfg.Now(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
		chains, err := certfile.Verify(&leaf, between, options)
		if err != nil {
			if !known {
				why = audit.Text(whyUnverified(err), 400)
			}
			continue
		}

		known = true
		if leaf.IsCA || serial == "" {
			why = "it must be a device's, with one serialNumber in its subject"
			continue
		}
		if !workload.Matches(m.Serials, serial) {
			why = fmt.Sprintf("the provisioner does not list the serial number %q of its subject", refusal.Clip(serial))
			continue
		}

		return m.entitle(serial, chains[0])
	}

	return nil, entitlesToNothing(&leaf, why)
}

// whyUnverified explains an error of [certfile.Verify]. A manufacturer's CA can be signed with SHA-1, as Cisco's ACT2 SUDI CA is, and
// nobody can have that changed. The signature on a root is not checked, so that CA must be trusted directly.
func whyUnverified(err error) string {
	broken, ok := errors.AsType[*certfile.BrokenSignatureError](err)
	if !ok || !broken.Cert.IsCA {
		return err.Error()
	}
	return fmt.Sprintf("%s is signed with %s, which is no longer secure; officers can list that CA itself in manufacturers.roots",
		refusal.Clip(broken.Cert.Subject.CommonName), broken.Cert.SignatureAlgorithm)
}

// intermediates returns the first of each subject among the seven certificates after the device's. Certificates with one subject can
// each follow the others, and every order of them would be tried, for anybody who connects.
func intermediates(sent []*x509.Certificate) (list []*x509.Certificate) {
	for _, c := range sent[1:min(len(sent), 8)] {
		if !slices.ContainsFunc(list, func(o *x509.Certificate) bool { return bytes.Equal(o.RawSubject, c.RawSubject) }) {
			list = append(list, c)
		}
	}
	return list
}

func (m *Manufacturer) entitle(serial string, chain []*x509.Certificate) (*Entitlement, error) {
	id, err := m.Names.Fill(map[string]string{"serial": serial})
	if err != nil {
		return nil, err
	}
	serial = audit.Text(serial, 128)
	proof := fmt.Sprintf("manufacturer's certificate %x of device %s", sha256.Sum256(chain[0].Raw), serial)
	return &Entitlement{way: ByManufacturer, exactly: &id, proof: proof, madeAs: keyOf(chain[len(chain)-1]) + " " + serial}, nil
}

// serialOf returns the serial number in a subject (IEEE 802.1AR-2018 §8.6), or "". Cisco writes it as "PID:MODEL SN:SERIAL".
func serialOf(c *x509.Certificate) string {
	subject, err := dn.FromDER(c.RawSubject)
	values := subject.Values("serialNumber")
	if err != nil || len(values) != 1 {
		return ""
	}
	if _, serial, found := strings.Cut(values[0], " SN:"); found && strings.HasPrefix(values[0], "PID:") {
		return serial
	}
	return values[0]
}

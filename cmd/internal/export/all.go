package export

import (
	"context"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"chancery/ca"
	"chancery/cmd/internal/export/folder"
	"chancery/dbstore/tables"
	"chancery/feature"
	"chancery/internal/certfile"
	"chancery/internal/plaintext"
)

// Totals counts what a full export holds. Foreign certificates were issued before their issuer was adopted.
type Totals struct{ Certificates, Issuers, Foreign int }

// WriteAll writes everything that is needed to move to another CA into the folder out. stored binds the features to the snapshot.
func (e *Snapshot) WriteAll(ctx context.Context, out string, stored func(*tables.Store) []feature.Stored) (Totals, error) {
	x := folder.Tree{Dir: out}
	if err := e.WriteLedger(ctx, x.Path("ledger")); err != nil { // WriteLedger refuses the folder of another audit log
		return Totals{}, fmt.Errorf("exporting to %s: %w", x.Path("ledger"), err)
	}
	l := fullExport{Snapshot: e, x: x, features: stored(e.st), now: time.Now(), index: map[[32]byte]io.Writer{}}
	if err := l.run(ctx); err != nil {
		return Totals{}, fmt.Errorf("exporting to %s: %w", out, err)
	}
	return Totals{Certificates: l.count, Issuers: len(l.issuers), Foreign: l.foreign}, nil
}

// fullExport is an export of everything.
type fullExport struct {
	*Snapshot
	x        folder.Tree
	features []feature.Stored
	now      time.Time
	issuers  []ca.IssuerRecord
	index    map[[32]byte]io.Writer // index.txt by issuer

	count, foreign int
}

func (l *fullExport) run(ctx context.Context) (err error) {
	if l.issuers, err = l.st.CA().Issuers(ctx); err != nil {
		return err
	}

	for _, i := range l.issuers {
		if err := l.issuer(ctx, i); err != nil {
			return fmt.Errorf("issuer %s: %w", i.Name, err)
		}
	}

	if err := l.indexes(l.issuers, func() error { return errors.Join(l.certificates(ctx), l.foreignCertificates(ctx)) }); err != nil {
		return err
	}

	for _, write := range []func(context.Context) error{l.policies, l.keys, l.credentials, l.featureFiles} {
		if err := write(ctx); err != nil {
			return err
		}
	}

	return errors.Join(l.x.Put("README.txt", l.readme()), l.x.Sync())
}

func (l *fullExport) featureFiles(ctx context.Context) error {
	for _, f := range l.features {
		for _, file := range f.Export {
			if err := l.x.Stream(file.Name, func(w io.Writer) error { return file.Write(ctx, w, l.now) }); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *fullExport) readme() []byte {
	text := []byte(readmeStart)
	for _, f := range l.features {
		text = append(text, f.ExportNote...)
	}
	return append(text, readmeEnd...)
}

// indexes opens an index.txt for each issuer while fn runs.
func (l *fullExport) indexes(left []ca.IssuerRecord, fn func() error) error {
	if len(left) == 0 {
		return fn()
	}
	return l.x.Stream("issuers/"+left[0].Name+"/index.txt", func(w io.Writer) error {
		l.index[left[0].SPKI] = w
		return l.indexes(left[1:], fn)
	})
}

// issuer writes what belongs to one issuer.
func (l *fullExport) issuer(ctx context.Context, i ca.IssuerRecord) error {
	dir := "issuers/" + i.Name + "/"
	var chain []byte
	for up := i; ; {
		next := l.byName(up.Parent)
		if up.Parent == up.Name || next == nil {
			if up.Adoption != nil {
				chain = append(chain, certfile.PEM(up.Adoption.Above...)...)
			}
			break
		}
		up = *next
		chain = append(chain, certfile.PEM(up.DER)...)
	}

	files := map[string][]byte{
		"certificate.pem": certfile.PEM(i.DER),
		"chain.pem":       chain,
		"crlnumber":       []byte(evenHex(i.CRLNumber+1) + "\n"),
		"index.txt.attr":  []byte("unique_subject = no\n"),
		"openssl.cnf":     []byte(exportedConfig),
	}
	for n, c := range i.Cross {
		files[fmt.Sprintf("cross-%d.pem", n+1)] = certfile.PEM(append([][]byte{c.DER}, c.Above...)...)
	}

	for _, s := range i.Subordinates {
		file := "subordinate-" + s.Name + ".pem"
		files[file] = append(certfile.PEM(s.DER), files[file]...)
	}

	list, err := l.st.CA().CRLs(ctx, i.SPKI)
	if err != nil {
		return err
	}

	for _, r := range list {
		der, err := l.st.CA().CRLBytes(ctx, i.SPKI, r.Shard, false)
		if err != nil {
			return err
		}
		if der != nil {
			files[fmt.Sprintf("crl-%d.crl", r.Shard)] = der
		}
	}

	for name, b := range files {
		if err := l.x.Put(dir+name, b); err != nil {
			return err
		}
	}

	return nil
}

func (l *fullExport) byName(name string) *ca.IssuerRecord {
	for i := range l.issuers {
		if l.issuers[i].Name == name {
			return &l.issuers[i]
		}
	}
	return nil
}

func evenHex(n uint64) string {
	s := fmt.Sprintf("%X", n)
	if len(s)%2 == 1 {
		s = "0" + s
	}
	return s
}

// exportPartSize is how many certificates are in a file. A full one never changes.
const exportPartSize = 10_000

// exportedCertificate is a line of the files with certificates. Revocations appear in index.txt.
type exportedCertificate struct {
	Serial      string    `json:"serial"`
	Issuer      string    `json:"issuer"`
	Profile     string    `json:"profile,omitempty"`
	Requester   string    `json:"requester,omitempty"`
	NotAfter    time.Time `json:"not_after"`
	Names       []string  `json:"names,omitempty"`
	Entry       uint64    `json:"entry,omitempty"` // the index of an entry of the audit log
	Certificate string    `json:"certificate"`     // PEM
}

// certificates writes them in parts, and their lines of index.txt.
func (l *fullExport) certificates(ctx context.Context) error {
	names := map[[32]byte]string{}
	for _, i := range l.issuers {
		names[i.SPKI] = i.Name
	}

	after := uint64(0)
	for part := 1; ; part++ {
		lines := make([]exportedCertificate, 0, exportPartSize)
		for len(lines) < exportPartSize {
			page, err := l.st.CA().CertificatesAfter(ctx, after, min(500, exportPartSize-len(lines)))
			if err != nil {
				return err
			}

			for _, s := range page {
				after = s.Done
				if err := l.line(s.Issuer,
					ca.ForeignCertificate{Serial: s.Serial, NotAfter: s.NotAfter, DER: s.DER, Revoked: s.Revoked}); err != nil {
					return err
				}

				one := exportedCertificate{
					Serial:      hex.EncodeToString(s.Serial),
					Issuer:      names[s.Issuer],
					Profile:     s.Profile,
					Requester:   s.Requester,
					NotAfter:    s.NotAfter,
					Entry:       s.Done,
					Certificate: string(certfile.PEM(s.DER)),
				}
				for _, n := range s.Names {
					one.Names = append(one.Names, n.String())
				}
				lines = append(lines, one)
			}

			if len(page) == 0 {
				break
			}
		}

		l.count += len(lines)
		l.progress(fmt.Sprintf("certificates: %d", l.count), 0, 0)
		name := "certificates/newest.jsonl"
		if len(lines) == exportPartSize {
			name = fmt.Sprintf("certificates/%06d.jsonl", part)
		}

		err := l.x.Stream(name, func(w io.Writer) error {
			enc := plaintext.NewJSONEncoder(w)
			for _, one := range lines {
				if err := enc.Encode(one); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil || len(lines) < exportPartSize {
			return err
		}
	}
}

// foreignCertificates writes what issuers signed before they were adopted, and serials without a certificate.
func (l *fullExport) foreignCertificates(ctx context.Context) error {
	return l.x.Stream("certificates/elsewhere.jsonl", func(w io.Writer) error {
		enc := plaintext.NewJSONEncoder(w)
		return l.st.CA().SerialsWithoutCertificate(ctx, func(issuer [32]byte, c ca.ForeignCertificate) error {
			if err := l.line(issuer, c); err != nil || c.DER == nil {
				return err
			}

			l.foreign++
			one := exportedCertificate{Serial: hex.EncodeToString(c.Serial), NotAfter: c.NotAfter, Certificate: string(certfile.PEM(c.DER))}
			for _, i := range l.issuers {
				if i.SPKI == issuer {
					one.Issuer = i.Name
				}
			}

			return enc.Encode(one)
		})
	})
}

// line writes a line of index.txt as openssl ca does.
func (l *fullExport) line(issuer [32]byte, c ca.ForeignCertificate) error {
	w := l.index[issuer]
	if w == nil { // of an issuer that was never adopted
		return nil
	}

	status, revoked := "V", ""
	switch {
	case c.Revoked != nil:
		status, revoked = "R", indexTime(c.Revoked.Date())
		if r := c.Revoked.Reason; !c.Revoked.Since.IsZero() { // openssl makes keyCompromise and an invalidity date of this
			revoked += ",keyTime," + c.Revoked.Date().UTC().Format("20060102150405Z")
		} else if r == ca.CACompromise {
			revoked += ",CACompromise"
		} else if r != ca.Unspecified && r != ca.PrivilegeWithdrawn { // which openssl does not know
			revoked += "," + r.String()
		}
	case l.now.After(c.NotAfter):
		status = "E"
	}

	serial := strings.ToUpper(hex.EncodeToString(c.Serial))
	subject := serial // openssl writes that for an empty one, and compares
	if cert, err := certfile.Parse(c.DER); err == nil && len(cert.Subject.Names) > 0 {
		subject = oneLine(cert)
	}

	_, err := fmt.Fprintf(w, "%s\t%s\t%s\t%s\tunknown\t%s\n", status, indexTime(c.NotAfter), revoked, serial, subject)
	return err
}

// indexTime writes a time as certificates do (RFC 5280 §4.1.2.5).
func indexTime(t time.Time) string {
	if t = t.UTC(); t.Year() >= 2050 {
		return t.Format("20060102150405Z")
	}
	return t.Format("060102150405Z")
}

var shortNames = map[string]string{
	"2.5.4.3":                    "CN",
	"2.5.4.5":                    "serialNumber",
	"2.5.4.6":                    "C",
	"2.5.4.7":                    "L",
	"2.5.4.8":                    "ST",
	"2.5.4.10":                   "O",
	"2.5.4.11":                   "OU",
	"1.2.840.113549.1.9.1":       "emailAddress",
	"0.9.2342.19200300.100.1.25": "DC",
}

// oneLine returns the subject as openssl writes it in index.txt.
func oneLine(c *x509.Certificate) string {
	var b strings.Builder
	for _, a := range c.Subject.Names {
		name := shortNames[a.Type.String()]
		if name == "" {
			name = a.Type.String()
		}
		b.WriteString("/" + name + "=")

		for _, o := range []byte(fmt.Sprint(a.Value)) {
			if o < ' ' || o > '~' {
				fmt.Fprintf(&b, "\\x%02X", o)
			} else {
				b.WriteByte(o)
			}
		}
	}

	return b.String()
}

// policies writes what is in force: profiles, issuers' settings, provisioners.
func (l *fullExport) policies(ctx context.Context) error {
	active, err := l.st.Policies().ActivePolicies(ctx)
	if err != nil {
		return err
	}
	active = ca.WithBuiltinProfiles(active)
	for _, d := range active {
		if err := l.x.JSON("policies/"+url.PathEscape(d.Kind)+"/"+url.PathEscape(d.Name)+".json", json.RawMessage(d.JSON)); err != nil {
			return err
		}
	}

	return nil
}

const exportedConfig = `# For openssl ca, in this folder: put the private key, or an engine's or provider's name of it, at private_key.
#   openssl ca -config openssl.cnf -gencrl -out crl.pem
#   openssl ca -config openssl.cnf -revoke certificate.pem -crl_reason superseded
[ca]
default_ca = this
[this]
database = index.txt
certificate = certificate.pem
private_key = ca.key
crlnumber = crlnumber
rand_serial = yes
new_certs_dir = .
default_md = sha256
default_days = 90
default_crl_days = 30
policy = any
copy_extensions = copy
x509_extensions = leaf
crl_extensions = crl
[any]
commonName = optional
[leaf]
keyUsage = critical, digitalSignature
extendedKeyUsage = serverAuth
authorityKeyIdentifier = keyid
[crl]
authorityKeyIdentifier = keyid
`

// The README is released, so it keeps naming some files of the features among the files that every CA has.
const readmeStart = `Everything needed to migrate from this CA to another one. Nothing here is secret, but it contains names of people and
machines.

issuers/NAME/
  certificate.pem     the issuer's certificate
  chain.pem           its chain, including the root; empty for a root
  subordinate-*.pem   its certificates for a CA whose key is elsewhere, newest first
  cross-N.pem         its cross-certificates and previous certificates
  index.txt           everything it has issued and revoked, in the format of openssl ca
  crlnumber           the next CRL number, hex
  crl-N.crl           its newest CRLs, DER, by shard; openssl ca makes one for all
  openssl.cnf         a configuration for running openssl ca in that folder
certificates/*.jsonl  all certificates, one JSON object per line: PEM, names, profile, requester, audit log entry
                      elsewhere.jsonl has those that another CA issued before an issuer was adopted
policies/KIND/*.json  the policies in force: profiles, provisioners, settings of issuers, rules for keys
keys.jsonl            the keys with their CKA_ID and public half, and hsms.jsonl the tokens that hold them
tenant-keys.jsonl     the keys that programs created in families, also the destroyed ones
service-accounts.jsonl, logins.jsonl, external-account-keys.jsonl, invitations.jsonl
                      who had access, without the secrets; ledger/chancery/roster.json has the officers
`

const readmeEnd = `ledger/               the audit log with its proofs; chancery-verify --ledger ID ledger checks it without this CA

Private keys stay in the HSMs. With the same HSMs, or their vendor's cloning or backup, the next CA uses them in place
under their CKA_ID. Keys that were generated here are sensitive: they leave a token only wrapped, to a
backup recipient that the officers designate (chancery hsm backup).

Distribution points in certificates name URLs of this server: keep /crl/ and /ca/ reachable under the same name until
the last certificate has expired, with the CRLs of the next CA. Certificates of shards above 0 name other URLs; one CRL for
all may be served at each, as long as it has no issuingDistributionPoint.
`

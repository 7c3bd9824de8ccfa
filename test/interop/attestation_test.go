package interop

import (
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-tpm/tpm2"
	"github.com/google/go-tpm/tpm2/transport"
	"golang.org/x/crypto/acme"

	"chancery/acme/attest"
	"chancery/test/fake/attester"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// TestAttestation enrols swtpm and a stand-in for an Apple device, with Go's ACME client.
func TestAttestation(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	chip := startTPM(t)
	apple, factory := attester.New("Apple Test Root"), attester.New("TPM Test Root")
	s := site.New(t)
	s.Start()
	d := deviceDesk{s, &acme.Client{Key: attester.NewKey(), DirectoryURL: s.URL("/acme/devices/directory"), HTTPClient: s.Client()}}

	indented := func(a *attester.Authority) string { return strings.ReplaceAll("\n"+a.PEM(), "\n", "\n      ") }
	roots := "attestation:\n  roots:\n    apple: |" + indented(apple) + "\n    tpm: |" + indented(factory) + "\n"
	d.says(s.Command(1, d.apply(roots+"  any_device: true\n")...), "profile tls-server is not for devices")
	roots = "profile: attested-device\n" + roots
	request := s.Asked(d.apply(roots + "  any_device: true\n")...)
	d.says(s.Command(0, "approve", "show", request), "every Apple device in the world", attest.Fingerprint(apple.Root))
	s.Decided(d.apply(roots + "  devices: [C02XK1JHJG5H, LAB-*]\n")...)
	must1(d.client.Register(t.Context(), &acme.Account{}, acme.AcceptTOS))

	mac := attester.AppleDevice{Serial: "C02XK1JHJG5H", UDID: "00008112-000A68263C06201E", OS: "26.1"}
	macKey := attester.NewKey()
	asMac := func(token string) []byte {
		mac.Token = token
		return apple.Apple(mac, macKey.Public())
	}
	stale := d.answer(mac.Serial, func(string) []byte { return asMac("last week") })
	d.says(s.Command(0, "acme", "order", "list", "--state", "invalid", "--name", mac.Serial), "badAttestationStatement")
	d.says(s.Command(0, "acme", "order", "show", path.Base(stale.URI)), "device-attest-01", "another challenge", "order again")
	d.says(s.Command(1, "acme", "order", "test", path.Base(stale.URI)), "only the device")

	ready := d.answer(mac.Serial, asMac)
	s.Stop() // the attested key is read from the database
	s.Start()
	file := d.finalize(ready, macKey, pkix.Name{CommonName: mac.Serial, Organization: []string{"Corp"}})
	d.says(s.Command(0, "acme", "order", "show", path.Base(ready.URI)), mac.UDID, "26.1")
	d.says(s.Command(0, "audit", "why", file), "device:"+mac.Serial, "format apple", attest.Fingerprint(apple.Root), "OS 26.1")
	d.says(s.Command(0, "cert", "show", site.Certificate(t, file).SerialNumber.Text(16)), "device:"+mac.Serial)
	d.says(program.Must(t, nil, "openssl", "x509", "-in", file, "-noout", "-text"), "CN = "+mac.Serial, "Permanent Identifier")

	for id, ak := range map[string]akKind{"LAB-ecdsa": ecdsaAK(), "LAB-rsa": rsaAK()} {
		key := chip.create(attester.SigningKey())
		order := d.answer(id, func(token string) []byte {
			return chip.attest(key, ak, factory, id, must1(d.client.HTTP01ChallengeResponse(token)))
		})
		file := d.finalize(order, key, pkix.Name{})
		d.says(s.Command(0, "audit", "why", file), "device "+id+", format tpm")
		d.says(s.Command(0, "cert", "list", "device:"+id), id)
		chip.flush(key)
	}
	d.says(s.Command(0, "cert", "list", "c02xk1"), mac.Serial)
	s.AuditVerify()
}

// deviceDesk is a CA with an ACME account at its provisioner for devices.
type deviceDesk struct {
	*site.Site
	client *acme.Client
}

func (d deviceDesk) says(out string, parts ...string) {
	d.T.Helper()
	for _, part := range parts {
		if !strings.Contains(out, part) {
			d.T.Errorf("%q is missing in\n%s", part, out)
		}
	}
}

// apply returns the arguments that ask for a provisioner in YAML.
func (d deviceDesk) apply(provisioner string) []string {
	dir := d.T.TempDir()
	must1(0, os.Mkdir(filepath.Join(dir, "provisioners"), 0o700))
	must1(0, os.WriteFile(filepath.Join(dir, "provisioners", "devices.yaml"), []byte(provisioner), 0o600))
	return []string{"apply", "-f", dir}
}

// answer orders an identifier and answers its challenge.
func (d deviceDesk) answer(id string, object func(token string) []byte) *acme.Order {
	ctx := d.T.Context()
	order := must1(d.client.AuthorizeOrder(ctx, []acme.AuthzID{{Type: "permanent-identifier", Value: id}}))
	challenge := must1(d.client.GetAuthorization(ctx, order.AuthzURLs[0])).Challenges[0]
	challenge.Payload = fmt.Appendf(nil, `{"attObj": %q}`, base64.RawURLEncoding.EncodeToString(object(challenge.Token)))
	must1(d.client.Accept(ctx, challenge))
	return order
}

// finalize returns the file of the certificate.
func (d deviceDesk) finalize(order *acme.Order, key crypto.Signer, subject pkix.Name) string {
	d.T.Helper()
	csr := must1(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: subject}, key))
	chain, _, err := d.client.CreateOrderCert(d.T.Context(), order.FinalizeURL, csr, false)
	if err != nil {
		d.T.Fatalf("finalizing the order: %v\n%s", err, d.Command(0, "acme", "order", "show", path.Base(order.URI)))
	}
	return d.TempFile("device.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chain[0]})))
}

// softTPM is a connection to swtpm.
type softTPM struct{ transport.TPM }

func startTPM(t *testing.T) softTPM {
	dir := t.TempDir()
	socket := filepath.Join(dir, "tpm")
	daemon(t, nil, "unix="+socket, installed(t, "swtpm", "swtpm"), "socket", "--tpm2", "--server", "type=unixio,path="+socket,
		"--tpmstate", "dir="+dir, "--flags", "not-need-init,startup-clear")
	conn := must1(net.Dial("unix", socket))
	t.Cleanup(func() { conn.Close() })
	return softTPM{transport.FromReadWriter(conn)}
}

// tpmKey is a key in the TPM.
type tpmKey struct {
	chip   softTPM
	handle tpm2.NamedHandle
	public tpm2.TPM2BPublic
}

func (c softTPM) create(template tpm2.TPMTPublic) tpmKey {
	made := must1(tpm2.CreatePrimary{PrimaryHandle: tpm2.TPMRHEndorsement, InPublic: tpm2.New2B(template)}.Execute(c))
	return tpmKey{c, tpm2.NamedHandle{Handle: made.ObjectHandle, Name: made.Name}, made.OutPublic}
}

func (c softTPM) flush(k tpmKey) { must1(tpm2.FlushContext{FlushHandle: k.handle}.Execute(c)) }

func (k tpmKey) Public() crypto.PublicKey { return must1(tpm2.Pub(*must1(k.public.Contents()))) }

var withSHA256 = &tpm2.TPMSSchemeHash{HashAlg: tpm2.TPMAlgSHA256}

func (k tpmKey) Sign(_ io.Reader, digest []byte, _ crypto.SignerOpts) ([]byte, error) {
	signed := must1(tpm2.Sign{
		KeyHandle:  k.handle,
		Digest:     tpm2.TPM2BDigest{Buffer: digest},
		InScheme:   tpm2.TPMTSigScheme{Scheme: tpm2.TPMAlgECDSA, Details: tpm2.NewTPMUSigScheme(tpm2.TPMAlgECDSA, withSHA256)},
		Validation: tpm2.TPMTTKHashCheck{Tag: tpm2.TPMSTHashCheck},
	}.Execute(k.chip))
	pair := must1(signed.Signature.Signature.ECDSA())
	return asn1.Marshal([]*big.Int{new(big.Int).SetBytes(pair.SignatureR.Buffer), new(big.Int).SetBytes(pair.SignatureS.Buffer)})
}

// akKind is the template of an attestation key, and its algorithm in COSE.
type akKind struct {
	template  tpm2.TPMTPublic
	algorithm int64
}

func ecdsaAK() akKind {
	template := attester.SigningKey()
	template.ObjectAttributes.Restricted = true
	scheme := tpm2.NewTPMUAsymScheme(tpm2.TPMAlgECDSA, (*tpm2.TPMSSigSchemeECDSA)(withSHA256))
	template.Parameters = tpm2.NewTPMUPublicParms(tpm2.TPMAlgECC,
		&tpm2.TPMSECCParms{CurveID: tpm2.TPMECCNistP256, Scheme: tpm2.TPMTECCScheme{Scheme: tpm2.TPMAlgECDSA, Details: scheme}})
	return akKind{template, -7}
}

func rsaAK() akKind {
	template := ecdsaAK().template
	template.Type = tpm2.TPMAlgRSA
	scheme := tpm2.NewTPMUAsymScheme(tpm2.TPMAlgRSASSA, (*tpm2.TPMSSigSchemeRSASSA)(withSHA256))
	template.Parameters = tpm2.NewTPMUPublicParms(tpm2.TPMAlgRSA,
		&tpm2.TPMSRSAParms{KeyBits: 2048, Scheme: tpm2.TPMTRSAScheme{Scheme: tpm2.TPMAlgRSASSA, Details: scheme}})
	return akKind{template, -257}
}

// attest has a new AK, which an authority certifies for an identifier, certify a key.
func (c softTPM) attest(key tpmKey, kind akKind, by *attester.Authority, id, keyAuthorization string) []byte {
	ak := c.create(kind.template)
	defer c.flush(ak)

	nonce := sha256.Sum256([]byte(keyAuthorization))
	certified := must1(tpm2.Certify{
		ObjectHandle:   key.handle,
		SignHandle:     ak.handle,
		QualifyingData: tpm2.TPM2BData{Buffer: nonce[:]},
		InScheme:       tpm2.TPMTSigScheme{Scheme: tpm2.TPMAlgNull},
	}.Execute(c))

	return attester.Object("tpm", attester.TPMStatement{
		Version:   "2.0",
		Algorithm: kind.algorithm,
		Chain:     by.Chain(attester.AKTemplate(id), ak.Public()),
		Signature: tpm2.Marshal(certified.Signature),
		CertInfo:  certified.CertifyInfo.Bytes(),
		PubArea:   key.public.Bytes(),
	})
}

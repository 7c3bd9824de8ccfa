package trust

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/timestamp"
	"chancery/test/kit/expect"
)

// party is someone with a certificate.
type party struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// certify makes a party; by nil: a root.
func certify(t *testing.T, by *party, name string, template x509.Certificate) *party {
	t.Helper()

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	template.SerialNumber, template.Subject = big.NewInt(time.Now().UnixNano()), pkix.Name{CommonName: name}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	template.BasicConstraintsValid = true
	p := &party{key: key}
	if by == nil {
		by = &party{&template, key}
	}

	der, err := x509.CreateCertificate(rand.Reader, &template, by.cert, key.Public(), by.key)
	if err == nil {
		p.cert, err = x509.ParseCertificate(der)
	}
	if err != nil {
		t.Fatal(err)
	}

	return p
}

// sign makes a CMS signature of a party.
func (p *party) sign(t *testing.T, frame *formats.CMS, chain ...*x509.Certificate) *cms.Signature {
	t.Helper()

	d, err := cms.New(frame, crypto.SHA256, append([]*x509.Certificate{p.cert}, chain...), time.Now())
	if err != nil {
		t.Fatal(err)
	}

	sum := sha256.Sum256(d.Message())
	value, err := ecdsa.SignASN1(rand.Reader, p.key, sum[:])
	if err != nil {
		t.Fatal(err)
	}

	s, err := d.Finish(value)
	if err != nil {
		t.Fatal(err)
	}

	return s
}

// stamp makes a time-stamp of a party.
func (p *party) stamp(t *testing.T, over []byte, at time.Time) []byte {
	t.Helper()

	policy, err := x509.ParseOID("1.2.3")
	if err != nil {
		t.Fatal(err)
	}

	sum := sha256.Sum256(over)
	info, err := timestamp.Info(policy, timestamp.Request{Imprint: timestamp.Imprint{Hash: crypto.SHA256, Digest: sum[:]}}, at)
	if err != nil {
		t.Fatal(err)
	}

	content, err := asn1.Marshal(info)
	if err != nil {
		t.Fatal(err)
	}

	digest := sha256.Sum256(info)
	der, err := p.sign(t, &formats.CMS{ContentType: timestamp.ContentType, Content: content, Digest: digest[:]}).DER()
	if err != nil {
		t.Fatal(err)
	}

	return der
}

// What is trusted depends on who may issue, who may stamp, and what was revoked.
func TestAttack_Trust(t *testing.T) {
	ca := x509.Certificate{IsCA: true, KeyUsage: x509.KeyUsageCertSign}
	signs := func(u ...x509.ExtKeyUsage) x509.Certificate {
		return x509.Certificate{KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: u}
	}
	root := certify(t, nil, "root", ca)
	servers := ca
	servers.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	tls := certify(t, root, "CA for servers", servers)
	good := certify(t, root, "releases", signs(x509.ExtKeyUsageCodeSigning))
	eku, err := asn1.Marshal([]asn1.ObjectIdentifier{{1, 3, 6, 1, 5, 5, 7, 3, 8}})
	if err != nil {
		t.Fatal(err)
	}
	tsa := certify(t, root, "tsa", x509.Certificate{
		KeyUsage:        x509.KeyUsageDigitalSignature,
		ExtraExtensions: []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 37}, Critical: true, Value: eku}},
	})
	pool := x509.NewCertPool()
	pool.AddCert(root.cert)
	revoked := func(c, _ *x509.Certificate) (*Revocation, error) {
		if !c.Equal(tsa.cert) {
			return nil, nil
		}
		return &Revocation{At: time.Now()}, nil
	}

	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte("a file"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	sum := sha256.Sum256([]byte("a file"))
	frame := &formats.CMS{ContentType: cms.OIDData, Digest: sum[:]}
	for _, c := range []struct {
		name    string
		by      *party
		chain   []*x509.Certificate
		stamp   time.Duration // from now; 0: none
		anchors Anchors
		valid   bool
	}{
		{"a good one", good, nil, 0, Anchors{Roots: pool}, true},
		{"a good one with a time-stamp", good, nil, -time.Minute, Anchors{Roots: pool}, true},
		{"by a CA for servers", certify(t, tls, "releases", signs(x509.ExtKeyUsageCodeSigning)), []*x509.Certificate{tls.cert}, 0,
			Anchors{Roots: pool}, false},
		{"of a server", certify(t, root, "www", signs(x509.ExtKeyUsageServerAuth)), nil, 0, Anchors{Roots: pool}, false},
		{"a revoked authority", good, nil, -time.Minute, Anchors{Roots: pool, Revoked: revoked}, false},
		{"stamped in the future", good, nil, 30 * time.Minute, Anchors{Roots: pool, Now: time.Now().Add(-40 * time.Minute)}, false},
		{"no roots", good, nil, 0, Anchors{}, false},
	} {
		s := c.by.sign(t, frame, c.chain...)
		if c.stamp != 0 {
			s.Stamp(tsa.stamp(t, s.Value, time.Now().Add(c.stamp)))
		}

		der, err := s.DER()
		if err != nil {
			t.Fatal(err)
		}
		r, err := File(f, "cms", der, c.anchors)
		if err != nil || r.Valid != c.valid {
			t.Errorf("%s: File = %+v, %v; want it valid: %t", c.name, r, err, c.valid)
		}
	}
	if v := (Anchors{}).evaluate("cms", formats.Signature{Value: []byte("x")}); v.Valid {
		t.Error("ATTACK WORKED: a signature over nothing is valid")
	}

	_, err = cms.Document{}.Frame(formats.Statement{Format: "cms", Hash: "sha256", Digest: sum[:], Artefact: make([]byte, 32)})
	expect.Error(t, "a statement that names one file and has the digest of another", err, "but they differ")
}

// A file can carry CRLs that predate a revocation. Those that are newer count, for signers and for authorities.
func TestAttack_OldListFirst(t *testing.T) {
	root := certify(t, nil,
		"root", x509.Certificate{IsCA: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}})
	pool := x509.NewCertPool()
	pool.AddCert(root.cert)

	signer := certify(t, root,
		"releases", x509.Certificate{KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning}})
	now := time.Now()
	list := func(age time.Duration, revoked ...x509.RevocationListEntry) *x509.RevocationList {
		l := &x509.RevocationList{
			Number: big.NewInt(1), ThisUpdate: now.Add(-age), NextUpdate: now.Add(time.Hour), RevokedCertificateEntries: revoked,
		}
		der, err := x509.CreateRevocationList(rand.Reader, l, root.cert, root.key)
		if err == nil {
			l, err = x509.ParseRevocationList(der)
		}
		if err != nil {
			t.Fatal(err)
		}
		return l
	}

	before := list(50 * time.Minute)
	after := list(5*time.Minute,
		x509.RevocationListEntry{SerialNumber: signer.cert.SerialNumber, RevocationTime: now.Add(-10 * time.Minute)})
	for name, lists := range map[string][]*x509.RevocationList{"old first": {before, after}, "new first": {after, before}} {
		t.Run(name, func(t *testing.T) {
			v := Verdict{}
			err := Anchors{Roots: pool, Now: now, lists: lists}.evaluateChain(&v, true, []*x509.Certificate{signer.cert})
			expect.Error(t, "evaluateChain of a revoked signer", err, "was revoked on")
		})
	}

	v := Verdict{}
	if err := (Anchors{Roots: pool, Now: now, lists: []*x509.RevocationList{before}}).evaluateChain(&v, true,
		[]*x509.Certificate{signer.cert}); err != nil || v.Revocation != "good" {
		t.Errorf("evaluateChain with a list from before the revocation = %v, %+v; want it good", err, v)
	}
}

// The expected signer cannot be replaced by someone with another valid certificate.
func TestAttack_AnotherSigner(t *testing.T) {
	root := certify(t, nil, "root", x509.Certificate{IsCA: true, KeyUsage: x509.KeyUsageCertSign})
	pool := x509.NewCertPool()
	pool.AddCert(root.cert)

	code := x509.Certificate{KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning}}
	kernel, mallory := certify(t, root, "kernel", code), certify(t, root, "mallory", code)
	digest := sha256.Sum256([]byte("module"))
	for by, valid := range map[*party]bool{kernel: true, mallory: false} {
		value, err := ecdsa.SignASN1(rand.Reader, by.key, digest[:])
		if err != nil {
			t.Fatal(err)
		}
		one := formats.Signature{Frame: &formats.Bare{Digest: digest[:]}, Value: value, Chain: []*x509.Certificate{by.cert}}
		a := Anchors{Roots: pool, Now: time.Now(), Signer: []*x509.Certificate{kernel.cert}}
		if v := a.evaluate("kmod", one); v.Valid != valid {
			t.Errorf("ATTACK WORKED, or the right signer is refused: %s: %+v", by.cert.Subject, v)
		}
	}
}

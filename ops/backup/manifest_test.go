package backup

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/cmd/features"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/hsmstore/record"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

func TestManifestFiles(t *testing.T) {
	dir := t.TempDir()
	for i, at := range []string{"20261124T000000Z", "20261125T000000Z"} {
		b := hsmapi.BackupManifest{Name: "far-" + at + "-0000000" + string(rune('0'+i)), Manifest: []byte("{}"), Proof: []byte("p")}
		if _, err := Save(dir, b); err != nil {
			t.Fatal(err)
		}
	}

	for _, other := range []string{"far-away-20261125T000000Z-00000000.manifest.json", "far-x.manifest.json", "notes"} {
		if err := os.WriteFile(filepath.Join(dir, other), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	list, err := List(dir, "far")
	if err != nil || len(list) != 2 || !strings.Contains(list[0], "20261124") {
		t.Fatalf("List = %q, %v; want the two manifests of far, the older first", list, err)
	}
	st, err := os.Stat(list[0])
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "permissions of a manifest", st.Mode().Perm(), 0o600)
	if _, err := os.Stat(strings.TrimSuffix(list[0], ManifestSuffix) + ProofSuffix); err != nil {
		t.Error(err)
	}

	// The name comes from a server: it stays in the folder.
	for _, name := range []string{"../far", "a/b", ".hidden", ""} {
		_, err := Save(dir, (hsmapi.BackupManifest{Name: name}))
		expect.Error(t, "Save of a manifest called "+name, err, "the manifest has the name")
	}

	for path, reason := range map[string]string{filepath.Join(dir, "notes"): "a manifest's name ends in", list[0]: "its version is 0"} {
		_, err := Read(features.All(), path)
		expect.Error(t, "Read of "+path, err, reason)
	}
}

func FuzzOpenManifest(f *testing.F) {
	f.Add([]byte(`{"version":1,"ledger":"00","genesis":"","roster":{"officers":[],"quorum":2},"keys":[],"issuers":[]}`),
		[]byte("c2sp.org/tlog-proof@v1\nextra \nindex 0\n\n"))
	f.Add([]byte(`{"version":2}`), []byte{})
	f.Fuzz(func(t *testing.T, text, proof []byte) {
		if _, err := Open(features.All(), text, proof); err == nil {
			t.Error("a manifest that no ledger recorded was opened")
		}
	})
}

func FuzzTypedManifest(f *testing.F) {
	f.Add("00112233445566778899aabbccddeeff", "issuing", "issuer", "P-256", []byte{0x30}, 2, []byte{1})
	f.Fuzz(func(t *testing.T, id, name, purpose, algorithm string, spki []byte, way int, blob []byte) {
		m := &Manifest{}
		m.Document.Keys = []manifestKey{{ID: id, Name: name, Purpose: purpose, Algorithm: algorithm, SPKI: spki, Way: way, Blob: blob}}
		m.Document.Issuers = []manifestIssuer{{Name: name, Key: name, Parent: name, Certificate: spki, CRL: blob}}
		if m.decodeContents() == nil {
			t.Error("an issuer without a certificate was taken")
		}
	})
}

// rootOf is a manifest's issuer and its key.
func rootOf() (manifestKey, manifestIssuer) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	now := time.Now().UTC().Truncate(time.Second)
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Root"}, NotBefore: now, NotAfter: now.Add(time.Hour), IsCA: true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign, SubjectKeyId: []byte{1},
	}

	cert := must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key))))
	list := &x509.RevocationList{
		Number: big.NewInt(4), ThisUpdate: now, NextUpdate: now.Add(time.Hour),
		RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: big.NewInt(7), RevocationTime: now}},
	}
	return manifestKey{
			ID: strings.Repeat("0a", 16), Name: "root", Purpose: "issuer", Algorithm: "P-256", SPKI: cert.RawSubjectPublicKeyInfo,
			Subject: cert.RawSubject, State: hsmstore.KeyUsable,
			KEK: hsmstore.BackupKEK{CKAID: []byte{1}}, Blob: []byte{1},
		},
		manifestIssuer{
			Name: "root", Key: "root", Parent: "root", Certificate: cert.Raw,
			CRL: must(x509.CreateRevocationList(rand.Reader, list, cert, key)), CRLNumber: 4,
		}
}

// An issuer of a manifest has the key that its certificate says, which is an issuer's.
func TestTypedManifest(t *testing.T) {
	key, issuer := rootOf()
	otherKey, other := rootOf()
	open := func(k manifestKey, i manifestIssuer) (*Manifest, error) {
		m := &Manifest{}
		m.Document.Keys, m.Document.Issuers = []manifestKey{k}, []manifestIssuer{i}
		return m, m.decodeContents()
	}

	m, err := open(key, issuer)
	if err != nil {
		t.Fatalf("decoding a good manifest: %v", err)
	}
	expect.Equal(t, "decoding a good manifest: Revoked", m.Revoked, 1)
	if len(m.MissingIssuerKeys()) != 0 {
		t.Errorf("decoding a good manifest: got the missing keys of issuers %+v, want none", m.MissingIssuerKeys())
	}

	const notItsKey, anotherKey = "is not an issuer key with that name", "its certificate is for a key other than"
	for what, c := range map[string]struct {
		reason string
		change func(*manifestKey, *manifestIssuer)
	}{
		"a key for documents":       {notItsKey, func(k *manifestKey, _ *manifestIssuer) { k.Purpose = "document" }},
		"a key for another subject": {notItsKey, func(k *manifestKey, _ *manifestIssuer) { k.Subject = []byte{0x30, 0} }},
		"a key for no subject":      {notItsKey, func(k *manifestKey, _ *manifestIssuer) { k.Subject = nil }},
		"another key":               {anotherKey, func(k *manifestKey, _ *manifestIssuer) { k.SPKI = otherKey.SPKI }},
		"another certificate": {anotherKey, func(_ *manifestKey, i *manifestIssuer) {
			i.Certificate, i.CRL = other.Certificate, nil
		}},
		"another's CRL":         {"issuer root: its CRL: ", func(_ *manifestKey, i *manifestIssuer) { i.CRL = other.CRL }},
		"a checkpoint key":      {"are not restored", func(k *manifestKey, _ *manifestIssuer) { k.Purpose = "checkpoint" }},
		"a CRL beyond the last": {"the last one assigned is 3", func(_ *manifestKey, i *manifestIssuer) { i.CRLNumber = 3 }},
	} {
		t.Run(what, func(t *testing.T) {
			k, i := key, issuer
			c.change(&k, &i)
			_, err := open(k, i)
			expect.Error(t, "decoding the manifest", err, c.reason)
		})
	}
}

// A manifest vouches for itself: only the id that people have kept shows whose it is.
func TestManifestIsOf(t *testing.T) {
	m := &Manifest{LedgerID: audit.LedgerID{1, 2, 3}}
	if err := m.CheckLedger(hex.EncodeToString(m.LedgerID[:])); err != nil {
		t.Error(err)
	}

	for ledger, want := range map[string]int{
		"": exit.Usage, "010203": exit.Usage, "no hex": exit.Usage, strings.Repeat("01", 32): exit.Verify,
	} {
		if err := m.CheckLedger(ledger); exit.Code(err) != want {
			t.Errorf("CheckLedger(%q) = %v, want the exit code %d", ledger, err, want)
		}
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestKeysOfTheOldAuditLogAreNoLoss(t *testing.T) {
	m := Manifest{LeftOut: map[string]string{
		"checkpoint-alpha": "it belongs to this ledger; a new one gets its own", // as releases up to 0.5.0 store it
		"probe-alpha":      record.LedgersOwn,
		"release":          "it was adopted: its maker has it",
	}}

	keys := slices.DeleteFunc(m.Lacks(), func(line string) bool { return !strings.HasPrefix(line, "key ") })
	expect.Equal(t, "the keys that a restore lacks", keys, []string{"key release: it was adopted: its maker has it"})
}

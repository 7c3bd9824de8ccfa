package protocol_test

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"fmt"
	"math/big"
	"slices"
	"testing"

	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func TestEndorsementCoversEveryField(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	identity, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}

	offered := protocol.OfferedKey{Use: "user-shares", HSM: "m1", Minutes: 5, SPKI: []byte("key")}
	endorsement, err := (&protocol.Guard{Identity: identity}).Endorse(offered)
	if err != nil {
		t.Fatal(err)
	}
	expect.Outcome(t, "the endorsed key", endorsement.Verify(offered), "")

	for name, change := range map[string]func(*protocol.OfferedKey){
		"other use": func(k *protocol.OfferedKey) { k.Use = protocol.UseForImport },
		"other HSM": func(k *protocol.OfferedKey) { k.HSM = "m2" },
		"more time": func(k *protocol.OfferedKey) { k.Minutes++ },
		"other key": func(k *protocol.OfferedKey) { k.SPKI = []byte("other") },
	} {
		changed := offered
		change(&changed)
		expect.Error(t, name, endorsement.Verify(changed), "has not endorsed")
	}

	endorsement.Signer, err = x509.MarshalPKIXPublicKey(make(ed25519.PublicKey, ed25519.PublicKeySize))
	if err != nil {
		t.Fatal(err)
	}
	expect.Error(t, "another type of identity key", endorsement.Verify(offered), "has not endorsed")
}

func TestServerCannotChooseAnotherSerialNumber(t *testing.T) {
	setup := protocol.Setup{Serial: "17", Guard: &protocol.Guard{}}
	for claimed, want := range map[string]error{"": nil, "17": nil, "18": protocol.ErrForeign} {
		_, err := setup.EnrolledSerial(claimed)
		expect.ErrorIs(t, "the serial number "+claimed, err, want)
	}
}

func TestRoleLimitsThePurposesOfKeys(t *testing.T) {
	for role, allowed := range map[protocol.Role][]logformat.Purpose{
		protocol.RoleCheckpoint: {logformat.PurposeCheckpoint, logformat.PurposeProbe},
		protocol.RoleOffline:    {logformat.PurposeIssuer, logformat.PurposeProbe},
		"unknown":               nil,
	} {
		for purpose := range logformat.LastPurpose + 1 {
			expect.Equal(t, fmt.Sprintf("whether %s may hold %s", role, purpose), role.MayHold(purpose), slices.Contains(allowed, purpose))
		}
	}
}

func TestExportRefusesProtectedKeysAndWeakWrappingKeys(t *testing.T) {
	check := func(purpose logformat.Purpose, caKeys bool, bits uint, exponent int) error {
		spki, err := x509.MarshalPKIXPublicKey(&rsa.PublicKey{N: new(big.Int).Lsh(big.NewInt(1), bits-1), E: exponent})
		if err != nil {
			t.Fatal(err)
		}
		export := protocol.Export{WrappingKey: spki, Mechanism: protocol.ImportRSAAES, CAKeys: caKeys}
		export.Key.Purpose = purpose
		_, err = export.Check()
		return err
	}

	ofCA := []logformat.Purpose{
		logformat.PurposeIssuer, logformat.PurposeOCSP, logformat.PurposeTimestamp, logformat.PurposeSSHUser, logformat.PurposeSSHHost,
	}
	for _, p := range ofCA {
		expect.Outcome(t, p.String()+" with the setting", check(p, true, 2048, 65537), "")
		expect.Error(t, p.String(), check(p, false, 2048, 65537), "hsm.export_ca_keys")
	}
	for _, p := range []logformat.Purpose{logformat.PurposeCheckpoint, logformat.PurposeProbe, logformat.PurposeEnvelope} {
		expect.Error(t, p.String(), check(p, true, 2048, 65537), "never leaves")
	}

	expect.Error(t, "2047 bits", check(logformat.PurposeCode, false, 2047, 65537), "wrapping_key")
	expect.Error(t, "4097 bits", check(logformat.PurposeCode, false, 4097, 65537), "wrapping_key")
	expect.Error(t, "exponent 3", check(logformat.PurposeCode, false, 2048, 3), "wrapping_key")
}

func TestOnlyMarkedCheckpointAndProbeKeysAreCandidates(t *testing.T) {
	id := protocol.NewCandidateID()
	marked := fmt.Sprintf("%x", id[:])

	for name, c := range map[string]struct {
		object protocol.TokenObject
		want   bool
	}{
		"probe key":   {protocol.TokenObject{CKAID: marked, Label: "chancery:probe:k"}, true},
		"issuer key":  {protocol.TokenObject{CKAID: marked, Label: "chancery:issuer:k"}, false},
		"secret key":  {protocol.TokenObject{CKAID: marked, Label: "chancery:probe:k", Class: "secret-key"}, false},
		"unmarked ID": {protocol.TokenObject{CKAID: marked[:16] + marked[:16], Label: "chancery:probe:k"}, false},
		"short ID":    {protocol.TokenObject{CKAID: "01", Label: "chancery:probe:k"}, false},
	} {
		expect.Equal(t, name, c.object.IsCandidate(), c.want)
	}
}

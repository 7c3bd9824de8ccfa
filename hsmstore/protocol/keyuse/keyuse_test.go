package keyuse

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"testing"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/pgptrailer"
	"chancery/internal/signedtext"
)

// What a key for files signs depends on its purpose, and no message is good for two of them.
func TestFilePurposes(t *testing.T) {
	h := sha256.New()
	h.Write([]byte("a package"))
	state, err := pgptrailer.Save(h)
	if err != nil {
		t.Fatal(err)
	}

	pgp := append(state, pgptrailer.Trailer{Type: pgptrailer.Binary, Algorithm: pgptrailer.ECDSA, Hash: crypto.SHA256, Time: 1}.Bytes()...)
	statement, err := signedtext.DSSE("application/vnd.in-toto+json", []byte("{}"))
	if err != nil {
		t.Fatal(err)
	}

	info, err := signedtext.XML(signedtext.SignedInfo{Algorithm: "ecdsa-sha256", Hash: "sha256", Digest: make([]byte, 32)})
	if err != nil {
		t.Fatal(err)
	}

	for _, purpose := range []audit.Purpose{
		audit.PurposeCode, audit.PurposeDocument, audit.PurposeOpenPGP, audit.PurposeDigest, audit.PurposeTimestamp, audit.PurposeIssuer,
	} {
		b := Binding{Purpose: purpose, Hash: crypto.SHA256}
		if _, err := b.Parse(info); (err == nil) != (purpose == audit.PurposeCode || purpose == audit.PurposeDocument) {
			t.Errorf("a key for %s and an XML signature: %v", purpose, err)
		}
		if _, err := b.Parse(statement); err == nil && purpose != audit.PurposeCode {
			t.Errorf("a key for %s signs DSSE", purpose)
		}
	}

	digest := DigestMessage(make([]byte, 32))
	alg, err := keyalg.ByName("P-256")
	if err != nil {
		t.Fatal(err)
	}

	for purpose, own := range map[audit.Purpose][]byte{
		audit.PurposeCode: statement, audit.PurposeOpenPGP: pgp, audit.PurposeDigest: digest,
	} {
		b := Binding{Purpose: purpose, Hash: crypto.SHA256}
		for _, message := range [][]byte{statement, pgp, digest} {
			_, err := b.Parse(message)
			if is := bytes.Equal(message, own); (err == nil) != is {
				t.Errorf("a key for %s and %.20q: %v", purpose, message, err)
			}
		}

		if _, err := b.Parse(append(bytes.Clone(own), 0)); err == nil && purpose != audit.PurposeCode { // a payload may end with anything
			t.Errorf("a key for %s signs with an octet behind", purpose)
		}
		if got := DigestToSign(alg, purpose, own, sha256.Sum256(own)); len(got) != 32 {
			t.Errorf("a key for %s signs %x", purpose, got)
		}
	}

	h.Write(pgp[len(state):])
	if !bytes.Equal(DigestToSign(alg, audit.PurposeOpenPGP, pgp, [32]byte{}), h.Sum(nil)) {
		t.Error("an OpenPGP key signs something else than data and trailer")
	}
}

// The text of a key proof can never change (docs/reference/encodings.md).
func TestProofTextVector(t *testing.T) {
	got := ProofText(audit.LedgerID{0xaa}, [32]byte{0xbb}, "5e4a", [32]byte{0xcc})
	const zeros = "00000000000000000000000000000000000000000000000000000000000000"
	want := "chancery/key-proof/v1\naa" + zeros + "\nbb" + zeros + "\n5e4a\ncc" + zeros + "\n"
	if string(got) != want {
		t.Errorf("%q", got)
	}
}

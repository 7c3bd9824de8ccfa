package signing_test

import (
	"errors"
	"testing"

	"chancery/audit"
	"chancery/formats"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/refusal"
	"chancery/signing"
)

// For each purpose, what is refused beforehand is what package cms or openpgp could not sign with, and what is not
// refused works.
func TestCanSign(t *testing.T) {
	never := map[audit.Purpose][]string{
		audit.PurposeDocument:  {"RSA-PSS-2048", "RSA-PSS-3072", "RSA-PSS-4096", "Ed25519", "AES-256"},
		audit.PurposeCode:      {"RSA-PSS-2048", "RSA-PSS-3072", "RSA-PSS-4096", "Ed25519", "AES-256"},
		audit.PurposeTimestamp: {"RSA-PSS-2048", "RSA-PSS-3072", "RSA-PSS-4096", "Ed25519", "AES-256"},
		audit.PurposeOpenPGP:   {"P-521", "RSA-PSS-2048", "RSA-PSS-3072", "RSA-PSS-4096", "Ed25519", "AES-256"},
		audit.PurposeDigest:    {"AES-256"},
	}

	for purpose, bad := range never {
		refused := map[string]bool{}
		for _, algorithm := range bad {
			refused[algorithm] = true
		}
		for _, algorithm := range keyalg.MLDSA {
			refused[algorithm] = purpose == audit.PurposeOpenPGP || purpose == audit.PurposeDigest
		}

		for _, algorithm := range keyalg.Names() {
			if err := signing.CanSign(purpose, algorithm); (err != nil) != refused[algorithm] {
				t.Errorf("CanSign(%s, %s) = %v, want it refused: %t", purpose, algorithm, err, refused[algorithm])
			}
		}
	}
}

// Keys that earlier versions made and that can never sign do no harm: the test's cluster has some.
func TestKeysThatCannotSign(t *testing.T) {
	h := useFixture(t)
	keys, err := h.signer.Keyring(t.Context(), "test")
	if err != nil || len(keys) == 0 {
		t.Errorf("the keyring has %d bytes: %v", len(keys), err)
	}

	listed, err := h.signer.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	for _, k := range listed {
		if k.Name == "a-bad-package" || k.Name == "b-bad-package" {
			t.Errorf("%s is listed as a key that signs files", k.Name)
		}
	}

	sum := make([]byte, 32)
	_, err = h.signer.Sign(t.Context(), signing.Order{Key: "b-bad-package", Requester: "test",
		Statement: formats.Statement{Format: "openpgp", Hash: "sha256", Digest: sum, Artefact: sum}})
	if denial := (&refusal.Error{}); !errors.As(err, &denial) || denial.Code != refusal.AgainstPolicy {
		t.Errorf("signing with it: %v", err)
	}

	// A key whose policy cannot be read does not break the list.
	h.mu.Lock()
	h.policies["document"] = `{"from a newer version": true}`
	h.mu.Unlock()
	defer func() { h.mu.Lock(); delete(h.policies, "document"); h.mu.Unlock() }()

	if fewer, err := h.signer.List(t.Context()); err != nil || len(fewer) != len(listed)-1 {
		t.Errorf("%d keys of %d are listed beside one whose policy cannot be read: %v", len(fewer), len(listed), err)
	}
}

package keyops

import (
	"testing"

	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/token"
)

// A device that was found to take lean templates only makes no key that may be copied, and nobody thinks that it did.
func TestFitCopied(t *testing.T) {
	alg, err := keyalg.ByName("P-256")
	check(t, err)

	for i := range forms {
		made := 0
		_, err := (&Forms{t: &Token{Token: &token.Token{}}, form: i}).WithStrictestForm(
			StrictTemplates(protocol.KeyObject{Purpose: audit.PurposeDocument, Replicable: true},
				alg), func(Templates) error { made++; return nil })
		if (err == nil) != (made == 1) || (err != nil) != (i > 3) {
			t.Errorf("form %d: %d keys, %v", i, made, err)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

package keyops

import (
	"fmt"
	"testing"

	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/token"
	"chancery/test/kit/expect"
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
		if i > 3 {
			expect.Error(t, fmt.Sprint("a key to be copied, from form ", i), err, "no template that allows a key to be copied")
			expect.Equal(t, fmt.Sprint("the number of keys from form ", i), made, 0)
		} else if err != nil || made != 1 {
			t.Errorf("form %d made %d keys, %v; want one", i, made, err)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

package problem

import (
	"fmt"
	"testing"

	"chancery/internal/refusal"
)

func TestRefusalsOfEncryptionAreShownAsTheyAre(t *testing.T) {
	for code, slug := range map[refusal.Code]Slug{
		refusal.Invalid:       BadParameter,
		refusal.NoSuchItem:    NotFound,
		refusal.Denied:        Forbidden,
		refusal.WrongUsage:    BadParameter,
		refusal.WrongKey:      BadCiphertext,
		refusal.BadCiphertext: BadCiphertext,
		refusal.KeyDisabled:   HSMConflict,
		refusal.WrongState:    HSMConflict,
		refusal.QuotaSpent:    quotaSpent,
	} {
		p := For(fmt.Errorf("sealing: %w", refusal.New(code, "", "the reason")))
		if p.Slug != slug || p.Detail != "the reason" || p.Field+p.Parameter != "" {
			t.Errorf("%s becomes %+v, want %s with the reason alone", code, *p, slug)
		}
	}
}

package command

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/audit"
	"chancery/internal/exit"
)

// ReplacementKeys are the checkpoint keys of replacements of lost HSMs that the user knows of, as SHA-256 in hex. The officers'
// signatures are not enough: a file cannot show that those who signed were still in office.
type ReplacementKeys []string

// Flag adds --replacement-key.
func (k *ReplacementKeys) Flag(c *cobra.Command) {
	c.Flags().StringArrayVar((*[]string)(k), "replacement-key", nil,
		"checkpoint key that chancery recover printed, 64 hex digits, from your own records; may be given more than once")
}

// Check refuses the entry of a replacement whose key the user did not name.
func (k *ReplacementKeys) Check(entry []byte) error {
	if entry == nil {
		return nil
	}

	l, err := audit.DecodeLeaf(entry)
	if err != nil {
		return exit.With(exit.Verify, err)
	}

	spki, _ := l.Get(audit.TagSPKI)
	key := fmt.Sprintf("%x", sha256.Sum256(spki))
	if slices.ContainsFunc(*k, func(named string) bool { return strings.EqualFold(named, key) }) {
		return nil
	}

	return exit.Errorf(exit.Verify, "the file says that lost HSMs were replaced, with checkpoint key %s. Former officers could forge "+
		"that: if your records or the current officers confirm the key, name it with --replacement-key", key)
}

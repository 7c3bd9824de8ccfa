package client

import (
	"encoding/hex"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/connection"
	"chancery/hsmstore/protocol"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// Signers checks that a key to which a command encrypts comes from the signer, and not from an intruder in the server. A command
// calls [Signers.Load], then [Signers.Check] for each key before it encrypts anything, and [Signers.Done] at its end.
type Signers struct {
	flag   []string
	server string
	known  []string // fingerprints in lower-case hex; none: nothing can be checked

	verified  bool // a key has passed the check
	unchecked bool // a key has an endorsement, and no fingerprint is known
}

// Flag adds --signer.
func (s *Signers) Flag(c *cobra.Command) {
	c.Flags().StringSliceVar(&s.flag, "signer", nil,
		"`FINGERPRINT` of a signer, from chancery-hsm status, one for each node: accept only keys that these signers endorse; "+
			"stored with your login")
	command.CompleteFlag(c, "signer", command.NoWords)
}

// Load takes the fingerprints from the flag, or else from the stored logins of the server.
func (s *Signers) Load(c *cobra.Command, r *Remote) error {
	given, _ := connection.ParseFingerprints(s.flag) // none, if one is malformed
	if c.Flags().Changed("signer") && len(given) == 0 {
		return exit.Errorf(exit.Usage, "--signer must be 64 hex digits: the fingerprint that chancery-hsm status prints on the server")
	}

	if err := r.Resolve(); err != nil {
		return err
	}
	s.server = r.Server

	for sum := range given {
		s.known = append(s.known, hex.EncodeToString(sum[:]))
	}
	slices.Sort(s.known)
	if len(s.known) == 0 {
		s.known = connection.SignersOf(s.server)
	}

	return nil
}

// Check refuses a key that none of the known signers has endorsed for exactly this use. If none is known, any key passes.
func (s *Signers) Check(key protocol.OfferedKey, e *protocol.Endorsement) error {
	if len(s.known) == 0 {
		s.unchecked = s.unchecked || e != nil
		return nil
	}

	const warning = "Nothing was encrypted. The server may have an intruder; tell its operator"
	if e == nil {
		return exit.Errorf(exit.Verify, "the server offers a key that no signer has endorsed. %s", warning)
	}

	// The other fingerprint is not shown, because it would be pasted into --signer.
	if !slices.Contains(s.known, protocol.SignerFingerprint(e.Signer)) {
		return exit.Errorf(exit.Verify, "the server offers a key from a signer that you do not know. %s, who can give you the "+
			"fingerprint of a new node for --signer", warning)
	}
	if err := e.Verify(key); err != nil {
		return exit.Errorf(exit.Verify, "%w. %s", err, warning)
	}

	s.verified = true
	return nil
}

// Done says what was left unchecked, and remembers the fingerprints of the flag. That waits until they have verified a key, so that
// a mistyped one replaces nothing.
func (s *Signers) Done(notes io.Writer) error {
	if s.unchecked {
		plaintext.Printf(notes, "Note: the signer's endorsement of the key was not checked. To check it, get the fingerprint that "+
			"chancery-hsm status prints from the operator, and give it with --signer.\n")
	}
	if !s.verified || len(s.flag) == 0 {
		return nil
	}

	remembered, err := connection.RememberSigners(s.server, s.known)
	if err != nil {
		return fmt.Errorf("remembering --signer: %w", err)
	}
	if !remembered {
		plaintext.Printf(notes, "Note: you have no stored login for this server, so give --signer each time.\n")
	}
	return nil
}

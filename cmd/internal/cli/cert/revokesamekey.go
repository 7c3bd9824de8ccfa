package cert

import (
	"encoding/hex"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/plaintext"
	"chancery/internal/serial"
)

// noteRevoked takes certificates that a later request has revoked off the list of certificates that are still valid. The server refuses a
// serial that matches two certificates.
func (v *revocationView) noteRevoked(serials []string, failed []api.BulkFailure) {
	if len(v.SameKey) == 0 {
		return
	}

	revoked := map[string]bool{}
	set := func(text string, to bool) {
		if n, err := serial.Parse(text); err == nil {
			revoked[hex.EncodeToString(n.Octets)], revoked[hex.EncodeToString(n.Decimal)] = to, to
		}
	}

	for _, text := range serials {
		set(text, true)
	}
	for _, f := range failed {
		set(f.Serial, false)
	}
	v.SameKey = slices.DeleteFunc(v.SameKey, func(c api.Summary) bool { return revoked[c.Serial] })
}

// printSameKey lists the certificates that are still valid although their key is compromised.
func printSameKey(w io.Writer, list []api.Summary) {
	if len(list) == 0 {
		return
	}

	if len(list) == 1 && cmdline.IsTerminal(w) {
		plaintext.Printf(w, "1 other certificate has the same key and is still valid:\n")
	} else {
		plaintext.Printf(w, "%d other certificates have the same key and are still valid:\n", len(list))
	}
	for _, f := range list {
		plaintext.Printf(w, "  %s  %s  until %s  %s\n", f.Serial, f.Issuer, f.NotAfter.UTC().Format(time.DateOnly), client.Whose(f))
	}
}

// offerSameKey names the certificates that are still valid although their key is compromised. At a terminal it asks whether
// they are to be revoked too.
func (v *revoker) offerSameKey(c *cobra.Command, list []api.Summary) error {
	if len(list) == 0 {
		return nil
	}

	w := c.ErrOrStderr()
	printSameKey(w, list)
	var serials []string
	for _, f := range list {
		which, err := client.PlainSerial("0x" + f.Serial)
		if err != nil {
			return err
		}
		serials = append(serials, which)
	}

	again := fmt.Sprintf("%s cert revoke --cause keyCompromise %s", command.Program(), strings.Join(serials[:min(len(serials), 5)], " "))
	if len(serials) > 5 {
		again = command.Program() + " cert revoke --cause keyCompromise --of-key CERTIFICATE.pem"
	}

	if v.same || v.since != nil {
		return fmt.Errorf("%d certificates with the same key were not revoked: you may not revoke them, or officers must", len(list))
	}
	if v.asJSON || !command.AtTerminal(c.InOrStdin()) {
		return plaintext.Printf(w, "Revoke them too with --same-key, or: %s\n", again)
	}
	if !command.Confirm(c, "Revoke them too?") {
		return plaintext.Printf(w, "They stay valid. Later: %s\n", again)
	}

	next := *v
	next.looked = true
	next.list, next.found, next.key = "", "", ""
	next.keyName, next.except = "", nil
	return next.run(c, serials)
}

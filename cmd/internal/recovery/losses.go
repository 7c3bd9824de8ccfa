package recovery

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"chancery/audit"
	"chancery/internal/safefile"
)

// keepLosses adds what was not restored to the file that `chancery status` reports until an administrator deletes it. The file has
// one loss a line, followed by the serial numbers of all lost certificates, which are indented.
func (r *session) keepLosses(ctx context.Context, losses []string, serials []audit.LostSerial) error {
	var text bytes.Buffer
	for _, loss := range losses {
		fmt.Fprintln(&text, loss)
	}

	listed := map[string]bool{}
	for _, s := range serials {
		if !s.WasIssued() || listed[string(s.Serial)] {
			continue
		}
		listed[string(s.Serial)] = true

		// The journals keep what an earlier recovery has lost and revoked.
		state, err := r.db.CA().SerialState(ctx, s.Issuer, s.Serial)
		if isRevoked := err == nil && state.Revoked != nil; !isRevoked {
			fmt.Fprintf(&text, "  lost certificate %x\n", s.Serial)
		}
	}

	file, err := safefile.OpenLog(r.cfg.LossesFile())
	if err != nil {
		return err
	}
	return errors.Join(file.Append(text.Bytes()), file.Sync(), file.Close())
}

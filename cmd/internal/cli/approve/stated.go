package approve

import (
	"fmt"
	"io"
	"strings"

	"chancery/admin"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/requests"
)

// printStated says which parts of a request are only the requester's statement.
func printStated(w io.Writer, action string, parameters []byte) error {
	if names := admin.StatedParameters(action, parameters); len(names) > 0 {
		fmt.Fprintf(w, "unchecked  %s: as stated by the requester\n", strings.Join(names, ", "))
	}
	if action != admin.SignFile {
		return nil
	}

	order, err := requests.SigningOrder(parameters)
	if err != nil {
		return exit.With(exit.Verify, err)
	}

	s := order.Statement
	fmt.Fprintf(w, "signs      the %s digest %x, as the format %s\n", plaintext.Visible(s.Hash), s.Digest, plaintext.Visible(s.Format))
	fmt.Fprintf(w, "warning    the requester states that this is a file of %d bytes with the SHA-256 %x.\n", s.Size, s.Artefact)
	fmt.Fprintln(w, "           The server has not seen the file. The signature may be for another one, even if sha256sum agrees.")
	return nil
}

package cmdline

import (
	"errors"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
)

// AskSecret asks for one line on standard error. Standard input must be a terminal, which does not show the answer.
func AskSecret(c *cobra.Command, question string) (string, error) {
	in, isFile := c.InOrStdin().(*os.File)
	if !isFile {
		return "", errors.New("standard input is not a terminal")
	}

	fd := int(in.Fd())
	state, err := term.GetState(fd)
	if err != nil {
		return "", err
	}
	defer func() { _ = term.Restore(fd, state) }() // also after Ctrl-C
	defer plaintext.Printf(c.ErrOrStderr(), "\n")

	plaintext.Printf(c.ErrOrStderr(), "%s: ", question)
	answer, err := interrupt.Call(c.Context(), func() ([]byte, error) { return term.ReadPassword(fd) })
	return string(answer), err
}

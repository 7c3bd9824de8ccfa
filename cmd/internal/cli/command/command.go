package command

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// InheritedSockets is the environment variable by which a rehearsal tells chancery dev that file descriptors 3 and 4 already
// listen on --https and --http.
const InheritedSockets = "CHANCERY_INHERITED_SOCKETS"

// DevDir is where chancery dev keeps everything by default.
const DevDir = "./data"

// NoArgs rejects positional arguments.
func NoArgs(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		return exit.Errorf(exit.Usage, "%s takes no argument %q; see %s --help", c.CommandPath(), args[0], c.CommandPath())
	}
	return nil
}

// Program returns the name by which the user invoked this program.
func Program() string {
	if strings.Contains(os.Args[0], "/") {
		return plaintext.ShellQuote(os.Args[0])
	}
	return "chancery"
}

// NewLog makes the one logger of the process.
func NewLog(level string) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, exit.Errorf(exit.Usage, "--log %q is unknown; allowed: debug, info, warn, error", level)
	}
	return slog.New(slog.NewTextHandler(Stderr, &slog.HandlerOptions{Level: l})), nil
}

// LogLevels completes --log.
var LogLevels = FixedWords("debug", "info", "warn", "error")

// PrintJSON writes JSON indented.
func PrintJSON(w io.Writer, raw json.RawMessage) error {
	var b bytes.Buffer
	if err := json.Indent(&b, raw, "", "  "); err != nil {
		return fmt.Errorf("reading the server's response: %w", err)
	}
	b.WriteByte('\n')
	_, err := io.WriteString(w, plaintext.ShowControls(b.String()))
	return err
}

// ReadCertificate reads the first certificate of a file, PEM or DER.
func ReadCertificate(path string) (*x509.Certificate, error) {
	b, err := ReadFile(path)
	if err != nil {
		return nil, err
	}

	all, err := certfile.Certificates(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	cert, err := certfile.Parse(all[0])
	if err != nil {
		return nil, fmt.Errorf("%s is not a certificate: %w", path, err)
	}

	return cert, nil
}

// ReadPublicKey reads what people new-key wrote beside the private key.
func ReadPublicKey(file string) ([]byte, error) {
	b, err := ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("public key: %w", err)
	}
	der, err := certfile.OnlyBlock(b, "PUBLIC KEY")
	if err != nil {
		return nil, fmt.Errorf("%s: %w; chancery people new-key generates one", file, err)
	}
	return der, nil
}

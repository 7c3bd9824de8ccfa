// Package bootstrap is chancery bootstrap, which makes a machine trust the roots of a server.
package bootstrap

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/connection"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile"
)

// stores are where systems of this kind keep trusted roots, and the command that reads them.
var stores = []struct{ dir, command string }{
	{"/usr/local/share/ca-certificates", "update-ca-certificates"}, // Debian, Ubuntu, Alpine
	{"/etc/pki/ca-trust/source/anchors", "update-ca-trust"},        // Red Hat, Fedora
	{"/etc/ca-certificates/trust-source/anchors", "update-ca-trust"},
	{"/usr/share/pki/trust/anchors", "update-ca-certificates"}, // SUSE
}

// Command returns chancery bootstrap.
func Command() *cobra.Command {
	var b bootstrap
	c := &cobra.Command{
		Use:   "bootstrap --server URL --fingerprint SHA256 [--install]",
		Short: "Fetch the root certificate, verify its fingerprint, and trust it on this machine",
		Long: "Only a certificate with the given SHA-256 fingerprint is accepted, so the connection needs no protection. Get the\n" +
			"fingerprint from somebody you trust, not from the server. While a root is being replaced, give --fingerprint for each.",
		Example: "  chancery bootstrap --server http://ca.example:8080 --fingerprint AB:CD:… --install\n" +
			"  chancery bootstrap --fingerprint AB:CD:… --uninstall",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return b.run(c) },
	}

	f := c.Flags()
	f.StringVar(&b.url, "server", "", "`URL` of the server, http or https")
	cmdline.Alias(f, "url", "server")
	f.StringSliceVar(&b.fingerprints, "fingerprint", nil, "SHA-256 of the root certificate, hex, with or without colons")
	command.OutOrStdoutFlag(c, &b.out, "file for the root, PEM; default standard output, unless it is installed")
	f.BoolVar(&b.install, "install", false, "add it to the system trust store")
	f.BoolVar(&b.uninstall, "uninstall", false, "remove it from the system trust store")
	f.StringVar(&b.store, "store", "", "`FOLDER` of the system trust store; detected by default")
	return command.NeedsNone(c, "fetches public data")
}

type bootstrap struct {
	url, out, store    string
	fingerprints       []string
	install, uninstall bool
}

func (b *bootstrap) run(c *cobra.Command) error {
	wanted, err := connection.ParseFingerprints(b.fingerprints)
	if err != nil {
		return err
	}

	switch {
	case len(wanted) == 0:
		return exit.Errorf(exit.Usage, "--fingerprint is needed: the SHA-256 of the root certificate, from somebody you trust")
	case b.uninstall && (b.install || b.out != "" || b.url != ""):
		return exit.Errorf(exit.Usage, "--uninstall can only be combined with --fingerprint")
	case b.uninstall:
		return b.change(c, wanted, nil)
	case b.url == "":
		return exit.Errorf(exit.Usage, "--server is needed, e.g. http://ca.example:8080")
	}

	roots, err := connection.FetchRoots(c.Context(), b.url, wanted)
	if err != nil {
		return err
	}

	if b.out != "" {
		var all bytes.Buffer
		for _, r := range roots {
			all.Write(certfile.PEM(r.Raw))
		}
		if err := safefile.Write(b.out, all.Bytes(), 0o644); err != nil {
			return err
		}
	}

	for _, r := range roots {
		plaintext.Printf(c.ErrOrStderr(), "%s, valid until %s: the fingerprint matches\n",
			dn.Text(r.RawSubject), r.NotAfter.Format(time.DateOnly))
		if b.out == "" && !b.install {
			if _, err := c.OutOrStdout().Write(certfile.PEM(r.Raw)); err != nil {
				return err
			}
		}
	}

	if !b.install {
		return nil
	}

	return b.change(c, wanted, roots)
}

// change adds roots to the system trust store, or removes the roots with the given fingerprints.
func (b *bootstrap) change(c *cobra.Command, wanted map[[32]byte]bool, roots []*x509.Certificate) error {
	dir, command := b.store, ""
	for _, s := range stores {
		if info, err := os.Stat(s.dir); dir == "" && err == nil && info.IsDir() {
			dir, command = s.dir, s.command
		}
	}

	if dir == "" {
		return errors.New(
			"no known trust store was found on this system. Write the root to a file with --out, then: on macOS\n" +
				"sudo security add-trusted-cert -d -r trustRoot -k /Library/Keychains/System.keychain FILE\n" +
				"on Windows, as administrator\ncertutil -addstore Root FILE")
	}

	changed := false
	for h := range wanted {
		path := filepath.Join(dir, fmt.Sprintf("chancery-%x.crt", h[:8]))
		if roots == nil {
			err := os.Remove(path)
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				return fmt.Errorf("removing the root from the trust store: %w", err)
			}
			changed = changed || err == nil
			continue
		}

		for _, r := range roots {
			if sha256.Sum256(r.Raw) != h {
				continue
			}
			if err := safefile.Write(path, certfile.PEM(r.Raw), 0o644); err != nil {
				return fmt.Errorf("writing to the trust store: %w; run it as root", err)
			}
			changed = true
		}
	}

	if !changed {
		return errors.New("the store holds no root with that fingerprint that chancery bootstrap installed")
	}

	if command != "" {
		run := exec.CommandContext(c.Context(), adminProgram(command))
		run.Stdout, run.Stderr = c.ErrOrStderr(), c.ErrOrStderr()
		if err := run.Run(); err != nil {
			return fmt.Errorf("%s: %w", command, err)
		}
	}

	return plaintext.Printf(c.ErrOrStderr(), "updated the trust store %s\n", dir)
}

// adminProgram also looks in /usr/sbin, which is not in root's PATH after a plain su or in cron.
func adminProgram(name string) string {
	if _, err := exec.LookPath(name); err != nil {
		return filepath.Join("/usr/sbin", name)
	}
	return name
}

// Package bootstrap is chancery bootstrap, which makes a machine trust the roots of a server.
package bootstrap

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/egress"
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
		Use:   "bootstrap --url URL --fingerprint SHA256 [--install]",
		Short: "Fetch the root certificate, verify its fingerprint, and trust it on this machine",
		Long: "Only the certificate whose SHA-256 fingerprint is the given one is accepted, so the connection needs no protection: " +
			"get the\nfingerprint from somebody you trust, not from the server. While a root is being replaced, " +
			"give --fingerprint for each.",
		Example: "  chancery bootstrap --url http://ca.example:8080 --fingerprint AB:CD:… --install\n" +
			"  chancery bootstrap --fingerprint AB:CD:… --uninstall",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return b.run(c) },
	}
	f := c.Flags()
	f.StringVar(&b.url, "url", "", "base URL of the server, http or https")
	f.StringSliceVar(&b.fingerprints, "fingerprint", nil, "SHA-256 of the root certificate, hex, with or without colons")
	command.OutOrStdoutFlag(c, &b.out, "file for the root, PEM; default standard output, unless it is installed")
	f.BoolVar(&b.install, "install", false, "add it to the system trust store")
	f.BoolVar(&b.uninstall, "uninstall", false, "remove it from the system trust store")
	f.StringVar(&b.store, "store", "", "folder of the system trust store; detected by default")
	return command.NeedsNone(c, "fetches public data")
}

type bootstrap struct {
	url, out, store    string
	fingerprints       []string
	install, uninstall bool
}

func (b *bootstrap) run(c *cobra.Command) error {
	wanted := map[[32]byte]bool{}
	for _, text := range b.fingerprints {
		h, err := readFingerprint(text)
		if err != nil {
			return exit.With(exit.Usage, err)
		}
		wanted[h] = true
	}
	switch {
	case len(wanted) == 0:
		return exit.Errorf(exit.Usage, "--fingerprint is needed: the SHA-256 of the root certificate, from somebody you trust")
	case b.uninstall && (b.install || b.out != "" || b.url != ""):
		return exit.Errorf(exit.Usage, "--uninstall can only be combined with --fingerprint")
	case b.uninstall:
		return b.change(c, wanted, nil)
	case b.url == "":
		return exit.Errorf(exit.Usage, "--url is needed, e.g. http://ca.example:8080")
	}
	text, err := fetchRoots(c.Context(), b.url)
	if err != nil {
		return err
	}
	roots, err := pickRoots(text, wanted)
	if err != nil {
		return exit.With(exit.Verify, err)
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
		fmt.Fprintf(c.ErrOrStderr(), "%s, valid until %s: the fingerprint matches\n",
			plaintext.Visible(dn.Text(r.RawSubject)), r.NotAfter.Format(time.DateOnly))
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

func readFingerprint(text string) (h [32]byte, err error) {
	b, err := hex.DecodeString(strings.NewReplacer(":", "", " ", "").Replace(text))
	if err != nil || len(b) != len(h) {
		return h, fmt.Errorf("--fingerprint %.100q must be 64 hex digits, with or without colons: the SHA-256 of the certificate", text)
	}
	return [32]byte(b), nil
}

// maxRoots bounds /roots.pem in bytes.
const maxRoots = 1 << 20

// fetchRoots gets /roots.pem. Nobody vouches for the server yet: what it sends is trusted only if the fingerprint matches.
func fetchRoots(ctx context.Context, base string) ([]byte, error) {
	u, err := url.Parse(base)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, exit.Errorf(exit.Usage, "--url %q must look like http://ca.example:8080", base)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.JoinPath("roots.pem").String(), nil)
	if err != nil {
		return nil, err
	}
	client := &http.Client{
		Timeout:   30 * time.Second,
		Transport: egress.ByEnvironment(&http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}),
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("asking %s: %w", base, exit.RootCause(err))
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxRoots))
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	if err != nil {
		return nil, fmt.Errorf("asking %s: %w", req.URL, err)
	}
	return text, nil
}

// pickRoots selects the roots with the wanted fingerprints, all of them, and nothing else.
func pickRoots(text []byte, wanted map[[32]byte]bool) (out []*x509.Certificate, err error) {
	seen := map[[32]byte]bool{}
	all, err := certfile.Certificates(text)
	if err != nil {
		return nil, fmt.Errorf("the server's answer: %w", err)
	}
	for _, der := range all {
		h := sha256.Sum256(der)
		if !wanted[h] || seen[h] {
			continue
		}
		cert, err := certfile.Parse(der)
		if err != nil {
			return nil, fmt.Errorf("the certificate with that fingerprint cannot be read: %w", err)
		}
		if cert.Version >= 3 && !cert.IsCA || !bytes.Equal(cert.RawIssuer, cert.RawSubject) { // version 1 has no extensions
			return nil, errors.New("the certificate with that fingerprint is not a root; ask for the root's")
		}
		seen[h] = true
		out = append(out, cert)
	}
	if len(out) < len(wanted) {
		return nil, fmt.Errorf(
			"the server has no root for %d of the fingerprints; nothing was accepted. Is it the right server, and the right fingerprint?",
			len(wanted)-len(out))
	}
	return out, nil
}

// change adds roots to the system trust store, or removes those with the given fingerprints.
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
	_, err := fmt.Fprintf(c.ErrOrStderr(), "updated the trust store %s\n", dir)
	return err
}

// adminProgram also looks in /usr/sbin, which is not in root's PATH after a plain su or in cron.
func adminProgram(name string) string {
	if _, err := exec.LookPath(name); err != nil {
		return filepath.Join("/usr/sbin", name)
	}
	return name
}

// Package bootstrap is chancery bootstrap, which makes a machine trust the roots of a server.
package bootstrap

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/connection"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
)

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
		return b.remove(c, wanted)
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
		file := userfile.Output{Path: b.out, Kind: command.CAFileLike(all.Bytes())}
		if err := file.Write(all.Bytes()); err != nil {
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

	return b.add(c, roots)
}

// trustStore is where a system keeps the roots that it trusts.
type trustStore interface {
	fmt.Stringer
	add(ctx context.Context, root *x509.Certificate) error
	remove(ctx context.Context, fingerprint [32]byte) (found bool, err error)

	// apply makes the changes take effect.
	apply(ctx context.Context, log io.Writer) error
}

func (b *bootstrap) trustStore() (trustStore, error) {
	if b.store != "" {
		return folderStore{dir: b.store}, nil
	}
	return systemStore()
}

func (b *bootstrap) add(c *cobra.Command, roots []*x509.Certificate) error {
	store, err := b.trustStore()
	if err != nil {
		return err
	}

	for _, root := range roots {
		if err := store.add(c.Context(), root); err != nil {
			return fmt.Errorf("writing to the trust store: %w; run it as %s", err, superuser)
		}
	}
	return finish(c, store)
}

func (b *bootstrap) remove(c *cobra.Command, fingerprints map[[32]byte]bool) error {
	store, err := b.trustStore()
	if err != nil {
		return err
	}

	// The store is rebuilt after a failure too, so that what was removed stops being trusted.
	var failures []error
	for fingerprint := range fingerprints {
		found, err := store.remove(c.Context(), fingerprint)
		if errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("removing the root from the trust store: %w; run it as %s", err, superuser)
		}
		if err == nil && !found {
			err = fmt.Errorf("%s holds no root with the fingerprint %x", store, fingerprint)
		}
		failures = append(failures, err)
	}

	if err := errors.Join(failures...); err != nil {
		return errors.Join(err, store.apply(c.Context(), c.ErrOrStderr()))
	}
	return finish(c, store)
}

func finish(c *cobra.Command, store trustStore) error {
	if err := store.apply(c.Context(), c.ErrOrStderr()); err != nil {
		return err
	}
	return plaintext.Printf(c.ErrOrStderr(), "updated the trust store %s\n", store)
}

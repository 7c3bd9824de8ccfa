package bootstrap

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"chancery/internal/certfile"
	"chancery/internal/safefile/userfile"
)

// folderStore is a folder of PEM files, with the command that rebuilds the system's bundle from it, if there is one.
type folderStore struct{ dir, command string }

func (s folderStore) String() string { return s.dir }

func (s folderStore) path(fingerprint [32]byte) string {
	return filepath.Join(s.dir, fmt.Sprintf("chancery-%x.crt", fingerprint[:8]))
}

func (s folderStore) add(_ context.Context, root *x509.Certificate) error {
	file := userfile.Output{Path: s.path(sha256.Sum256(root.Raw)), Kind: userfile.Own, IgnoreUmask: true}
	return file.Write(certfile.PEM(root.Raw))
}

// remove takes the root out of every file below the folder, whatever its name: the commands for ACME clients install it too.
func (s folderStore) remove(_ context.Context, fingerprint [32]byte) (found bool, err error) {
	err = fs.WalkDir(os.DirFS(s.dir), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		removed, err := removeFromFile(filepath.Join(s.dir, name), fingerprint)
		found = found || removed
		return err
	})
	return found, err
}

// removeFromFile deletes a file that has only this root, and rewrites a bundle without it. A link's target is left alone.
func removeFromFile(path string, fingerprint [32]byte) (found bool, err error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	text, err := os.ReadFile(path)
	if err != nil {
		return false, err
	}

	rest := withoutRoot(text, fingerprint)
	switch other, _ := pem.Decode(rest); {
	case len(rest) == len(text):
		return false, nil
	case other == nil:
		return true, os.Remove(path)
	}

	if _, err := os.Readlink(path); err == nil {
		return false, fmt.Errorf("%s is a link to a bundle that has other certificates too; remove the root from that bundle", path)
	}
	return true, userfile.Output{Path: path, Original: info}.Write(rest)
}

// withoutRoot returns a file in PEM or DER without a certificate, and otherwise unchanged.
func withoutRoot(text []byte, fingerprint [32]byte) (kept []byte) {
	if isRoot(text, fingerprint) {
		return nil
	}

	for {
		block, rest := pem.Decode(text)
		if block == nil {
			return append(kept, text...)
		}

		read := text[:len(text)-len(rest)]
		if isRoot(block.Bytes, fingerprint) {
			read = read[:bytes.LastIndex(read, []byte("-----BEGIN"))]
		}
		kept = append(kept, read...)
		text = rest
	}
}

// isRoot ignores what follows the certificate, as trust settings do in OpenSSL's TRUSTED CERTIFICATE.
func isRoot(der []byte, fingerprint [32]byte) bool {
	var certificate asn1.RawValue
	_, err := asn1.Unmarshal(der, &certificate)
	return err == nil && sha256.Sum256(certificate.FullBytes) == fingerprint
}

func (s folderStore) apply(ctx context.Context, log io.Writer) error {
	if s.command == "" {
		return nil
	}

	run := exec.CommandContext(ctx, adminProgram(s.command))
	run.Stdout = log
	run.Stderr = log
	if err := run.Run(); err != nil {
		return fmt.Errorf("%s: %w", s.command, err)
	}
	return nil
}

// adminProgram also looks in /usr/sbin, which is not in root's PATH after a plain su or in cron.
func adminProgram(name string) string {
	if _, err := exec.LookPath(name); err != nil {
		return filepath.Join("/usr/sbin", name)
	}
	return name
}

package oldvault

import (
	"context"
	"crypto/x509"
	"encoding/csv"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/ca/oldca"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
)

// The files of an issuer, in its [Issuer.Folder].
const (
	CertificateFile = "ca.pem"
	ChainFile       = "chain.pem" // unless it is a root
	CRLFile         = "last.crl"
	Certificates    = "certificates" // a folder of kind oldca.PEM
	Revocations     = "revoked.csv"  // of kind oldca.CSV
)

// Strays is the folder for certificates that no issuer of the mount has signed, as when theirs was deleted.
const Strays = "other-certificates"

// Folder returns where [Client.Copy] puts the issuer's files.
func (i *Issuer) Folder(dir string) string { return filepath.Join(dir, "issuers", i.Name) }

// Copied counts what [Client.Copy] found.
type Copied struct {
	Listed, Fetched int // certificates
	Strays          int // among the certificates fetched
}

// copier is one run of [Client.Copy]. Serials are in hex, without separators or leading zeros.
type copier struct {
	*Client
	mount *Mount
	dir   string

	mu      sync.Mutex
	revoked map[*Issuer]map[string]time.Time
	Copied
}

// Copy writes the issuers, certificates and revocations of a mount to a folder. It fetches only what is not there yet, so it
// continues after an interruption.
func (c *Client) Copy(ctx context.Context, m *Mount, dir string) (Copied, error) {
	run := &copier{Client: c, mount: m, dir: dir, revoked: map[*Issuer]map[string]time.Time{}}
	for _, i := range m.Issuers {
		if err := run.begin(i); err != nil {
			return Copied{}, fmt.Errorf("issuer %s: %w", i.Name, err)
		}
	}

	stored, err := list(ctx, c, m.Path+"/certs")
	if err != nil {
		return Copied{}, err
	}

	// A CRL that is rebuilt on a schedule, or switched off, lacks revocations that this list has.
	revoked, err := list(ctx, c, m.Path+"/certs/revoked")
	if err != nil {
		return Copied{}, err
	}

	run.Listed = len(stored)
	wanted, err := run.missing(stored, revoked)
	if err != nil {
		return Copied{}, err
	}

	group, running := errgroup.WithContext(ctx)
	group.SetLimit(readers)

	for _, serial := range wanted {
		if running.Err() != nil {
			break
		}
		group.Go(func() error { return run.fetch(running, serial) })
	}

	err = errors.Join(group.Wait(), ctx.Err())
	for _, i := range m.Issuers {
		err = errors.Join(err, run.writeRevocations(i))
	}

	return run.Copied, err
}

// begin writes an issuer's own files, and reads the revocations that need no request.
func (run *copier) begin(i *Issuer) error {
	folder := i.Folder(run.dir)
	if text, err := os.ReadFile(filepath.Join(folder, CertificateFile)); err == nil {
		if earlier, err := parseCertificate(string(text)); err != nil || !i.IsSameCA(earlier) {
			return fmt.Errorf("%s holds another CA; give each mount a folder of its own", folder)
		}
	}

	if err := os.MkdirAll(filepath.Join(folder, Certificates), 0o755); err != nil {
		return err
	}

	files := map[string][]byte{CertificateFile: pem.EncodeToMemory(block(i.Certificate))}
	for _, text := range i.Chain {
		files[ChainFile] = append(files[ChainFile], strings.TrimSpace(text)+"\n"...)
	}
	if i.CRL != nil {
		files[CRLFile] = i.CRL
	}

	for name, content := range files {
		if err := ownFile(filepath.Join(folder, name)).Write(content); err != nil {
			return err
		}
	}

	run.revoked[i] = map[string]time.Time{}
	for name, kind := range map[string]string{Revocations: oldca.CSV, CRLFile: oldca.PEM} {
		err := oldca.Read(kind, filepath.Join(folder, name), func(c *oldca.Certificate, m *oldca.Mistake) error {
			if m != nil {
				return m
			}
			run.revoked[i][new(big.Int).SetBytes(c.Serial).Text(16)] = c.RevokedAt
			return nil
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}

	return nil
}

// missing returns the serials, as Vault writes them, whose certificate or revocation the folder lacks.
func (run *copier) missing(stored, revoked []string) (out []string, err error) {
	isRevoked := map[string]bool{}
	for _, serial := range revoked {
		isRevoked[serial] = true
	}

	all := slices.Concat(stored, revoked)
	slices.Sort(all)

	for _, listed := range slices.Compact(all) {
		n, ok := new(big.Int).SetString(strings.NewReplacer(":", "", "-", "").Replace(listed), 16)
		if !ok {
			return nil, fmt.Errorf("the list of certificates has %q, which is not a serial", plaintext.Visible(listed))
		}

		serial := n.Text(16)
		has := func(i *Issuer) bool {
			return isWritten(run.fileOf(i, serial)) && (!isRevoked[listed] || !run.revoked[i][serial].IsZero())
		}
		isOwn := func(i *Issuer) bool { return i.Certificate.SerialNumber.Cmp(n) == 0 && i.signed(i.Certificate) }
		if slices.ContainsFunc(run.mount.Issuers, isOwn) {
			run.Listed--
		} else if !slices.ContainsFunc(run.mount.Issuers, has) && !isWritten(run.fileOf(nil, serial)) {
			out = append(out, listed)
		}
	}

	return out, nil
}

// isWritten distrusts an empty file, which a power cut may leave.
func isWritten(file string) bool {
	info, err := os.Stat(file)
	return err == nil && info.Size() > 0
}

func (run *copier) fileOf(i *Issuer, serial string) string {
	if i == nil {
		return filepath.Join(run.dir, Strays, serial+".pem")
	}
	return filepath.Join(i.Folder(run.dir), Certificates, serial+".pem")
}

func (run *copier) fetch(ctx context.Context, listed string) error {
	data, err := read[struct {
		Certificate string `json:"certificate"`
		Revoked     int64  `json:"revocation_time"`
	}](ctx, run.Client, run.mount.Path+"/cert/"+listed)
	if errors.Is(err, errNotFound) { // tidied since it was listed
		return nil
	}
	if err != nil {
		return err
	}

	cert, err := parseCertificate(data.Certificate)
	if err != nil {
		return fmt.Errorf("certificate %s: %w", listed, err)
	}

	var issuer *Issuer
	if at := slices.IndexFunc(run.mount.Issuers, func(i *Issuer) bool { return i.signed(cert) }); at >= 0 {
		issuer = run.mount.Issuers[at]
	}

	serial := cert.SerialNumber.Text(16)
	file := run.fileOf(issuer, serial)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	out := userfile.Output{Path: file, Kind: userfile.Own, Unsynced: true}
	if err := out.Write(pem.EncodeToMemory(block(cert))); err != nil {
		return err
	}

	run.mu.Lock()
	defer run.mu.Unlock()

	run.Fetched++
	if issuer == nil {
		run.Strays++
	} else if data.Revoked > 0 {
		run.revoked[issuer][serial] = time.Unix(data.Revoked, 0)
	}

	return nil
}

func (run *copier) writeRevocations(i *Issuer) error {
	if len(run.revoked[i]) == 0 {
		return nil
	}
	rows := [][]string{{"serial_hex", "revoked_at"}}
	for _, serial := range slices.Sorted(maps.Keys(run.revoked[i])) {
		rows = append(rows, []string{serial, run.revoked[i][serial].UTC().Format(time.RFC3339)})
	}
	return ownFile(filepath.Join(i.Folder(run.dir), Revocations)).Stream(func(w io.Writer) error {
		return csv.NewWriter(w).WriteAll(rows)
	})
}

func ownFile(path string) userfile.Output { return userfile.Output{Path: path, Kind: userfile.Own} }

func block(c *x509.Certificate) *pem.Block { return &pem.Block{Type: "CERTIFICATE", Bytes: c.Raw} }

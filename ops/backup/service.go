package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/mod/sumdb/note"

	"chancery/admin"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/ca/lostissuer"
	"chancery/ca/revocation"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/hsmstore/protocol"
	"chancery/internal/certfile"
)

// Service is the running server's side of backups: it lists recipients, makes manifests and verifies keys.
type Service struct {
	HSM         *hsmstore.Store
	Authority   *ca.Authority
	Publisher   *revocation.Publisher
	Ledger      *audit.Ledger
	Checkpoints *audit.Checkpointer
	Keyless     lostissuer.Issuers
	Rows        Rows
	Settings    Settings

	// All features of the program, whether they are on or not, and what reads their rows.
	Features feature.List
	Stored   []feature.Stored
}

// Rows reads the part of a manifest that needs no HSM.
type Rows struct {
	Storage Storage
	Entries audit.Reader
	Users   admin.UserListSource
	Access  Access
}

// Recipients lists the recipients with the keys that each has and lacks.
func (s *Service) Recipients(ctx context.Context) ([]hsmapi.BackupRecipient, error) {
	all, err := s.HSM.Backups.RecipientStatuses(ctx)
	if err != nil {
		return nil, err
	}

	known, err := ReadEvidence(ctx, s.Settings)
	if err != nil {
		return nil, err
	}

	out := []hsmapi.BackupRecipient{}
	for _, r := range all {
		out = append(out, hsmapi.BackupRecipient{
			Name:    r.Name,
			Serial:  r.Serial,
			Label:   r.Label,
			Removed: r.Removed,
			Keys:    r.Keys,
			Missing: append([]string{}, r.Missing...),
			LeftOut: s.HSM.Backups.LeftOut(),
			Failure: known.Failures[r.Name],
		})
	}

	return out, nil
}

// SaveAll writes a manifest for each recipient into a folder, and returns their paths.
func (s *Service) SaveAll(ctx context.Context, dir string) (paths []string, err error) {
	all, err := s.HSM.Backups.Recipients(ctx)
	if err != nil {
		return nil, err
	}

	for _, r := range all {
		if r.Removed {
			continue
		}
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return paths, fmt.Errorf("hsm.backup_dir: %w", err)
		}

		m, err := s.manifest(ctx, r.Name)
		if err != nil {
			return paths, fmt.Errorf("recipient %s: %w", r.Name, err)
		}

		path, err := Save(dir, m)
		if err != nil {
			return paths, fmt.Errorf("recipient %s: %w", r.Name, err)
		}
		paths = append(paths, path)
	}

	return paths, nil
}

// Storage reads the rows of the CA that a manifest carries.
type Storage interface {
	Issuers(ctx context.Context) ([]ca.IssuerRecord, error)
	CRLs(ctx context.Context, issuer [32]byte) ([]ca.CRLRecord, error)
	// CRLBytes returns nil if there is no such CRL yet.
	CRLBytes(ctx context.Context, issuer [32]byte, shard uint64, delta bool) ([]byte, error)
	BlockedKeys(ctx context.Context, before uint64, limit int) ([]ca.BlockedKey, error)
	// ListedRevocations calls fn for each revocation whose leaf is below size, and that CRLs list at a time.
	ListedRevocations(ctx context.Context, size uint64, at time.Time, fn func(integrity.RevocationRow) error) error
}

// Manifest makes a manifest for a user to take away, and remembers that.
func (s *Service) Manifest(ctx context.Context, name string) (hsmapi.BackupManifest, error) {
	size := s.Ledger.Head().Size
	m, err := s.manifest(ctx, name)
	if err != nil {
		return m, err
	}

	err = s.Ledger.Write(ctx, numberedRow(kindDownload, name, size, m.Name))
	if err != nil && !errors.Is(err, audit.ErrExists) {
		return m, fmt.Errorf("recording the download of the manifest: %w", err)
	}
	return m, nil
}

// manifest writes a manifest's hash into the audit log and returns the manifest with its proof.
func (s *Service) manifest(ctx context.Context, name string) (out hsmapi.BackupManifest, err error) {
	// The CRLs should list every revocation so far. But an issuer whose key is disabled, or lacks its witnesses, must not stop a backup.
	err = s.Publisher.FreshCRLs(ctx)
	staleCRLs := errors.Is(err, hsmstore.ErrNoKey) || errors.Is(err, hsmstore.ErrUnwitnessed)
	if err != nil && !staleCRLs {
		return out, fmt.Errorf("renewing CRLs for the manifest: %w", err)
	}

	m := Document{
		Version: manifestVersion,
		Made:    time.Now().UTC().Truncate(time.Second),
		Origin:  s.Ledger.Origin(),
		LeftOut: s.HSM.Backups.LeftOut(),
	}

	id := s.Ledger.ID()
	m.Ledger = hex.EncodeToString(id[:])
	if err := s.Checkpoints.Sign(ctx); err != nil {
		return out, err
	}
	if m.Checkpoint, err = s.Checkpoints.Latest(ctx); err != nil {
		return out, err
	}

	all, err := s.HSM.Backups.Recipients(ctx)
	if err != nil {
		return out, err
	}

	keys, err := s.HSM.Backups.BackupKeys(ctx, name)
	if err != nil {
		return out, err
	}

	for _, r := range all {
		if r.Name == name {
			m.Recipient = ManifestRecipient{r.Name, r.Serial, r.Label}
		}
	}

	for _, k := range keys {
		m.addKey(k)
		delete(m.LeftOut, k.Name) // it was wrapped before it lost its HSM
	}
	if err := s.Rows.write(ctx, &m); err != nil {
		return out, err
	}
	if m.Features, err = encodeFeatures(ctx, s.Features, s.Stored, m.Made); err != nil {
		return out, err
	}

	if at := s.Ledger.Replaced(); at > 0 {
		err := s.Rows.Entries.Leaves(ctx, at, at+1, func(_ uint64, b []byte) error { m.Replacement = bytes.Clone(b); return nil })
		if err != nil {
			return out, err
		}
	}

	for _, k := range s.Keyless {
		m.Keyless = append(m.Keyless, k.Record)
	}

	if staleCRLs {
		if err := s.Rows.writeRevocations(ctx, &m, s.Ledger.Head().Size); err != nil {
			return out, err
		}
	}

	if out.Manifest, err = m.encode(); err != nil {
		return out, err
	}

	sum := sha256.Sum256(out.Manifest)
	var f audit.Fields
	f.Hash(audit.TagManifest, sum)
	f.Text(audit.TagRecipient, name)
	leaf, err := s.Ledger.Append(ctx, audit.Event(audit.OpBackup, f))
	if err != nil {
		return out, fmt.Errorf("recording the manifest: %w", err)
	}

	if err := s.Checkpoints.Sign(ctx); err != nil {
		return out, err
	}
	if out.Proof, err = s.Checkpoints.ProofText(ctx, leaf.Index); err != nil {
		return out, fmt.Errorf("proving the manifest: %w", err)
	}
	out.Name = fmt.Sprintf("%s-%s-%x", name, m.Made.Format("20060102T150405Z"), sum[:4])

	// What is written today must be readable on the day when it is needed.
	var unsigned *note.UnverifiedNoteError
	if _, err := Open(s.Features, out.Manifest, out.Proof); errors.As(err, &unsigned) {
		return out, fmt.Errorf(
			"%w: a manifest needs a checkpoint signed by a key from entry 0 or a replacement, and no HSM with one is up "+
				"(chancery audit keys)",
			hsmstore.ErrUnavailable)
	} else if err != nil {
		return out, fmt.Errorf("reading the manifest back: %w", err)
	}

	return out, nil
}

func (m *Document) addKey(k hsmstore.BackupKey) {
	m.Keys = append(m.Keys, manifestKey{
		ID:            hex.EncodeToString(k.ID[:]),
		Name:          k.Name,
		Purpose:       k.Purpose.String(),
		Algorithm:     k.Algorithm,
		SPKI:          k.SPKI,
		Subject:       k.Subject,
		State:         k.State,
		CreationEntry: k.CreationEntry,
		Description:   k.Description,
		Pinned:        k.Confined,
		Way:           k.Way,
		Mechanism:     protocol.WayName(k.Way),
		KEK:           k.KEK,
		Blob:          k.Blob,
	})
}

func (s Rows) write(ctx context.Context, m *Document) (err error) {
	if err := s.Entries.Leaves(ctx, 0, 1, func(_ uint64, b []byte) error { m.Genesis = bytes.Clone(b); return nil }); err != nil {
		return err
	}
	if m.UserLists, err = s.Users.UserLists(ctx); err != nil {
		return err
	}
	if m.Issuers, err = s.manifestIssuers(ctx); err != nil {
		return err
	}

	for before, more := uint64(0), true; more; {
		page, err := s.Storage.BlockedKeys(ctx, before, blockedPage)
		if err != nil {
			return err
		}
		for _, k := range page {
			before = k.Leaf
			m.Blocked = append(m.Blocked, manifestBlocked{hex.EncodeToString(k.SPKI[:]), k.Reason, k.At})
		}
		more = len(page) == blockedPage
	}

	return s.Access.write(ctx, m)
}

func (s Rows) manifestIssuers(ctx context.Context) ([]manifestIssuer, error) {
	recs, err := s.Storage.Issuers(ctx)
	if err != nil {
		return nil, err
	}

	var out []manifestIssuer
	listed := map[string]bool{}
	for len(out) < len(recs) {
		n := len(out)
		for _, r := range recs {
			if !listed[r.Name] && (r.Parent == r.Name || listed[r.Parent]) {
				listed[r.Name] = true
				i := manifestIssuer{Name: r.Name, Key: r.KeyName, Parent: r.Parent, Certificate: r.DER, CRLNumber: r.CRLNumber}
				for _, c := range r.Cross {
					i.Cross = append(i.Cross, manifestCross{By: c.By, Certificate: c.DER, Above: c.Above})
				}
				for _, below := range r.Subordinates {
					i.Subordinates = append(i.Subordinates, manifestSubordinate{Name: below.Name, Certificate: below.DER})
				}

				if d := r.Adoption; d != nil {
					i.Adopted, i.Above, i.Points = true, d.Above, d.Points
				}
				if err := s.manifestCRLs(ctx, r.SPKI, &i); err != nil {
					return nil, err
				}
				out = append(out, i)
			}
		}

		if len(out) == n {
			return nil, fmt.Errorf("%w: an issuer's parent is missing", audit.ErrTampered)
		}
	}

	return out, nil
}

// writeRevocations lists the revocations of the entries below size, for when no HSM could put the last revocations on a CRL.
func (s Rows) writeRevocations(ctx context.Context, m *Document, size uint64) error {
	byIssuer := map[[32]byte][]manifestRevocation{}
	err := s.Storage.ListedRevocations(ctx, size, m.Made, func(r integrity.RevocationRow) error {
		byIssuer[r.Issuer] = append(byIssuer[r.Issuer], manifestRevocation{r.Serial, r.Shard, r.Reason, r.At, r.Since})
		return nil
	})
	if err != nil {
		return fmt.Errorf("revocations for the manifest: %w", err)
	}

	for i, issuer := range m.Issuers {
		cert, err := certfile.Parse(issuer.Certificate)
		if err != nil {
			return fmt.Errorf("issuer %s: %w", issuer.Name, err)
		}
		m.Issuers[i].Revoked = append([]manifestRevocation{}, byIssuer[sha256.Sum256(cert.RawSubjectPublicKeyInfo)]...)
	}

	return nil
}

// manifestCRLs puts the newest CRLs of an issuer's shards into a manifest.
func (s Rows) manifestCRLs(ctx context.Context, issuer [32]byte, into *manifestIssuer) error {
	list, err := s.Storage.CRLs(ctx, issuer)
	if err != nil {
		return err
	}

	for _, r := range list {
		der, err := s.Storage.CRLBytes(ctx, issuer, r.Shard, false)
		switch {
		case err != nil:
			return err
		case der == nil:
		case r.Shard == 0:
			into.CRL = der
		default:
			if into.Shards == nil {
				into.Shards = map[uint64][]byte{}
			}
			into.Shards[r.Shard] = der
		}
	}

	return nil
}

// blockedPage is how many blocked keys are read at once.
const blockedPage = 1000

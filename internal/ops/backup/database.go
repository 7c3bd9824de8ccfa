package backup

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/audit/verify"
	"chancery/hsmstore"
	"chancery/hsmstore/record"
	"chancery/internal/exit"
)

// Database is a snapshot of the database of a CA that has lost its HSMs.
type Database struct {
	Rows
	Verified verify.Report // of this snapshot
	Cluster  interface {
		Recipients(ctx context.Context) ([]hsmstore.RecipientRecord, error)
		Keys(ctx context.Context) ([]hsmstore.KeyRecord, error)
		Backups(ctx context.Context, recipient string) ([]record.BackupRecord, error)
	}
	LastCheckpoint func(context.Context) (string, error)
}

// Manifest returns what a manifest for a recipient would hold now. No checkpoint key is left to prove it, so its hash covers the
// root of the verified ledger, and the officers sign that hash.
func (d Database) Manifest(ctx context.Context, recipient string) (m *Manifest, err error) {
	v := d.Verified
	m = &Manifest{Size: v.Size, secrets: map[string][32]byte{}}
	m.Document = Document{Version: manifestVersion, Made: v.Last.UTC().Truncate(time.Second), Ledger: v.Ledger, Origin: v.Origin}
	if err := d.write(ctx, &m.Document); err != nil {
		return nil, err
	}
	if err := d.writeRevocations(ctx, &m.Document, v.Size); err != nil {
		return nil, err
	}
	if err := d.writeKeys(ctx, &m.Document, recipient); err != nil {
		return nil, err
	}
	var spkis [][]byte
	if m.leaf0, _, spkis, err = audit.OpenGenesis(m.Genesis); err != nil {
		return nil, fmt.Errorf("leaf 0: %w", err)
	}
	if m.Checkpoint, err = d.LastCheckpoint(ctx); err != nil {
		return nil, err
	}
	if _, err := audit.OpenCheckpoint(m.Checkpoint, m.Origin, spkis); err != nil {
		return nil, fmt.Errorf("its last checkpoint is not signed by a key from entry 0; restore a manifest instead: %w", err)
	}
	text, err := json.Marshal(m.Document, json.Deterministic(true))
	if err != nil {
		return nil, err
	}
	m.Hash, m.LedgerID, m.LastCheckpoint = audit.Digest("database", append([]byte(v.Root), text...)), m.leaf0.Ledger, m.Checkpoint
	if err := m.decodeContents(); err != nil {
		return nil, err
	}
	machines, err := d.Access.Machines(ctx, m.Made)
	if err != nil {
		return nil, err
	}
	for _, one := range machines {
		if one.Verifier == [32]byte{} {
			m.secrets[one.ID] = one.Secret
		}
	}
	return m, nil
}

func (d Database) writeKeys(ctx context.Context, m *Document, recipient string) error {
	all, err := d.Cluster.Recipients(ctx)
	if err != nil {
		return err
	}
	var names []string
	for _, r := range all {
		if r.Name == recipient {
			m.Recipient = ManifestRecipient{r.Name, r.Serial, r.Label}
		}
		names = append(names, r.Name)
	}
	if m.Recipient.Name == "" {
		return exit.Errorf(exit.Usage, "--recipient must name one of its backup tokens: %q", names)
	}
	keys, err := d.Cluster.Keys(ctx)
	if err != nil {
		return err
	}
	blobs, err := d.Cluster.Backups(ctx, recipient)
	if err != nil {
		return err
	}
	slices.SortFunc(keys, func(a, b hsmstore.KeyRecord) int { return cmp.Compare(a.CreationEntry, b.CreationEntry) })
	m.LeftOut = map[string]string{}
	for _, k := range keys {
		switch i := slices.IndexFunc(blobs, func(b record.BackupRecord) bool { return b.Key == k.ID }); {
		case k.State == hsmstore.KeyDestroyed, k.State == hsmstore.KeyUnproved, ownsLedger(k.Purpose):
		case i < 0:
			m.LeftOut[k.Name] = "the backup token does not have it"
		default:
			m.addKey(hsmstore.BackupKey{KeyRecord: k, Way: blobs[i].Way, KEK: blobs[i].KEK, Blob: blobs[i].Blob})
		}
	}
	return nil
}

// ownsLedger reports whether every ledger gets its own keys of a purpose.
func ownsLedger(p audit.Purpose) bool { return p == audit.PurposeProbe || p == audit.PurposeCheckpoint }

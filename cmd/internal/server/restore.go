package server

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/lostissuer"
	"chancery/cmd/internal/config"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/pintries"
	"chancery/internal/exit"
	"chancery/ops/admintoken"
	"chancery/ops/backup"
)

// ErrHalfRestored means that a restore failed after it had begun its audit log.
var ErrHalfRestored = errors.New("the restore had begun; run the command again with an empty database and journal")

// Restore makes a CA from a backup, on an empty database. tokenHash is the SHA-256 of the new admin token.
//
// A restore trusts the manifest about each key's purpose and public half, and derives the new signing limits from its policies. The new
// audit log does not cover the CAs whose keys were not restored. Clients still check the signatures on their certificates and last
// CRLs.
func Restore(
	ctx context.Context, cfg *config.Config, o Options, m *backup.Manifest, w *quorum.SignedApproval, tokenHash [32]byte,
) (made Created, err error) {
	fresh := absentFiles(cfg)
	if empty, err := ledgerIsEmpty(ctx, cfg); err != nil {
		return made, err
	} else if !empty {
		return made, exit.Errorf(exit.Config,
			"the database %s is not empty; a restore needs an empty one, and an empty journal", cfg.Database)
	}

	n, err := newNode(cfg, o)
	if err != nil {
		return made, err
	}
	n.dev = m.Dev()
	s, err := n.open(ctx, func(s *storage) (*openCA, error) { return s.restore(ctx, m, w, tokenHash) })
	switch {
	case err == nil:
		made.Origin = s.ledger.Origin()
		_, made.Root = s.authority.Registry.MainChain()
		return made, s.close()
	case ctx.Err() != nil:
		err = errors.New("interrupted")
	case errors.Is(err, quorum.ErrNotGranted):
		err = exit.With(exit.Auth, err)
	}

	left := removeUnused(context.WithoutCancel(ctx), cfg, fresh)
	if left == nil && ctx.Err() != nil {
		return made, fmt.Errorf("%w before anything was recorded; run the command again", err)
	}
	return made, errors.Join(err, left)
}

// freshFiles are the files that a restore would create before it records anything.
type freshFiles struct {
	ofWorkers []string
	ofServer  []string // their folder is the last
}

// absentFiles returns the files of a restore that do not exist yet.
func absentFiles(cfg *config.Config) (fresh freshFiles) {
	isPresent := func(path string) bool {
		_, err := os.Lstat(path)
		return !errors.Is(err, fs.ErrNotExist)
	}

	paths := []string{cfg.Ledger.Journal, cfg.Ledger.Journal + audit.DecisionsSuffix, cfg.MarkFile(), cfg.SecretFile()}
	if path, ok := strings.CutPrefix(cfg.Database, "sqlite:"); ok {
		paths = append(paths, path)
	}

	fresh.ofServer = slices.DeleteFunc(append(paths, filepath.Dir(cfg.Ledger.Journal)), isPresent)

	for _, m := range cfg.HSM.Members {
		journal := cfg.WorkerJournal(m.Name)
		fresh.ofWorkers = append(fresh.ofWorkers, journal, journal+protocol.StateLogSuffix, pintries.Path(journal))
	}

	// Any process of a signer creates its accounts, so there an empty file shows nothing.
	hasContent := func(path string) bool {
		info, err := os.Lstat(path)
		return err == nil && info.Size() > 0
	}
	fresh.ofWorkers = slices.DeleteFunc(append(fresh.ofWorkers, cfg.SignerFolder().Authority()), hasContent)
	return fresh
}

// removeUnused removes the files of a restore that recorded nothing. Otherwise it returns [ErrHalfRestored].
func removeUnused(ctx context.Context, cfg *config.Config, fresh freshFiles) error {
	journal, err := audit.OpenJournal(cfg.Ledger.Journal) // its lock shows that no other process uses them
	if err != nil {
		return nil //nolint:nilerr // the restore has reported the same
	}
	defer journal.Close()

	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()

	if empty, err := ledgerIsEmpty(ctx, cfg); err != nil || !empty {
		return ErrHalfRestored
	}

	// A file that stays does not hinder the next attempt.
	for _, path := range fresh.ofWorkers {
		_ = cfg.Signer().AsItsUser(func() error { return os.Remove(path) })
	}
	for _, path := range fresh.ofServer {
		os.Remove(path)
	}

	return nil
}

// restore begins an audit log with what a manifest and the recipient's token hold.
func (s *storage) restore(ctx context.Context, m *backup.Manifest, w *quorum.SignedApproval, tokenHash [32]byte) (*openCA, error) {
	signingLimits, err := s.storeFirstSigningLimits(ctx, m.Stock())
	if err != nil {
		return nil, err
	}

	acts := append(s.hsm.Bootstrap.RestoreActs(m.Hash), signingLimits...)
	g, err := admin.Genesis(s.ledger.Head(), acts)
	if err != nil {
		return nil, err
	}

	// 1. Entry 0 and the keys.
	leaf := audit.Genesis{
		Random:   [32]byte(random(32)),
		Dev:      s.dev,
		Domain:   s.cfg.Domain(),
		Previous: m.LastCheckpoint,
		UserList: m.UserLists.Current().Digest(),
		Acts:     acts,
	}
	err = s.hsm.Bootstrap.Restore(ctx, g, leaf, hsmstore.Restoration{
		Manifest:       m.Hash,
		Ledger:         m.LedgerID,
		Origin:         m.Origin,
		Genesis:        m.Genesis,
		UserLists:      m.UserLists,
		Recipient:      m.RecipientRecord(),
		Keys:           m.WrappedKeys,
		SignedApproval: w,
	})
	if err != nil {
		return nil, err
	}

	// 2. Who may decide and ask.
	token := admintoken.Create(tokenHash, len(m.UserLists.Changes), time.Now())
	if err := s.ledger.Write(ctx, append(token, admin.PutUserList{History: m.UserLists})...); err != nil {
		return nil, fmt.Errorf("storing officers and admin token: %w", err)
	}

	// 3. The issuers, what they revoked, the policies, CRLs and accounts.
	from := adopt.Predecessor{Origin: m.Origin, Manifest: m.Hash, Grant: g.Hash()}
	issuers, _ := m.RestorableIssuers()
	carried, err := adopt.RestoreIssuers(ctx, s.ledger, from, issuers)
	if err != nil {
		return nil, err
	}
	if err := storeKeyless(ctx, s.ledger, m.KeylessAfterRestore()); err != nil {
		return nil, err
	}
	if err := adopt.CarryBlocked(ctx, s.ledger, from, m.BlockedKeys); err != nil {
		return nil, err
	}
	if err := m.RestoreRevocations(ctx, s.ledger, time.Now()); err != nil {
		return nil, err
	}
	if err := m.RestorePolicies(ctx, s.ledger, from); err != nil {
		return nil, err
	}
	opened, err := s.openCA(ctx)
	if err != nil {
		return nil, err
	}
	if err := m.RestoreAccounts(ctx, s.ledger, opened.encryption.Pepper); err != nil {
		return nil, err
	}
	if err := m.RestoreFeatures(ctx, s.ledger, time.Now()); err != nil {
		return nil, err
	}
	if err := opened.crls.FreshCRLs(ctx); err != nil && !errors.Is(err, hsmstore.ErrNoKey) { // a disabled key stays so
		return nil, err
	}

	// 4. Only now can the CA be started.
	if err := s.enforceFirstSigningLimits(ctx, m.UserLists.Current()); err != nil {
		return nil, err
	}
	return opened, s.hsm.Bootstrap.FinishRestore(ctx, carried, ca.PutSetting{Name: genesisSetting, Value: []byte{1}})
}

// keylessSetting holds the CAs that restores could not bring back, as JSON.
const keylessSetting = "keyless-issuers"

func storeKeyless(ctx context.Context, ledger *audit.Ledger, records []lostissuer.Record) error {
	text, err := json.Marshal(records)
	if err == nil {
		err = ledger.Write(ctx, ca.PutSetting{Name: keylessSetting, Value: text})
	}
	if err != nil {
		return fmt.Errorf("storing the CAs that were not restored: %w", err)
	}
	return nil
}

// loadKeyless leaves out a damaged row, which must not keep the CAs that have keys from starting (P13).
func loadKeyless(ctx context.Context, db *tables.Store, log *slog.Logger) (all lostissuer.Issuers, err error) {
	text, err := db.Setting(ctx, keylessSetting)
	if errors.Is(err, audit.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the CAs that were not restored: %w", err)
	}

	var records []lostissuer.Record
	if err = json.Unmarshal(text, &records); err == nil {
		all, err = lostissuer.Load(records)
	}
	if err != nil {
		log.Error("ALARM: the last CRLs of the CAs that were not restored cannot be served", "err", err)
	}

	return all, nil
}

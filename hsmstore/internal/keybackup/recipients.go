package keybackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/pincheck"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/internal/transfer"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
	"chancery/internal/phrase"
)

// ErrNoRecipient means that no backup recipient has that name.
var ErrNoRecipient = errors.New("no such backup recipient")

const (
	stateDesignated = "designated"
	stateRemoved    = "removed"
)

// Recipients lists the backup recipients by name, including recipients that were removed.
func (s *Service) Recipients(ctx context.Context) ([]record.RecipientRecord, error) {
	if s.cfg.Stored == nil {
		return nil, nil
	}
	return s.cfg.Stored.Recipients(ctx)
}

// recipient returns a designated recipient.
func (s *Service) recipient(ctx context.Context, name string) (record.RecipientRecord, error) {
	all, err := s.Recipients(ctx)
	if err != nil {
		return record.RecipientRecord{}, fmt.Errorf("reading backup recipients: %w", err)
	}

	for _, r := range all {
		if r.Name == name && !r.Removed {
			return r, s.checkDesignation(ctx, r)
		}
	}

	return record.RecipientRecord{}, fmt.Errorf("%w: %q; name one in hsm.backups and designate it: chancery hsm backup NAME --designate",
		ErrNoRecipient, audit.Text(name, 64))
}

// checkDesignation requires the audit log entry that designated a recipient. A row alone is not enough, because anyone who can write to the
// database could then have keys wrapped to a token of their own.
func (s *Service) checkDesignation(ctx context.Context, rec record.RecipientRecord) error {
	l, err := s.cfg.Ledger.Leaf(ctx, rec.Leaf)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return fmt.Errorf("reading the designation of backup recipient %s: %w", rec.Name, err)
	}

	text := func(t audit.Tag) string { b, _ := l.Get(t); return string(b) }
	backupEntry := err == nil && l.Op == audit.OpBackup
	designates := backupEntry && text(audit.TagState) == stateDesignated
	thisRecipient := text(audit.TagRecipient) == rec.Name && text(audit.TagSerialNumber) == rec.Serial
	if !designates || !thisRecipient {
		return fmt.Errorf(
			"%w: the database has a backup recipient %s with token %s, whose designation is not entry %d of the audit log: "+
				"someone wrote to the database; chancery audit verify", audit.ErrTampered, rec.Name, rec.Serial, rec.Leaf)
	}

	return nil
}

// openRecipient starts a recipient's ceremony process, with the SO logged in if so is set, and reads which keys it has.
func (s *Service) openRecipient(
	ctx context.Context, rec record.RecipientRecord, auth protocol.Approval, so bool,
) (*transfer.Recipient, error) {
	cfg, err := s.cfg.Token(rec.Name)
	if err != nil {
		return nil, err
	}
	if cfg.TokenSerial != "" && cfg.TokenSerial != rec.Serial {
		return nil, fmt.Errorf("%w: token %s is designated, the configuration names %s", protocol.ErrForeign, rec.Serial, cfg.TokenSerial)
	}

	// Work that needs the SO is an approved request, whose PINs were checked before it ran. A verification runs unattended, and
	// must not use up the token's attempts with a wrong PIN.
	if !so {
		if err := s.cfg.Logins.Admit(ctx, pincheck.Token{HSM: cfg, Serial: rec.Serial}); err != nil {
			return nil, err
		}
	}

	r := &transfer.Recipient{Name: rec.Name, Serial: rec.Serial, Has: map[protocol.KeyID]bool{}}
	if r.Proc, err = process.StartCeremony(ctx, process.Launcher{HSM: cfg, AtDevice: s.cfg.AtDevice}, rec.Serial,
		auth, so); err != nil {
		return nil, err
	}

	blobs, err := s.cfg.Stored.Backups(ctx, rec.Name)
	if err != nil {
		r.Proc.End()
		return nil, fmt.Errorf("reading the backups of %s: %w", rec.Name, err)
	}

	for _, b := range blobs {
		if r.Has[b.Key], err = s.isCurrent(ctx, b); err != nil {
			r.Proc.End()
			return nil, err
		}
	}
	s.profiles.Store(rec.Serial, r.Proc.Token.Profile)

	return r, nil
}

// Designate makes a token a backup recipient: a throwaway key is sent there as a test, and from now on every new key is
// wrapped to it at generation. Existing keys are wrapped by [Service.Backup]. A recipient that was removed earlier keeps its
// old backups. The act is quorum.BackupRecipientAct.
//
// Errors wrap quorum.ErrNotGranted, audit.ErrExists for a token of the cluster, ErrToken,
// ErrPIN, ErrModule.
func (s *Service) Designate(ctx context.Context, grant *admin.Grant, cfg hsmconfig.HSM) (record.RecipientRecord, error) {
	unlock, err := s.cfg.Cluster.Lock(ctx, grant)
	if err != nil {
		return record.RecipientRecord{}, err
	}
	defer unlock()

	token, err := s.cfg.Cluster.Identify(ctx, cfg)
	if err != nil {
		return record.RecipientRecord{}, err
	}
	if err := cmp.Or(s.MayDesignate(ctx, cfg.Name, token.Serial), s.CheckDevice(cfg.Name, token.Profile)); err != nil {
		return record.RecipientRecord{}, err
	}

	act := quorum.BackupRecipientAct(cfg.Name, token.Serial)
	if err := grant.Spend(act); err != nil {
		return record.RecipientRecord{}, fmt.Errorf("backup recipient %s: %w", cfg.Name, err)
	}

	auth := s.cfg.Approvals.ForGrant(ctx, grant)
	rec := record.RecipientRecord{Name: cfg.Name, Serial: token.Serial, Label: token.Label}

	// The token is tested before it is recorded, because a recipient that cannot take keys would block the generation of new keys.
	if err := s.tryRecipient(ctx, cfg, rec, auth.For(act)); err != nil {
		return rec, err
	}

	return s.recordDesignation(ctx, grant, rec)
}

// recordDesignation writes the entry that designates a recipient, and returns the recipient with its index.
func (s *Service) recordDesignation(ctx context.Context, grant *admin.Grant, rec record.RecipientRecord) (record.RecipientRecord, error) {
	a, err := s.cfg.Ledger.Append(ctx, audit.Event(audit.OpBackup, recipientFields(rec, grant, stateDesignated)),
		record.PutRecipient{RecipientRecord: rec})
	if err != nil {
		return rec, fmt.Errorf("recording backup recipient %s: %w", rec.Name, err)
	}
	rec.Leaf = a.Index
	return rec, nil
}

// testSource returns the HSM that sends the throwaway keys.
func (s *Service) testSource() (HSM, bool) {
	for _, m := range s.cfg.Cluster.HSMs() {
		if m.Running && m.Wraps && m.Role != protocol.RoleOffline {
			return m, true
		}
	}
	return HSM{}, false
}

// tryRecipient sends throwaway keys from some HSM to a token that is to become a recipient. Nothing stays there.
func (s *Service) tryRecipient(ctx context.Context, cfg hsmconfig.HSM, rec record.RecipientRecord, auth protocol.Approval) error {
	from, ok := s.testSource()
	if !ok {
		return phrase.Errorf("%w: no HSM that can wrap keys is up", protocol.ErrUnavailable)
	}

	proc, err := process.StartCeremony(ctx, process.Launcher{HSM: cfg, AtDevice: s.cfg.AtDevice}, rec.Serial, auth, true)
	if err != nil {
		return fmt.Errorf("backup recipient %s: %w", rec.Name, err)
	}
	defer proc.End()

	src, err := from.openSource(ctx, auth)
	if err != nil {
		return err
	}
	defer src.End()

	r := &transfer.Recipient{Name: rec.Name, Serial: rec.Serial, Proc: proc}
	return r.Test(ctx, src, s.cfg.Log)
}

func recipientFields(rec record.RecipientRecord, grant *admin.Grant, state string) (f audit.Fields) {
	f.Text(audit.TagRecipient, rec.Name)
	f.Text(audit.TagSerialNumber, rec.Serial)
	f.Hash(audit.TagGrant, grant.Hash())
	f.Text(audit.TagState, state)
	return f
}

// MayDesignate refuses a token that is in the cluster or is another recipient, and a name that another token has. The error wraps
// audit.ErrExists.
func (s *Service) MayDesignate(ctx context.Context, name, serial string) error {
	for _, m := range s.cfg.Cluster.HSMs() {
		if m.Serial == serial {
			return fmt.Errorf("%w: token %s is HSM %s in the cluster; a backup belongs on a token elsewhere",
				audit.ErrExists, serial, m.Name)
		}
	}

	all, err := s.Recipients(ctx)
	if err != nil {
		return fmt.Errorf("reading backup recipients: %w", err)
	}

	for _, r := range all {
		if r.Serial == serial && r.Name != name {
			return fmt.Errorf("%w: token %s is backup recipient %s", audit.ErrExists, serial, r.Name)
		}
		if r.Serial != serial && r.Name == name {
			return fmt.Errorf("%w: backup recipient %s is token %s, which has its backups; give token %s another name",
				audit.ErrExists, r.Name, r.Serial, serial)
		}
	}

	return nil
}

// NotRecipient refuses a token that receives backups: a backup belongs outside the
// cluster. The error wraps audit.ErrExists.
func (s *Service) NotRecipient(ctx context.Context, serial string) error {
	all, err := s.Recipients(ctx)
	if err != nil {
		return fmt.Errorf("reading backup recipients: %w", err)
	}

	for _, r := range all {
		if r.Serial == serial && !r.Removed {
			return fmt.Errorf(
				"%w: token %s is backup recipient %s, which belongs outside the cluster; use another token, or end its designation first "+
					"(chancery hsm backup %s --remove)", audit.ErrExists, serial, r.Name, r.Name)
		}
	}

	return nil
}

// RemoveRecipient ends a designation. Nothing on its token changes: it can still restore
// what it has. The act is quorum.RemoveRecipientAct.
func (s *Service) RemoveRecipient(ctx context.Context, grant *admin.Grant, name string) error {
	unlock, err := s.cfg.Cluster.Lock(ctx, grant)
	if err != nil {
		return err
	}
	defer unlock()

	rec, err := s.recipient(ctx, name)
	if err != nil {
		return err
	}
	if err := grant.Spend(quorum.RemoveRecipientAct(name, rec.Serial)); err != nil {
		return fmt.Errorf("backup recipient %s: %w", name, err)
	}
	if _, err := s.cfg.Ledger.Append(ctx, audit.Event(audit.OpBackup, recipientFields(rec, grant, stateRemoved)),
		record.RecipientRemoved{Name: name}); err != nil {
		return fmt.Errorf("removing backup recipient %s: %w", name, err)
	}

	s.profiles.Delete(rec.Serial)
	return nil
}

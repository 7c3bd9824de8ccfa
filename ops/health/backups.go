package health

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/ops/backup"
)

// backupEntries follows the audit log for the newest manifest and the newest wrapped key of each recipient. It has read the events from low
// up to top, and reads none of them again.
type backupEntries struct {
	low, top          uint64
	manifest, wrapped map[string]Entry
	dataObject        Entry // the last entry that needs a manifest
	revoked           Entry // the last revocation of a certificate

	needsManifest func(audit.Leaf) bool
}

// searchTime bounds a search of the audit log in one reading; the next reading continues it.
const searchTime = 500 * time.Millisecond

// follow reads the events below size that are new, and older ones until each recipient's last manifest is known.
func (b *backupEntries) follow(ctx context.Context, entries audit.FindStorage, size uint64, recipients []Recipient) (err error) {
	if b.manifest == nil || len(recipients) == 0 {
		*b = backupEntries{low: size, top: size, manifest: map[string]Entry{}, wrapped: map[string]Entry{}, needsManifest: b.needsManifest}
	}

	for below := size; below > b.top; {
		if below, err = b.readPage(ctx, entries, below); err != nil {
			return err
		}
	}

	b.top = size
	for begun := time.Now(); slices.ContainsFunc(recipients, b.searching) && time.Since(begun) < searchTime; {
		low, err := b.readPage(ctx, entries, b.low)
		if err != nil {
			return err
		}
		b.low = low
	}

	return nil
}

func (b *backupEntries) searching(r Recipient) bool {
	return b.low > max(r.Leaf, b.manifest[r.Name].Index)
}

// readPage reads some events below an index, and returns the index of the oldest.
func (b *backupEntries) readPage(ctx context.Context, entries audit.FindStorage, below uint64) (uint64, error) {
	page, err := entries.Events(ctx, below, 128)
	if err != nil {
		return 0, fmt.Errorf("looking for manifests: %w", err)
	}

	oldest := uint64(0)
	for _, e := range page {
		oldest = e.Index
		l, err := audit.DecodeLeaf(e.Bytes)
		if err != nil { // the sweeper reports entries that do not decode
			continue
		}

		if e.Index > b.dataObject.Index && b.needsManifest(l) {
			b.dataObject = Entry{e.Index, l.Time}
		}
		if e.Index > b.revoked.Index && l.Op == audit.OpRevoke {
			b.revoked = Entry{e.Index, l.Time}
		}
		if l.Op != audit.OpBackup {
			continue
		}

		name, _ := l.Get(audit.TagRecipient)
		newest := b.manifest
		if _, ok := l.Get(audit.TagManifest); !ok {
			if _, ok := l.Get(audit.TagKey); !ok {
				continue
			}
			newest = b.wrapped
		}

		if e.Index > newest[string(name)].Index {
			newest[string(name)] = Entry{e.Index, l.Time}
		}
	}

	return oldest, nil
}

func (p *Parts) readRecipients(ctx context.Context, s *Stored) error {
	// This is read first, so that a backup which ends meanwhile is not evaluated by what it had half done.
	s.FirstBackup = p.FirstBackup != nil && p.FirstBackup.Load()

	size := p.Ledger.Head().Size
	all, err := p.HSM.Backups.RecipientStatuses(ctx)
	if err != nil {
		return err
	}

	known, err := backup.ReadEvidence(ctx, p.Settings)
	if err != nil {
		return err
	}

	for _, r := range all {
		if !r.Removed {
			s.Recipients = append(s.Recipients, Recipient{
				RecipientStatus: r, Daily: p.BackupDir != "", SameDisk: p.OnOwnDisk(ctx, r.Name),
				Failure: known.Failures[r.Name], Downloaded: known.Downloads[r.Name],
			})
		}
	}

	s.ManifestsElsewhere = p.ManifestsElsewhere()
	s.VendorBackups = map[string]bool{}
	s.AwaitOfflineHSM = map[string]bool{}
	for _, k := range p.HSM.Keys() {
		if known.VendorBackups[k.ID] {
			s.VendorBackups[k.Name] = true
		}
		if k.Lost() && k.Purpose == audit.PurposeIssuer {
			locked, _ := p.HSM.Backups.FindLocked(ctx, k.KeyRecord) // without its token, the key is as lost as any other
			s.AwaitOfflineHSM[k.Name] = locked != nil
		}
	}

	p.backups.needsManifest = p.Features.needsManifest
	if err := p.backups.follow(ctx, p.Entries, size, s.Recipients); err != nil {
		return err
	}

	for i := range s.Recipients {
		r := &s.Recipients[i]
		r.Searching = p.backups.searching(*r)
		r.Wrapped = p.backups.wrapped[r.Name]
		r.DataObject = p.backups.dataObject
		r.Revoked = p.backups.revoked
		if m := p.backups.manifest[r.Name]; m.Index > r.Leaf { // an older one was for another token of that name
			r.Manifest = m
		}
		if r.Daily {
			r.NewestFile = backup.NewestMade(p.BackupDir, r.Name, time.Now())
		}
	}

	s.LeftOut = p.HSM.Backups.LeftOut()
	return nil
}

// backedUp returns [healthcheck.Setup.BackedUp].
func (p *Parts) backedUp(s *Stored) func(key string) bool {
	f := &Facts{Now: time.Now(), Stored: *s, Copies: p.Copies.States(), Sets: p.Sets.States(), WantsSets: p.WantsSets, Dev: p.Dev}
	return func(key string) bool { return f.BackupOf(key) == KeyRestorable }
}

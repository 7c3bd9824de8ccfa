package backup

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"chancery/audit"
	"chancery/ca"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	"chancery/internal/phrase"
)

// What is known about the backups of keys outlasts a restart, and is the same on all nodes, because it is stored in the database's table of
// settings. Rows of that table never change, so each name ends in a number or an ID: KIND/RECIPIENT/NUMBER, or KIND/KEY.
const (
	evidencePrefix = "key-backup/"

	kindVerification = "verification" // the value is why it failed; stored only if that differs from the previous row
	kindDownload     = "download"     // the number is the size of the audit log when the manifest was begun
	kindVendor       = "vendor"       // the ID of a key whose vendor's backup was confirmed
	kindDisk         = "disk"         // the value is where a software token was seen; stored only if that differs from the previous row

	ownDisk   = "own"
	elsewhere = "elsewhere"

	passed = "passed" // the value of a verification that did not fail
)

// Settings reads the database's settings whose names begin with a prefix, by the rest of their names.
type Settings interface {
	Settings(ctx context.Context, prefix string) (map[string][]byte, error)
}

// Evidence is what verifications, downloads and operators have shown about the backups of keys.
type Evidence struct {
	Failures      map[string]string // by recipient: why its last verification failed
	Downloads     map[string]uint64 // by recipient: a user has fetched a manifest with the keys that were wrapped before this entry
	VendorBackups map[hsmstore.KeyID]bool
	OnOwnDisk     map[string]bool // by recipient: it was last seen on the CA's own disk

	// By recipient: the number of its last row of that kind.
	verifications, sightings map[string]uint64
}

// ReadEvidence reads the evidence from the database.
func ReadEvidence(ctx context.Context, db Settings) (Evidence, error) {
	rows, err := db.Settings(ctx, evidencePrefix)
	if err != nil {
		return Evidence{}, fmt.Errorf("reading the state of the key backups: %w", err)
	}

	e := Evidence{
		Failures: map[string]string{}, Downloads: map[string]uint64{}, VendorBackups: map[hsmstore.KeyID]bool{},
		OnOwnDisk: map[string]bool{}, verifications: map[string]uint64{}, sightings: map[string]uint64{},
	}
	for _, name := range slices.Sorted(maps.Keys(rows)) { // later numbers replace earlier ones
		kind, rest, _ := strings.Cut(name, "/")
		subject, digits, _ := strings.Cut(rest, "/")
		number, _ := strconv.ParseUint(digits, 10, 64) // a key has none

		switch kind {
		case kindVerification:
			e.verifications[subject] = number
			e.Failures[subject] = string(rows[name])
		case kindDisk:
			e.sightings[subject] = number
			e.OnOwnDisk[subject] = string(rows[name]) == ownDisk
		case kindDownload:
			e.Downloads[subject] = number
		case kindVendor:
			var key hsmstore.KeyID
			id, _ := hex.DecodeString(subject) // a damaged ID names no key
			copy(key[:], id)
			e.VendorBackups[key] = true
		}
	}

	maps.DeleteFunc(e.Failures, func(_, why string) bool { return why == passed })
	return e, nil
}

func numberedRow(kind, recipient string, number uint64, value string) ca.PutSetting {
	return ca.PutSetting{Name: fmt.Sprintf("%s%s/%s/%020d", evidencePrefix, kind, recipient, number), Value: []byte(value)}
}

// verificationRows returns the rows that store the result of a verification: none if it is the same as the last result.
func (e Evidence) verificationRows(recipient, failure string) []audit.RowChange {
	if e.Failures[recipient] == failure {
		return nil
	}
	if failure == "" {
		failure = passed
	}
	return []audit.RowChange{numberedRow(kindVerification, recipient, e.verifications[recipient]+1, failure)}
}

// SightingRows returns the rows that store where a backup HSM was seen: none if that is known already.
func (e Evidence) SightingRows(recipient string, onOwnDisk bool) []audit.RowChange {
	if e.OnOwnDisk[recipient] == onOwnDisk {
		return nil
	}

	where := elsewhere
	if onOwnDisk {
		where = ownDisk
	}
	return []audit.RowChange{numberedRow(kindDisk, recipient, e.sightings[recipient]+1, where)}
}

// Verify has a recipient unwrap each of its keys and sign a challenge with it. A failure is remembered until a verification passes.
func (s *Service) Verify(ctx context.Context, name string) ([]hsmstore.BackupCheck, error) {
	checks, err := s.HSM.Backups.VerifyBackup(ctx, name)
	failure, conclusive := resultOf(checks, err)
	if !conclusive || ctx.Err() != nil {
		return checks, err
	}

	if storeErr := s.storeVerification(context.WithoutCancel(ctx), name, failure); storeErr != nil {
		return checks, errors.Join(err, fmt.Errorf("storing the result of the verification: %w", storeErr))
	}
	return checks, err
}

// resultOf returns why a verification failed, or "". It is not conclusive if it says nothing about the token: the token is in its safe, or
// the verification could not begin or be recorded.
func resultOf(checks []hsmstore.BackupCheck, err error) (failure string, conclusive bool) {
	for _, other := range []error{
		hsmstore.ErrTokenUnavailable, hsmstore.ErrNoRecipient, hsmstore.ErrBusy, protocol.ErrRetired, audit.ErrUnavailable,
	} {
		if errors.Is(err, other) {
			return "", false
		}
	}

	if err != nil {
		return audit.Text(err.Error(), 1000), true
	}
	if bad := FailedChecks(checks); len(bad) > 0 {
		return audit.Text(bad[0], 1000), true
	}
	return "", true
}

func (s *Service) storeVerification(ctx context.Context, name, failure string) error {
	known, err := ReadEvidence(ctx, s.Settings)
	if err != nil {
		return err
	}

	rows := known.verificationRows(name, failure)
	if rows == nil {
		return nil
	}
	return s.Ledger.Write(ctx, rows...)
}

// ConfirmVendorBackup records an operator's statement that the HSM vendor's backup has a key which no backup HSM can hold. The reason names
// the operator. Errors wrap hsmstore.ErrNoKey, hsmstore.ErrStanding.
func (s *Service) ConfirmVendorBackup(ctx context.Context, name, reason string) error {
	k, err := s.HSM.KeyInAnyState(name)
	if err != nil {
		return err
	}

	all := s.HSM.Keys()
	at := slices.IndexFunc(all, func(info hsmstore.KeyInfo) bool { return info.Name == name })
	if at < 0 || !NeedsBackup(all[at].KeyRecord) || s.HSM.Backups.LeftOut()[name] == "" {
		return phrase.Errorf("%w: key %s needs no backup by the vendor; chancery status lists the keys that do", hsmstore.ErrStanding, name)
	}

	// The entry has no TagKey, which would say that the key was wrapped. It comes first, so that no confirmation counts without its entry.
	var f audit.Fields
	f.Text(audit.TagKeyName, k.Name())
	f.Text(audit.TagReason, audit.Text("the vendor's backup was confirmed by "+reason, 500))
	if _, err := s.Ledger.Append(ctx, audit.Event(audit.OpBackup, f)); err != nil {
		return fmt.Errorf("recording the confirmation: %w", err)
	}

	err = s.Ledger.Write(ctx, ca.PutSetting{Name: fmt.Sprintf("%s%s/%x", evidencePrefix, kindVendor, all[at].ID[:]), Value: []byte{1}})
	if err != nil && !errors.Is(err, audit.ErrExists) {
		return fmt.Errorf("storing the confirmation: %w", err)
	}
	return nil
}

// NeedsBackup reports whether a restore should bring a key back.
func NeedsBackup(k hsmstore.KeyRecord) bool {
	own := k.Purpose == audit.PurposeProbe || k.Purpose == audit.PurposeCheckpoint
	return !own && len(k.Members) > 0 && k.State != hsmstore.KeyDestroyed && k.State != hsmstore.KeyUnproved
}

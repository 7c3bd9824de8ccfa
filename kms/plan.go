package kms

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/kms/blob"
)

// changed returns a key as it is, and as it would be under a change of its policy. If it does not exist, both have no versions.
func (s *Service) changed(ctx context.Context, change policy.Change) (now, then *Key, err error) {
	c, err := s.catalogue(ctx)
	if err != nil {
		return nil, nil, err
	}
	now = c.keys[blob.IDOf(change.Name)]
	if now == nil {
		now = &Key{Name: change.Name}
	}

	next := *now
	next.Policy = Policy{}

	if change.Document != nil {
		if next.Policy, err = ReadPolicy(change.Document); err != nil {
			return nil, nil, err
		}
	}

	return now, &next, nil
}

// CheckChange refuses an encryption policy that cannot do what its author means: a policy that retires the version that encrypts, or has
// names that cannot work. Policies that are in force are never evaluated by this.
func (s *Service) CheckChange(ctx context.Context, change policy.Change) error {
	if change.Kind != PolicyKind {
		return nil
	}

	now, then, err := s.changed(ctx, change)
	if err != nil {
		return err
	}
	if err := s.Tenants.checkNames(ctx, now, then); err != nil {
		return err
	}
	if then.Policy.OldestVersion <= 1 {
		return nil
	}

	current, err := s.Current(ctx, then)
	if err != nil && !refusal.Is(err, refusal.WrongState) { // without a backup the current version is 0
		return err
	}
	if then.Policy.OldestVersion > current.Number {
		return phrase.Errorf("oldest_version %d would stop key %s, because that version does not encrypt yet; "+
			"rotate and back up the key first, or stop it with chancery key disable", then.Policy.OldestVersion, then.Name)
	}

	return nil
}

// Warnings says in words whom a change of an encryption policy or key store affects, as far as the principal may read the keys.
func (s *Service) Warnings(ctx context.Context, p admin.Principal, change policy.Change) ([]phrase.Phrase, error) {
	if change.Kind == StoreKind && change.Document != nil {
		return s.storeWarnings(ctx, p, change)
	}
	if change.Kind != PolicyKind || !p.May(rbac.ReadKeys, rbac.Resource{Key: change.Name}) {
		return nil, nil
	}

	now, then, err := s.changed(ctx, change)
	if err != nil {
		return nil, err
	}
	if len(now.versions) == 0 && change.Document != nil {
		return []phrase.Phrase{noSuchKey(change.Name)}, nil
	}

	var warnings []phrase.Phrase
	if then.Enabled() && !now.Enabled() {
		warnings = append(warnings, phrase.Of("key %s is disabled now, and would work again", now.Name))
	}

	stopped, err := s.lostBackup(ctx, now, then)
	if err != nil {
		return nil, err
	}

	refused, err := s.refusedUsers(ctx, now, then)
	if err != nil {
		return nil, err
	}

	retired, err := s.retiredVersions(ctx, p, now, then)
	if err != nil {
		return nil, err
	}

	tenants, err := s.Tenants.affected(ctx, now, then)
	if err != nil {
		return nil, err
	}

	return slices.Concat(warnings, stopped, revivedVersions(now, then), refused, retired, tenants), nil
}

// lostBackup warns of a key that encrypts only because of a vendor_backup that the change drops.
func (s *Service) lostBackup(ctx context.Context, now, then *Key) ([]phrase.Phrase, error) {
	if now.Purpose != audit.PurposeEncryption || !now.Policy.VendorBackup || then.Policy.VendorBackup {
		return nil, nil
	}
	_, err := s.Current(ctx, then)
	if !refusal.Is(err, refusal.WrongState) {
		return nil, err
	}
	return []phrase.Phrase{phrase.Of(
		"key %s would stop encrypting: no backup manifest has it, and the new policy lacks vendor_backup: true",
		now.Name)}, nil
}

// revivedVersions names the versions that a lower oldest_version would bring back.
func revivedVersions(now, then *Key) (warnings []phrase.Phrase) {
	for _, v := range now.Versions() {
		if now.retired(v) && !then.retired(v) {
			warnings = append(warnings, phrase.Of("version %d of key %s is retired now, and would decrypt again", v.Number, now.Name))
		}
	}
	return warnings
}

func noSuchKey(name string) phrase.Phrase {
	return phrase.Of("there is no key %s yet; check the name", name)
}

func (s *Service) storeWarnings(ctx context.Context, p admin.Principal, change policy.Change) (warnings []phrase.Phrase, err error) {
	store, err := ReadStore(change.Name, change.Document)
	if err != nil {
		return nil, err
	}

	c, err := s.catalogue(ctx)
	if err != nil {
		return nil, err
	}

	for _, name := range store.Keys {
		if c.keys[blob.IDOf(name)] == nil && p.May(rbac.ReadKeys, rbac.Resource{Key: name}) {
			warnings = append(warnings, noSuchKey(name))
		}
	}

	return warnings, nil
}

// Lists reports whether the policy lets a requester do what the audit log records as an action.
func (p Policy) Lists(requester, action string, dev bool) bool {
	seals := p.Sealers.matchRequester(requester)
	opens := p.Openers.matchRequester(requester)
	if p.Openers == nil && strings.HasPrefix(requester, "machine:") {
		opens = dev
	}

	switch action {
	case ActionOpen, ActionDecrypt:
		return opens
	case ActionKeyExport, ActionContentKey, ActionAESEncrypt, ActionAESDecrypt:
		return seals && opens
	}

	return seals
}

// refusedUsers names the requesters that have used a key and would be refused, and the contexts that would be demanded of all.
func (s *Service) refusedUsers(ctx context.Context, now, then *Key) (warnings []phrase.Phrase, err error) {
	used := false
	refused := map[string]Usage{}
	for _, v := range now.Versions() {
		usage, err := s.cfg.Storage.Usage(ctx, v.SPKIHash(), 200)
		if err != nil {
			return nil, err
		}

		for _, u := range usage {
			used = true
			if now.Policy.Lists(u.Requester, u.Action, now.dev) && !then.Policy.Lists(u.Requester, u.Action, then.dev) {
				refused[u.Requester] = refused[u.Requester].plus(u)
			}
		}
	}

	for _, requester := range slices.Sorted(maps.Keys(refused)) {
		u := refused[requester]
		warnings = append(warnings, phrase.Of("%s would be refused; it has used key %s in that way %d times, last at %s",
			requester, now.Name, u.Count, u.Last.UTC().Format(time.RFC3339)))
	}

	for _, name := range slices.Sorted(maps.Keys(then.Policy.Context)) {
		before, demanded := now.Policy.Context[name]
		if used && (!demanded || !then.Policy.Context[name].covers(before)) {
			warnings = append(warnings, phrase.Of(
				"key %s is in use, and what was encrypted without an allowed value for the context %q "+
					"would no longer decrypt", now.Name, name))
		}
	}

	return warnings, nil
}

func (u Usage) plus(other Usage) Usage {
	u.Count += other.Count
	if other.Last.After(u.Last) {
		u.Last = other.Last
	}
	return u
}

// covers reports whether the patterns are known to allow all that others do.
func (ps Patterns) covers(others Patterns) bool {
	return len(ps) == 0 || len(others) > 0 && !slices.ContainsFunc(others, func(p string) bool { return !ps.Match(p) })
}

// retiredVersions says what still depends on the versions that would be retired. It reads one page of each.
func (s *Service) retiredVersions(ctx context.Context, p admin.Principal, now, then *Key) (warnings []phrase.Phrase, err error) {
	for _, v := range now.Versions() {
		if now.retired(v) || !then.retired(v) || now.Purpose != audit.PurposeEncryption {
			continue
		}

		page, err := s.Pending(ctx, p, now.Name, v.Number, 0)
		if err != nil {
			return nil, err
		}

		switch {
		case page.Before > 0 || !page.UnknownBefore.IsZero():
			warnings = append(warnings, phrase.Of(
				"version %d of key %s would no longer decrypt; ciphertexts that were not re-encrypted: %d, and perhaps more",
				v.Number, now.Name, len(page.Events)))
		case len(page.Events) > 0:
			warnings = append(warnings, phrase.Of(
				"version %d of key %s would no longer decrypt; ciphertexts that were not re-encrypted: %d",
				v.Number, now.Name, len(page.Events)))
		}
	}

	return warnings, nil
}

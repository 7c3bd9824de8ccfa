package health

import (
	"slices"

	"chancery/ops/backup"
	"chancery/ops/backup/sets"
)

// This file alone decides whether a key, or the whole CA, could be restored after the loss of the machine. It says yes only from evidence.

// KeyBackup is the state of a key's backup. Later values are closer to a restore.
type KeyBackup int

// The states.
const (
	KeyNotWrapped    KeyBackup = iota // no backup HSM has the key
	KeyUnwrappable                    // no backup HSM can hold it, and nobody has confirmed the vendor's backup
	KeyFailsTest                      // the last verification of its backup HSM failed
	KeyOnSameDisk                     // its backup HSM is a software token on the CA's own disk
	KeyInNoManifest                   // no manifest has it
	KeyManifestLocal                  // no manifest with it has left the machine
	KeyWithVendor                     // no backup HSM can hold it, and the vendor's backup was confirmed
	KeyRestorable
)

// BackupOf returns the state of a key's best backup.
func (f *Facts) BackupOf(key string) (best KeyBackup) {
	for i := range f.Recipients {
		best = max(best, f.backupOn(&f.Recipients[i], key))
	}

	switch {
	case best == KeyRestorable || f.LeftOut[key] == "":
		return best
	case f.VendorBackups[key]:
		return KeyWithVendor
	}
	return KeyUnwrappable
}

// backupOn returns the state of a key's backup on one backup HSM.
func (f *Facts) backupOn(r *Recipient, key string) KeyBackup {
	wrapped, has := r.Has[key]
	switch {
	case !has:
		return KeyNotWrapped
	case r.Failure != "":
		return KeyFailsTest
	case r.SameDisk:
		return KeyOnSameDisk
	case r.Manifest.Index <= wrapped:
		return KeyInNoManifest
	}

	// A backup of the database has the wrapped keys too. A server that writes no manifests itself has handed each one to a user.
	downloaded := !r.Daily || r.Downloaded > wrapped
	copied := slices.ContainsFunc(f.Copies, func(c backup.CopyState) bool { return c.Recipient == r.Name && c.Keys[key] })
	if downloaded || copied || f.ManifestsElsewhere || f.Dev || f.databaseRestorable() {
		return KeyRestorable
	}
	return KeyManifestLocal
}

// BackupsOn returns the state of the worst backup on a backup HSM, among the keys that it should have.
func (f *Facts) BackupsOn(r *Recipient) KeyBackup {
	worst := KeyRestorable
	for i := range f.Keys {
		if k := &f.Keys[i]; backup.NeedsBackup(k.KeyRecord) && f.LeftOut[k.Name] == "" {
			worst = min(worst, f.backupOn(r, k.Name))
		}
	}
	return worst
}

// KeysIn names the keys that need a backup, and whose backup is in one of the states.
func (f *Facts) KeysIn(states ...KeyBackup) (names []string) {
	for i := range f.Keys {
		if k := &f.Keys[i]; backup.NeedsBackup(k.KeyRecord) && slices.Contains(states, f.BackupOf(k.Name)) {
			names = append(names, k.Name)
		}
	}
	return names
}

// databaseRestorable takes backup.external as the operator's word.
func (f *Facts) databaseRestorable() bool {
	external := !f.WantsSets && !f.Dev
	return external || slices.ContainsFunc(f.Sets, func(s sets.State) bool { return s.Restorable(f.Now) == nil })
}

// waitsInBackup reports whether a CA that is still needed has its key only in a backup from before a restore. No new manifest has that key.
func (f *Facts) waitsInBackup(i Issuer) bool {
	return f.AwaitOfflineHSM[i.Key] && !i.Closed && i.Successor == ""
}

// Readiness says what could be restored today.
type Readiness struct {
	Keys, Database bool
	From           *Recipient // has all keys that a backup HSM can hold; nil: none has, or there are no such keys
}

// Ready reports whether the whole CA could be restored.
func (r Readiness) Ready() bool { return r.Keys && r.Database }

// Readiness answers the question "Ready to restore?". A restore uses a single backup HSM, so that HSM must have every key.
func (f *Facts) Readiness() (r Readiness) {
	if f.LeftOut == nil { // the database has not been read yet
		return r
	}

	needsHSM := false
	for i := range f.Keys {
		k := &f.Keys[i]
		needsHSM = needsHSM || backup.NeedsBackup(k.KeyRecord) && f.LeftOut[k.Name] == ""
	}
	for i := range f.Recipients {
		if needsHSM && r.From == nil && f.BackupsOn(&f.Recipients[i]) == KeyRestorable {
			r.From = &f.Recipients[i]
		}
	}

	r.Keys = (r.From != nil || !needsHSM) && len(f.KeysIn(KeyUnwrappable)) == 0 && !slices.ContainsFunc(f.Issuers, f.waitsInBackup)
	r.Database = f.databaseRestorable()
	return r
}

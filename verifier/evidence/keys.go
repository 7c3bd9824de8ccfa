package evidence

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

// keys follows each key through its lifetime, up to the end of the period.
type keys struct {
	list *table

	span   span
	byHash map[leaf.Hash]*key
	all    []*key // in the order in which the log first names them

	hsms       *hsms
	inSoftware uint64 // the keys of the period that have ever been in a software HSM
}

type key struct {
	hash      leaf.Hash
	name      string
	purpose   string
	algorithm string

	origin          string
	cameFromOutside bool
	created         time.Time
	state           string
	destroyedBy     uint64 // the entry; 0: it was not
	exportedBy      uint64 // the first such entry

	hsms    map[string]bool
	backups map[string]time.Time // by the name of the backup HSM
	copies  []keyCopy            // all that it has ever had

	uses outcomes
}

// keyCopy is an entry that has put a key into an HSM.
type keyCopy struct {
	hsm   string
	entry uint64
}

func newKeys(open opener, period span, version int, devices *hsms) *keys {
	columns := []string{"Key", "Purpose", "Algorithm", "State", "Origin", "In the HSMs since (UTC)", "Age in days", "HSMs", "Backups",
		"SHA-256 of the public key"}
	if version > 1 {
		columns = append(columns, "Ever in a software HSM (stated by the server)")
	}

	return &keys{
		list:   open("keys", columns...),
		hsms:   devices,
		span:   period,
		byHash: map[leaf.Hash]*key{},
	}
}

// of returns the key that an entry names. A key that no entry has created is still listed, under its hash.
func (ks *keys) of(l *leaf.Leaf) *key {
	hash, _ := l.Hash(leaf.TagKey)
	k := ks.byHash[hash]
	if k == nil {
		k = &key{hash: hash, name: unnamed(hash), state: "usable", hsms: map[string]bool{}, backups: map[string]time.Time{}}
		k.uses.byKind = map[string]uint64{}
		ks.byHash[hash] = k
		ks.all = append(ks.all, k)
	}

	if purpose, ok := l.Uint(leaf.TagPurpose); ok {
		k.purpose = check.PurposeName(purpose)
	}
	return k
}

func unnamed(hash leaf.Hash) string { return "key " + hex.EncodeToString(hash[:8]) }

// nameOf returns the name of the key with a hash.
func (ks *keys) nameOf(hash leaf.Hash) string {
	if k := ks.byHash[hash]; k != nil {
		return k.name
	}
	return unnamed(hash)
}

// origins says how each operation brings a key into the HSMs.
var origins = map[leaf.Op]string{
	leaf.OpKeyGenerate: "generated in an HSM",
	leaf.OpKeyAdopt:    "adopted in its HSM",
	leaf.OpKeyImport:   "imported",
	leaf.OpRestore:     "restored from a backup",
}

func (ks *keys) event(e check.Entry) {
	l := e.Leaf
	if l.Get(leaf.TagKey) == nil {
		ks.tokenEvent(l)
		return
	}

	switch l.Op {
	case leaf.OpKeyGenerate, leaf.OpKeyAdopt, leaf.OpKeyImport, leaf.OpRestore:
		ks.of(l).arrive(l)
		ks.of(l).addCopy(e)
	case leaf.OpKeyReplicate:
		ks.of(l).addCopy(e)
	case leaf.OpBackup:
		ks.of(l).backups[l.Text(leaf.TagRecipient)] = timeOf(l)
	case leaf.OpKeyExport:
		k := ks.of(l)
		k.exportedBy = cmp.Or(k.exportedBy, e.Index)
	case leaf.OpKeyState:
		ks.of(l).become(l.Text(leaf.TagState), e.Index)
	case leaf.OpKeyDestroy:
		ks.of(l).become("destroyed", e.Index)
	}
}

// tokenEvent takes an HSM or a backup HSM that was removed off all keys.
func (ks *keys) tokenEvent(l *leaf.Leaf) {
	if l.Text(leaf.TagState) != "removed" {
		return
	}

	for _, k := range ks.all {
		switch l.Op {
		case leaf.OpHSMState:
			delete(k.hsms, l.Text(leaf.TagMember))
		case leaf.OpBackup:
			delete(k.backups, l.Text(leaf.TagRecipient))
		}
	}
}

func (k *key) arrive(l *leaf.Leaf) {
	k.name = cmp.Or(l.Text(leaf.TagKeyName), k.name)
	k.algorithm = algorithmOf(l.Get(leaf.TagSPKI))
	k.origin = origins[l.Op]
	k.cameFromOutside = k.cameFromOutside || l.Op != leaf.OpKeyGenerate
	k.created = timeOf(l)
	k.state = cmp.Or(l.Text(leaf.TagState), "usable")
	k.destroyedBy = 0
}

func (k *key) addCopy(e check.Entry) {
	name := e.Leaf.Text(leaf.TagMember)
	if name == "" { // a restore has left an offline key in its backup
		return
	}
	k.hsms[name] = true
	k.copies = append(k.copies, keyCopy{name, e.Index})
}

func (k *key) become(state string, entry uint64) {
	k.state = state
	if state == "destroyed" {
		k.destroyedBy = entry
		clear(k.hsms)
		clear(k.backups)
	}
}

// onlyCounted reports whether the key is exempt from promise P1: it signs checkpoints, or the tests of an HSM.
func (k *key) onlyCounted() bool { return k.purpose == "checkpoint" || k.purpose == "probe" }

// inPeriod returns the keys that existed at some time of the period. Keys that only serve the log and the HSMs come last.
func (ks *keys) inPeriod() []*key {
	var working, serving []*key
	for _, k := range ks.all {
		goneBefore := k.destroyedBy > 0 && k.destroyedBy < ks.span.first
		switch {
		case goneBefore && k.uses.all == 0 && k.exportedBy == 0:
		case k.onlyCounted():
			serving = append(serving, k)
		default:
			working = append(working, k)
		}
	}
	return append(working, serving...)
}

func (ks *keys) finish(end time.Time) {
	for _, k := range ks.inPeriod() {
		var age string
		if !k.created.IsZero() && !k.created.After(end) {
			age = number(uint64(end.Sub(k.created) / (24 * time.Hour)))
		}

		var backups []string
		for _, token := range slices.Sorted(maps.Keys(k.backups)) {
			backups = append(backups, token+" on "+dayText(k.backups[token]))
		}

		software, inSoftware := ks.softwareCopies(k)
		if inSoftware {
			ks.inSoftware++
		}

		hsms := list(slices.Sorted(maps.Keys(k.hsms)))
		ks.list.add(k.name, k.purpose, k.algorithm, k.state, k.origin, timeText(k.created), age, cmp.Or(hsms, "none"),
			cmp.Or(list(backups), "none"), k.hash.String(), software)
	}
}

// softwareCopies says whether a key has ever been in a software HSM. Removing that HSM does not undo the exposure.
func (ks *keys) softwareCopies(k *key) (text string, inSoftware bool) {
	var software []string
	allKnown := len(k.copies) > 0
	for _, c := range k.copies {
		device := ks.hsms.deviceAt(c.hsm, c.entry)
		allKnown = allKnown && device.Model != ""
		if device.Software {
			software = append(software, c.hsm+" ("+device.Model+")")
		}
	}

	switch {
	case len(software) > 0:
		return "YES: " + list(slices.Compact(software)), true
	case allKnown:
		return "no", false
	}
	return "unknown", false
}

// algorithms are the kinds of keys that have no parameters to read, by the DER of their OID. A secret key has a check value in place
// of a public key.
var algorithms = []struct{ oid, name string }{
	{"\x06\x03\x2b\x65\x70", "Ed25519"},                           // RFC 8410 §3
	{"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x03\x11", "ML-DSA-44"}, // RFC 9881 §2
	{"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x03\x12", "ML-DSA-65"},
	{"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x03\x13", "ML-DSA-87"},
	{"\x06\x05\x2b\x81\x04\x00\x0a", "secp256k1"},            // SEC 2 §A.2.1
	{"\x06\x08\x2a\x86\x48\x86\xf7\x0d\x02\x09", "HMAC-256"}, // RFC 8018 §B.1.2
	{"\x06\x08\x60\x86\x48\x01\x65\x03\x04\x01", "AES-256"},  // NIST's arc for AES
}

// algorithmOf names the algorithm of a SubjectPublicKeyInfo.
func algorithmOf(spki []byte) string {
	const identifierEnds = 24 // at the latest, and before the key begins to matter
	for _, a := range algorithms {
		if bytes.Contains(spki[:min(len(spki), identifierEnds)], []byte(a.oid)) {
			return a.name
		}
	}

	public, _ := x509.ParsePKIXPublicKey(spki) // The key is nil if the algorithm is unknown.
	switch k := public.(type) {
	case *ecdsa.PublicKey:
		return k.Params().Name
	case *rsa.PublicKey:
		return fmt.Sprint("RSA-", k.N.BitLen())
	}
	return "unknown"
}

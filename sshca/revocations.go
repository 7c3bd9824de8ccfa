package sshca

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sync/semaphore"

	"chancery/api"
	"chancery/audit"
	"chancery/sshca/krl"
)

// Revocation covers one of three things: a certificate, the certificates of an invited host, or a public key.
type Revocation struct {
	Serial Serial    `json:"serial,string,omitzero"`
	KeyID  string    `json:"key_id,omitzero"` // of a host; see [Role.lineage]
	Key    string    `json:"key,omitzero"`    // its SHA-256 fingerprint
	CAs    [][]byte  `json:"cas,omitzero"`    // the SPKI of each key that has signed with that serial or key ID, or can
	Ends   time.Time `json:"ends,omitzero"`   // when the last such certificate does; zero for a key, or if that is not known

	At     time.Time `json:"at"`
	By     string    `json:"by"`
	Reason string    `json:"reason,omitzero"`
}

// PutRevocation commits with the entry of every revocation, and copies it to where nobody can hide or change it.
type PutRevocation struct{}

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (PutRevocation) RowChange() {}

// Entry returns the record of a revocation in the audit log. It is appended with [PutRevocation].
func (r Revocation) Entry() audit.Entry {
	var f audit.Fields
	if r.Serial != 0 {
		f.Text(audit.TagSSHSerial, r.Serial.String())
	}
	f.Text(audit.TagSSHKeyID, r.KeyID)
	f.Text(audit.TagSSHKey, r.Key)
	f.List(audit.TagSSHCAs, r.CAs...)
	if !r.Ends.IsZero() {
		f.Uint64(audit.TagNotAfter, uint64(r.Ends.Unix()))
	}

	f.Uint64(audit.TagRevokedAt, uint64(r.At.Unix()))
	f.Text(audit.TagRequester, r.By)
	f.Text(audit.TagReason, r.Reason)
	return audit.Event(audit.OpSSHRevoke, f)
}

// ReadRevocation is the inverse of [Revocation.Entry].
func ReadRevocation(l audit.Leaf) (r Revocation, err error) {
	text := func(tag audit.Tag) string {
		value, _ := l.Get(tag)
		return string(value)
	}
	r = Revocation{KeyID: text(audit.TagSSHKeyID), Key: text(audit.TagSSHKey), By: text(audit.TagRequester), Reason: text(audit.TagReason)}
	if serial := text(audit.TagSSHSerial); serial != "" {
		if r.Serial, err = ParseSerial(serial); err != nil {
			return r, errors.New("its serial is not a number")
		}
	}

	if list, ok := l.Get(audit.TagSSHCAs); ok {
		if r.CAs, err = audit.ParseList(slices.Clone(list)); err != nil {
			return r, err
		}
	}

	if ends, ok := l.Uint(audit.TagNotAfter); ok {
		r.Ends = time.Unix(int64(ends), 0).UTC()
	}

	at, _ := l.Uint(audit.TagRevokedAt)
	r.At = time.Unix(int64(at), 0).UTC()
	return r, r.addTo(new(krl.List))
}

// What says what is revoked, for users.
func (r Revocation) What() string {
	switch {
	case r.Key != "":
		return "SSH key " + r.Key
	case r.KeyID != "":
		return "SSH host " + r.KeyID
	}
	return "SSH certificate " + r.Serial.String()
}

// digestOf reads a fingerprint as ssh-keygen -l prints it.
func digestOf(fingerprint string) (digest [32]byte, ok bool) {
	text, ok := strings.CutPrefix(fingerprint, "SHA256:")
	raw, err := base64.RawStdEncoding.Strict().DecodeString(text)
	if !ok || err != nil || len(raw) != len(digest) || strings.ContainsAny(text, "\r\n") {
		return digest, false
	}
	return [32]byte(raw), true
}

func (r Revocation) addTo(list *krl.List) error {
	if digest, ok := digestOf(r.Key); ok {
		list.RevokeKey(digest)
		return nil
	}
	if r.Key != "" || len(r.CAs) == 0 || (r.Serial == 0) == (r.KeyID == "") {
		return errors.New("it names neither a key nor a certificate")
	}

	for _, spki := range r.CAs {
		key, err := keyOfSPKI(spki)
		if err != nil {
			return err
		}
		if r.KeyID != "" {
			list.RevokeKeyID(key.Marshal(), r.KeyID)
		} else {
			list.RevokeSerial(key.Marshal(), uint64(r.Serial))
		}
	}

	return nil
}

// revoked is the key by which a revocation is found.
type revoked struct {
	serial     Serial
	ca         string // with a serial, which an earlier CA of an imported key may have counted from 1
	keyID, key string
}

func (r Revocation) index() revoked {
	if r.Serial == 0 {
		return revoked{keyID: r.KeyID, key: r.Key}
	}
	key, _ := keyOfSPKI(r.CAs[0]) // the SPKI has been read before
	return revoked{serial: r.Serial, ca: ssh.FingerprintSHA256(key)}
}

// Events reads the entries of all revocations below an index, newest first. Other events may be among them.
type Events func(ctx context.Context, below uint64, limit int) ([]audit.StoredLeaf, error)

// Revocations are the revocations of all SSH CAs, also of retired CAs. Their entries are read at the first use, and the audit log is
// followed from then on.
type Revocations struct {
	ledger  *audit.Ledger
	events  Events
	reading *semaphore.Weighted

	mu     sync.Mutex
	unread uint64 // the events below it
	doubts uint64 // how often unread was raised
	known  map[revoked]Revocation
	list   []byte    // the KRL of known, or nil
	listed time.Time // when the list was made
	ever   []byte    // the same list with the revocations that have expired, or nil
}

// RevocationsIn only reads, from an audit log that does not grow.
func RevocationsIn(events Events) *Revocations {
	return &Revocations{events: events, reading: semaphore.NewWeighted(1), unread: math.MaxInt64, known: map[revoked]Revocation{}}
}

// NewRevocations follows an audit log.
func NewRevocations(ledger *audit.Ledger, events Events) *Revocations {
	v := RevocationsIn(events)
	v.ledger = ledger
	ledger.OnForeign(func(_ uint64, l audit.Leaf) {
		if v.note(l) != nil {
			v.readAgain() // which reports the entry
		}
	})
	return v
}

func (v *Revocations) note(l audit.Leaf) error {
	if l.Op != audit.OpSSHRevoke {
		return nil
	}

	r, err := ReadRevocation(l)
	if err != nil {
		return err
	}

	v.mu.Lock()
	defer v.mu.Unlock()

	if other, twice := v.known[r.index()]; twice { // two nodes at once; each may have known another version of the CA's key
		for _, spki := range other.CAs {
			if !slices.ContainsFunc(r.CAs, func(own []byte) bool { return slices.Equal(own, spki) }) {
				r.CAs = append(r.CAs, spki)
			}
		}
	}

	v.known[r.index()] = r
	v.list = nil
	v.ever = nil
	return nil
}

func (v *Revocations) readAgain() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.unread = math.MaxInt64
	v.doubts++
}

func (v *Revocations) progress() (unread, doubts uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.unread, v.doubts
}

// read goes through the events that are left. If ctx ends, the next call continues.
func (v *Revocations) read(ctx context.Context) error {
	if unread, _ := v.progress(); unread == 0 {
		return nil
	}
	if err := v.reading.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("waiting for the revocations of SSH: %w", err)
	}
	defer v.reading.Release(1)

	for below, doubts := v.progress(); below > 0; below, doubts = v.progress() {
		page, err := v.events(ctx, below, 1024)
		if err != nil {
			return fmt.Errorf("reading the revocations of SSH: %w", err)
		}

		below = 0
		for _, stored := range page {
			leaf, err := audit.DecodeLeaf(stored.Bytes)
			if err == nil {
				err = v.note(leaf)
			}
			if err != nil {
				return fmt.Errorf("%w: entry %d: %v", audit.ErrTampered, stored.Index, err)
			}
			below = stored.Index
		}

		v.mu.Lock()
		if v.doubts == doubts {
			v.unread = below
		}
		v.mu.Unlock()
	}

	return nil
}

// Add records a revocation.
func (v *Revocations) Add(ctx context.Context, r Revocation) error {
	if err := r.addTo(new(krl.List)); err != nil {
		return fmt.Errorf("revoking %s: %w", r.What(), err)
	}
	entry, err := v.ledger.Append(ctx, r.Entry(), PutRevocation{})
	if err != nil {
		v.readAgain() // the entry may be committed all the same
		return fmt.Errorf("revoking %s: %w", r.What(), err)
	}
	return v.note(entry.Leaf)
}

// Of returns a revocation that covers a certificate, or nil.
func (v *Revocations) Of(ctx context.Context, cert *ssh.Certificate) (*Revocation, error) {
	ca := ssh.FingerprintSHA256(cert.SignatureKey)
	return v.first(ctx, revoked{key: ssh.FingerprintSHA256(cert.Key)}, revoked{keyID: cert.KeyId},
		revoked{serial: Serial(cert.Serial), ca: ca}, revoked{key: ca})
}

func (v *Revocations) first(ctx context.Context, candidates ...revoked) (*Revocation, error) {
	if err := v.read(ctx); err != nil {
		return nil, err
	}

	v.mu.Lock()
	defer v.mu.Unlock()

	for _, one := range candidates {
		if r, ok := v.known[one]; ok {
			return &r, nil
		}
	}

	return nil, nil
}

// All lists the revocations that still matter at a time, oldest first.
func (v *Revocations) All(ctx context.Context, now time.Time) ([]Revocation, error) {
	if err := v.read(ctx); err != nil {
		return nil, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.all(now), nil
}

// all is [Revocations.All] under the lock. At the zero time, none has expired.
func (v *Revocations) all(now time.Time) []Revocation {
	all := slices.DeleteFunc(slices.Collect(maps.Values(v.known)), func(r Revocation) bool {
		return !r.Ends.IsZero() && now.Sub(r.Ends) > KeptAfterEnd
	})
	slices.SortFunc(all, func(a, b Revocation) int {
		if order := a.At.Compare(b.At); order != 0 {
			return order
		}
		return strings.Compare(a.What(), b.What())
	})
	return all
}

// KRL returns the list for sshd's RevokedKeys and ssh's RevokedHostKeys. All nodes give the same bytes. Callers do not change them.
func (v *Revocations) KRL(ctx context.Context, now time.Time) ([]byte, error) {
	if err := v.read(ctx); err != nil {
		return nil, err
	}

	v.mu.Lock()
	defer v.mu.Unlock()

	if v.list != nil && now.Sub(v.listed).Abs() < time.Hour {
		return v.list, nil
	}

	list, newest, err := listOf(v.all(now))
	if err != nil {
		return nil, err
	}

	v.list = list.Marshal(newest)
	v.listed = now
	return v.list, nil
}

// KRLWithExpired is [Revocations.KRL] with all revocations that were ever recorded. With this list a machine tells a revocation that has
// expired from a revocation that this CA has lost.
func (v *Revocations) KRLWithExpired(ctx context.Context) ([]byte, error) {
	if err := v.read(ctx); err != nil {
		return nil, err
	}

	v.mu.Lock()
	defer v.mu.Unlock()
	if v.ever != nil {
		return v.ever, nil
	}

	list, newest, err := listOf(v.all(time.Time{}))
	if err != nil {
		return nil, err
	}
	v.ever = list.Marshal(newest)
	return v.ever, nil
}

// listOf returns the list of some revocations, oldest first, and the time of the newest.
func listOf(all []Revocation) (list *krl.List, newest uint64, err error) {
	list = new(krl.List)
	for _, r := range all {
		if err := r.addTo(list); err != nil {
			return nil, 0, err
		}
		newest = uint64(r.At.Unix())
	}
	return list, newest, nil
}

// BlockedKeys lists the keys that were revoked by their SSH fingerprint, newest first.
func (v *Revocations) BlockedKeys(ctx context.Context) (keys []api.BlockedKey, err error) {
	all, err := v.All(ctx, time.Now())
	if err != nil {
		return nil, err
	}

	for _, revoked := range slices.Backward(all) {
		if revoked.Key != "" {
			keys = append(keys, api.BlockedKey{Key: revoked.Key, Reason: revoked.AsBlockedKey().Reason, At: revoked.At})
		}
	}
	return keys, nil
}

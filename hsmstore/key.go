package hsmstore

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/nonce"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
)

// Key is a key of the cluster. It cannot sign: only an [Operation] can, and [Key.Begin] creates an Operation after the intent is in the
// audit log.
type Key struct {
	signingPath   *signingPath
	id            KeyID
	name          string
	purpose       audit.Purpose
	alg           *keyalg.Algorithm
	spki          []byte
	spkiHash      [32]byte
	pub           crypto.PublicKey
	subject       []byte
	origin        string // the HSM on which the key was created
	creationEntry uint64
	adopted       *Adopted                 // how to find an adopted key on its token; nil for any other
	confined      bool                     // its HSMs were named, so HSMs that join later get no copy
	hsms          atomic.Pointer[[]string] // changed by the current ceremony only
	state         atomic.Pointer[KeyState]
	nonces        nonce.Recent
	uses          atomic.Uint64 // signatures by this node since its start
	lastUse       atomic.Int64  // unix nanoseconds of the last of them; 0: none
	paces         sync.Map      // *member -> time.Duration of one signature in its module

	description atomic.Pointer[string]
	creation    atomic.Pointer[audit.Leaf] // see creationField

	// loaded is closed once this node's workers have been told of a key that another node has created. It is nil for other keys.
	loaded <-chan struct{}
}

func newKey(dr *signingPath, r KeyRecord) (*Key, error) {
	pub, alg, err := keyalg.ParseSPKI(r.SPKI, r.Algorithm)
	if err != nil {
		return nil, err
	}
	if !keyuse.SignsAnything(r.Purpose) {
		return nil, fmt.Errorf("keys of %s sign nothing", r.Purpose)
	}

	k := &Key{signingPath: dr, id: r.ID, name: r.Name, purpose: r.Purpose, alg: alg, spki: r.SPKI, spkiHash: sha256.Sum256(r.SPKI),
		pub: pub, subject: r.Subject, origin: r.Origin, creationEntry: r.CreationEntry, adopted: r.Adopted, confined: r.Confined}
	k.setHSMs(r.Members)
	k.setState(r.State)
	k.description.Store(&r.Description)
	return k, nil
}

func (k *Key) setState(s KeyState) { k.state.Store(&s) }

// State returns the key's lifecycle state.
func (k *Key) State() KeyState { return *k.state.Load() }

func (k *Key) usable() bool { return k.State() == KeyUsable }

// isUnprovedAs reports whether an interrupted attempt with these attributes could have left the key.
func (k *Key) isUnprovedAs(purpose audit.Purpose, algorithm string, subject []byte) bool {
	if k.State() != KeyUnproved {
		return false
	}
	sameKind := k.purpose == purpose && k.alg.Name == algorithm
	return sameKind && bytes.Equal(k.subject, subject)
}

// isHSMsOwn reports whether a purpose belongs to the keys that each HSM gets when it joins: probe and checkpoint.
func isHSMsOwn(p audit.Purpose) bool {
	return p == audit.PurposeProbe || p == audit.PurposeCheckpoint
}

func (k *Key) setHSMs(names []string) {
	names = slices.Clone(names)
	k.hsms.Store(&names)
}

// HSMs returns the names of the HSMs that hold the key.
func (k *Key) HSMs() []string { return slices.Clone(*k.hsms.Load()) }

// Lost is [KeyRecord.Lost].
func (k *Key) Lost() bool { return k.ShownState() == KeyLost }

// Reachable reports whether this node has an HSM that can sign with the key now.
func (k *Key) Reachable() bool { return k.signingPath.cluster.canSign(k) }

// ShownState is [KeyRecord.ShownState].
func (k *Key) ShownState() KeyState {
	return KeyRecord{Members: *k.hsms.Load(), State: k.State()}.ShownState()
}

// pinnedKey describes the key that a worker must find on its token, and what the worker may sign with that key.
func (k *Key) pinnedKey() protocol.PinnedKey {
	return protocol.PinnedKey{
		ID: k.id, Name: k.name, SPKI: k.spki, Algorithm: k.alg.Name, Adopted: k.adopted, Purpose: k.purpose, Subject: k.subject,
	}
}

// adoptionAct returns the act by which an adopted key came into the cluster.
func (k *Key) adoptionAct() string {
	return quorum.AdoptKeyAct(k.name, k.purpose.String(), k.alg.Name, k.subject, k.spkiHash, k.adopted.Weak...)
}

// Name returns the key's name in the cluster.
func (k *Key) Name() string { return k.name }

// Purpose returns what the key is for.
func (k *Key) Purpose() audit.Purpose { return k.purpose }

// CreationEntry returns the index of the entry of its generation or adoption.
func (k *Key) CreationEntry() uint64 { return k.creationEntry }

// Algorithm returns the kind of key: "P-256", "RSA-3072" …
func (k *Key) Algorithm() string { return k.alg.Name }

// Hash returns the hash of the key's signatures.
func (k *Key) Hash() crypto.Hash { return k.alg.Hash }

// AlgorithmIdentifier returns the algorithm of the key's signatures, DER (RFC 5280 §4.1.1.2).
func (k *Key) AlgorithmIdentifier() []byte { return bytes.Clone(k.alg.Identifier) }

// Public returns the pinned public key.
func (k *Key) Public() crypto.PublicKey { return k.pub }

// SPKI returns the pinned public key, DER (RFC 5280 §4.1.2.7).
func (k *Key) SPKI() []byte { return bytes.Clone(k.spki) }

// SPKIHash is SHA-256 of SPKI: the key's name in the audit log.
func (k *Key) SPKIHash() [32]byte { return k.spkiHash }

// Subject returns the issuer Name, DER, that the key is bound to; nil for other purposes.
func (k *Key) Subject() []byte { return bytes.Clone(k.subject) }

func (k *Key) record() KeyRecord {
	return KeyRecord{
		ID:            k.id,
		Name:          k.name,
		Purpose:       k.purpose,
		Algorithm:     k.alg.Name,
		SPKI:          bytes.Clone(k.spki),
		Subject:       bytes.Clone(k.subject),
		Origin:        k.origin,
		Members:       k.HSMs(),
		CreationEntry: k.creationEntry,
		State:         k.State(),
		Adopted:       k.adopted,
		Confined:      k.confined,
		Description:   k.Description(),
	}
}

// Description is free text for users; it binds nothing.
func (k *Key) Description() string { return *k.description.Load() }

// isOn reports whether an HSM holds the key.
func (k *Key) isOn(m *hsm) bool { return slices.Contains(*k.hsms.Load(), m.cfg.Name) }

// binding returns the rules for what the key may sign. The worker builds the same for itself, and checks again.
func (k *Key) binding() keyuse.Binding {
	return keyuse.Binding{
		Purpose:    k.purpose,
		Identifier: k.alg.Identifier,
		Hash:       k.alg.Hash,
		Subject:    k.subject,
		SPKIHash:   k.spkiHash,
		Origin:     k.signingPath.ledger.Origin(),
		Ledger:     k.signingPath.ledger.ID(),
	}
}

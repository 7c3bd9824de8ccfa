package hsmstore

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
)

// keyring is every key that the cluster has or ever had. Keys are never removed, because names are never reused.
type keyring struct {
	mu     sync.RWMutex
	byName map[string]*Key
	puts   atomic.Uint64 // counts the calls of put; see [Store.KeysVersion]
}

// checkpointSpec returns the checkpoint key that an HSM gets: Ed25519 where the module has it (edwards), else P-256.
func (kr *keyring) checkpointSpec(hsm string, edwards bool) KeySpec {
	spec := KeySpec{Name: CheckpointKeyName(hsm), Purpose: audit.PurposeCheckpoint, Algorithm: "P-256", HSMs: []string{hsm}}
	if edwards {
		spec.Algorithm = keyalg.Ed25519
	}
	return kr.unusedName(spec)
}

// unusedName appends -2, -3 and so on to the name of a spec while the name belongs to a destroyed key or to a key of another purpose,
// because names are never reused. If a live key of the same purpose has the name, an earlier attempt made it, and the spec takes over its
// algorithm.
func (kr *keyring) unusedName(spec KeySpec) KeySpec {
	kr.mu.RLock()
	defer kr.mu.RUnlock()

	base := spec.Name
	for n := 2; ; n++ {
		k := kr.byName[spec.Name]
		if k == nil {
			return spec
		}
		if k.purpose == spec.Purpose && k.State() != KeyDestroyed {
			spec.Algorithm = k.alg.Name
			return spec
		}
		spec.Name = fmt.Sprintf("%s-%d", base, n)
	}
}

// checkpointKeys returns the usable keys of purpose checkpoint in order of generation.
func (kr *keyring) checkpointKeys() (out []*Key) {
	for _, k := range kr.all() {
		if k.purpose == audit.PurposeCheckpoint && k.usable() {
			out = append(out, k)
		}
	}
	slices.SortStableFunc(out, func(a, b *Key) int { return int(a.creationEntry) - int(b.creationEntry) })
	return out
}

// all returns every key, by name.
func (kr *keyring) all() []*Key {
	kr.mu.RLock()
	defer kr.mu.RUnlock()
	out := make([]*Key, 0, len(kr.byName))
	for _, k := range kr.byName {
		out = append(out, k)
	}
	slices.SortFunc(out, func(a, b *Key) int { return strings.Compare(a.name, b.name) })
	return out
}

// probeSpec returns the probe key that an HSM gets. An HSM that left and comes back gets a new probe key: key names are never reused.
func (kr *keyring) probeSpec(hsm string) KeySpec {
	return kr.unusedName(KeySpec{
		Name:      ProbeKeyName(hsm),
		Purpose:   audit.PurposeProbe,
		Algorithm: keyalg.Probe,
		HSMs:      []string{hsm},
	})
}

// checkUnused refuses a name, or a public key, that the cluster has or had.
func (kr *keyring) checkUnused(name string, spkiHash [32]byte) error {
	for _, k := range kr.all() {
		if k.name != name && k.spkiHash != spkiHash {
			continue
		}
		if k.State() == KeyDestroyed {
			return fmt.Errorf("key %q was destroyed, and neither its name nor its key can be used again: %w", k.name, audit.ErrExists)
		}
		return fmt.Errorf("key %q with SPKI %x is already in the cluster: %w", k.name, k.spkiHash[:8], audit.ErrExists)
	}
	return nil
}

// require returns a key in any state, or an error that wraps ErrNoKey.
func (kr *keyring) require(name string) (*Key, error) {
	kr.mu.RLock()
	defer kr.mu.RUnlock()
	if k := kr.byName[name]; k != nil {
		return k, nil
	}
	return nil, fmt.Errorf("%w: %q", ErrNoKey, name)
}

// put adds a key, or replaces the key that an interrupted ceremony left under its name.
func (kr *keyring) put(k *Key) {
	kr.mu.Lock()
	defer kr.mu.Unlock()
	kr.byName[k.name] = k
	kr.puts.Add(1)
}

// lookup returns a key in any state, or nil.
func (kr *keyring) lookup(name string) *Key {
	kr.mu.RLock()
	defer kr.mu.RUnlock()
	return kr.byName[name]
}

// stillToGenerate returns the specs whose keys are not proved yet.
func (kr *keyring) stillToGenerate(specs []KeySpec) (out []KeySpec) {
	kr.mu.RLock()
	defer kr.mu.RUnlock()
	for _, p := range specs {
		if k := kr.byName[p.Name]; k == nil || k.State() == KeyUnproved {
			out = append(out, p)
		}
	}
	return out
}

func (kr *keyring) withID(id KeyID) *Key {
	kr.mu.RLock()
	defer kr.mu.RUnlock()
	for _, k := range kr.byName {
		if k.id == id {
			return k
		}
	}
	return nil
}

func (kr *keyring) withSPKIHash(hash [32]byte) *Key {
	kr.mu.RLock()
	defer kr.mu.RUnlock()
	for _, k := range kr.byName {
		if k.spkiHash == hash {
			return k
		}
	}
	return nil
}

// probeKey returns the probe key of an HSM, or nil.
func (kr *keyring) probeKey(hsm string) *Key {
	kr.mu.RLock()
	defer kr.mu.RUnlock()
	for _, k := range kr.byName {
		liveProbeKey := k.purpose == audit.PurposeProbe && k.State() != KeyDestroyed
		if liveProbeKey && slices.Contains(*k.hsms.Load(), hsm) {
			return k
		}
	}
	return nil
}

// usableProbeKey returns the probe key of an HSM once it is proved, and otherwise nil.
func (kr *keyring) usableProbeKey(hsm string) *Key {
	k := kr.probeKey(hsm)
	if k == nil || !k.usable() {
		return nil
	}
	return k
}

// unproved returns the keys that are not proved yet.
func (kr *keyring) unproved() map[KeyID]bool {
	kr.mu.RLock()
	defer kr.mu.RUnlock()
	out := map[KeyID]bool{}
	for _, k := range kr.byName {
		if k.State() == KeyUnproved {
			out[k.id] = true
		}
	}
	return out
}

// AllKeys returns the keys in any state, by name.
func (s *Store) AllKeys() []*Key { return s.keys.all() }

// KeysVersion changes whenever the result of [Store.AllKeys] does.
func (s *Store) KeysVersion() uint64 { return s.keys.puts.Load() }

// records returns every key in the form that the database stores.
func (kr *keyring) records() (out []KeyRecord) {
	for _, k := range kr.all() {
		out = append(out, k.record())
	}
	return out
}

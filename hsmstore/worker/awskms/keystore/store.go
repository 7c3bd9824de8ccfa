// Package keystore finds, generates, uses and destroys the KMS keys of one token, in one or several AWS Regions. It runs inside the PKCS#11
// module, beside the PIN.
//
// A key belongs to the token if it has an alias with the token's prefix. Listing aliases takes one call, however many other keys the
// account has. The key's description holds what PKCS#11 keeps in attributes; see [Attributes].
//
// With several Regions, each new key is a multi-Region key that has a replica and an alias in every Region. A process can therefore start
// while any one Region is reachable. What is wrong with the other Regions is reported by [Store.Warnings].
//
// The sources are the AWS KMS API Reference, and these pages of the Developer Guide: "Request quotas", "Throttling AWS KMS requests", "Key
// states of AWS KMS keys", "Deleting multi-Region keys" and "AWS KMS eventual consistency".
package keystore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"chancery/hsmstore/awskms"
)

// Store is the keys of one token. It is safe for concurrent use.
type Store struct {
	settings awskms.Settings
	regions  []*region
	timing   Timing

	refreshing sync.Mutex
}

// Timing has the store's time limits.
type Timing struct {
	Sign        time.Duration // of one attempt to sign; three attempts fit into the server's deadline of five seconds
	Call        time.Duration // of any other call that only reads
	Write       time.Duration // of a call that creates or deletes something
	Consistency time.Duration // how long a change may take to become visible; chancery doctor waits two minutes for a new key
	Tag         time.Duration // how long a new key's tag may take to affect authorization
	Refusal     time.Duration // how long a later denial or an outage is repeated
	Cleanup     time.Duration // of removing the key of a generation that has failed
	Avoid       time.Duration // how long a Region is tried last after it has failed
	Denial      time.Duration // how long a warning lasts after a signature was denied, since only another signature could tell
	Listing     time.Duration // how long a list of aliases is reused
	States      time.Duration // how long the state of a healthy key is reused
}

// DefaultTiming suits AWS. Tests use shorter times.
var DefaultTiming = Timing{
	Sign:        1500 * time.Millisecond,
	Call:        3 * time.Second,
	Write:       30 * time.Second,
	Consistency: 90 * time.Second,
	Tag:         80 * time.Second,
	Refusal:     20 * time.Second,
	Cleanup:     20 * time.Second,
	Avoid:       30 * time.Second,
	Denial:      2 * time.Minute,
	Listing:     100 * time.Millisecond,
	States:      2 * time.Second,
}

// Open reads the token's keys with the credentials that the PIN specifies. It succeeds if any Region answers. The error wraps
// [ErrCredentials] only if the PIN is malformed or every Region has rejected it, because a Region that is not enabled rejects valid
// credentials too.
func Open(ctx context.Context, settings awskms.Settings, pin string, timing Timing) (*Store, error) {
	login, err := parsePIN(pin)
	if err != nil {
		return nil, err
	}

	roots, err := readRoots(settings.CABundle)
	if err != nil {
		return nil, err
	}

	s := &Store{settings: settings, timing: timing}
	for _, name := range settings.Regions {
		s.regions = append(s.regions, newRegion(name, settings, login, roots, timing))
	}
	s.Refresh(ctx)

	var failures []error
	for _, r := range s.regions {
		failure := r.failure()
		if failure == nil {
			return s, nil
		}
		failures = append(failures, failure)
	}

	if i := slices.IndexFunc(failures, func(err error) bool { return !errors.Is(err, ErrCredentials) }); i >= 0 {
		return nil, fmt.Errorf("no Region can be used: %w", failures[i])
	}
	return nil, fmt.Errorf("%w; a Region that is not enabled for the account rejects all credentials", failures[0])
}

// Refresh reads which keys exist and in which state they are. A Region that fails keeps what was last known about it.
func (s *Store) Refresh(ctx context.Context) { s.refresh(ctx, true) }

// refresh lists the keys in all Regions. Without healthyToo it skips the state of keys that were healthy, because each costs a call.
func (s *Store) refresh(ctx context.Context, healthyToo bool) {
	s.refreshing.Lock()
	defer s.refreshing.Unlock()

	var wg sync.WaitGroup
	for _, r := range s.regions {
		wg.Go(func() { r.refresh(ctx, healthyToo) })
	}
	wg.Wait()
}

// Keys returns the keys as they were last read, in the order of their IDs.
func (s *Store) Keys() []Key {
	byID := map[string]Key{}
	for _, r := range s.regions {
		for id, c := range r.snapshot() {
			// The first Region decides, unless it does not show the public key.
			known, seen := byID[id]
			better := !seen || known.Public == nil && c.key.Public != nil
			if c.key.Algorithm != nil && better {
				byID[id] = c.key
			}
		}
	}

	var keys []Key
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		k := byID[id]
		k.Expires = s.firstExpiry(id)
		keys = append(keys, k)
	}
	return keys
}

// firstExpiry returns zero if no Region's key material expires. Each replica has its own date.
func (s *Store) firstExpiry(id string) (first time.Time) {
	for _, r := range s.regions {
		if at := r.snapshot()[id].key.Expires; !at.IsZero() && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}

// holders returns the Regions that have a key, in the order of the settings.
func (s *Store) holders(id string) []*region {
	var holders []*region
	for _, r := range s.regions {
		if _, has := r.snapshot()[id]; has {
			holders = append(holders, r)
		}
	}
	return holders
}

package signing

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery/audit"
	"chancery/ca/clienterror"
	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/timestamp"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/protocol/keyalg"
)

// Authority is a time-stamping authority (RFC 3161, RFC 5816).
type Authority struct {
	cfg     AuthorityConfig
	chains  chains
	batches batching.Batcher
	newest  atomic.Pointer[datedHead]

	mu    sync.Mutex
	last  time.Time     // no later stamp has an earlier time
	drift time.Duration // of the clock against the time that has passed since start, as it was last settled
	since time.Duration // how much had passed then
	start time.Time
}

// AuthorityConfig holds the dependencies of an [Authority].
type AuthorityConfig struct {
	Keys      Keys // any available time-stamping key signs
	Schedules Schedules
	CA        Certifier
	Ledger    *audit.Ledger
	Policy    x509.OID // under which it stamps
	// Clock returns the wall time and a monotonic reading.
	Clock func() (now time.Time, passed time.Duration)
	// Synchronized reports why the clock is unreliable, if it is; nil disables the check.
	Synchronized func() error
}

// ErrClock means that the clock is unreliable, so nothing is stamped.
var ErrClock = clienterror.New("the clock is unreliable", clienterror.Unavailable,
	"the clock of the time-stamping authority is in doubt, so nothing is time-stamped; the operator must correct or "+
		"synchronize it: timedatectl set-ntp true; --no-timestamp makes a signature that expires with its certificate")

// ErrNoStamps means that the cluster has no key for time-stamps.
var ErrNoStamps = clienterror.New(
	"there is no key for time-stamps; officers can generate one: "+createStampKey,
	clienterror.NotSetUp,
	"there is no key for time-stamps here that works (ML-DSA keys stamp only ML-DSA signatures); sign with --no-timestamp, or have the "+
		"officers enable or generate one: "+createStampKey)

// NewAuthority returns a time-stamping authority.
func NewAuthority(cfg AuthorityConfig) *Authority {
	if cfg.Clock == nil {
		began := time.Now()
		cfg.Clock = func() (time.Time, time.Duration) { return time.Now().Round(0), time.Since(began) }
	}
	now, passed := cfg.Clock()
	return &Authority{cfg: cfg, start: now.Add(-passed)}
}

// Policy returns the policy under which it stamps.
func (a *Authority) Policy() x509.OID { return a.cfg.Policy }

// time returns the time of the next stamp: never before the time of an earlier stamp, or of the audit log, which all nodes write to. A
// clock that was stepped by more than the accuracy while the server ran is not trusted until it is right again, or someone who inspected it
// restarts the server.
func (a *Authority) time(ctx context.Context) (time.Time, error) {
	if a.cfg.Synchronized != nil {
		if err := a.cfg.Synchronized(); err != nil {
			return time.Time{}, fmt.Errorf("%w: %w", ErrClock, err)
		}
	}

	newest, err := a.newestEntry(ctx)
	if err != nil {
		return time.Time{}, fmt.Errorf("reading the newest entry: %w", err)
	}

	a.mu.Lock()
	defer a.mu.Unlock()

	now, passed := a.cfg.Clock()
	drift := now.Sub(a.start.Add(passed))
	if jump := drift - a.drift; jump.Abs() > timestamp.Accuracy {
		return time.Time{}, fmt.Errorf(
			"%w: it jumped by %v while the server was running; correct it, or restart the server if it is now correct",
			ErrClock, jump.Round(time.Millisecond))
	}

	if passed-a.since >= time.Hour { // a clock may be corrected in small steps, but not in many
		a.drift, a.since = drift, passed
	}

	floor := a.last
	if newest.After(floor) {
		floor = newest
	}

	if floor.Sub(now) > timestamp.Accuracy {
		return time.Time{}, fmt.Errorf("%w: it says %s, but there is a time-stamp or entry dated %s",
			ErrClock, now.UTC().Format(time.RFC3339Nano), floor.UTC().Format(time.RFC3339Nano))
	}
	if now.Before(floor) {
		now = floor
	}

	a.last = now
	return now.UTC().Truncate(time.Microsecond), nil
}

// CheckClock returns ErrClock if no time-stamp would be made now.
func (a *Authority) CheckClock(ctx context.Context) error {
	_, err := a.time(ctx)
	return err
}

// datedHead is the time of the last entry of an audit log of some size.
type datedHead struct {
	size uint64
	at   time.Time
}

// newestEntry returns the time of the audit log's last entry.
func (a *Authority) newestEntry(ctx context.Context) (time.Time, error) {
	size := a.cfg.Ledger.Head().Size
	if known := a.newest.Load(); known != nil && known.size == size {
		return known.at, nil
	}
	leaf, err := a.cfg.Ledger.Leaf(ctx, size-1)
	if err == nil {
		a.newest.Store(&datedHead{size, leaf.Time})
	}
	return leaf.Time, err
}

// Stamp makes a token (RFC 3161 §2.4.2); client is the address of the requester, or "". When it returns nil, the token is in the audit log.
// Errors: ErrClock, ErrNoStamps, and errors from the signing path.
func (a *Authority) Stamp(ctx context.Context, r timestamp.Request, requester, client string) ([]byte, error) {
	working, err := a.working(ctx)
	if err != nil {
		return nil, err
	}

	keys := chosen(working, r.Signer)
	if len(keys) == 0 {
		return nil, ErrNoStamps
	}

	var failures error
	for _, k := range keys {
		if len(k.Ready) == 0 {
			continue
		}

		token, failed := a.stampWith(ctx, k.Name, r, requester, client)
		if failed == nil {
			return token, nil
		}
		if isTransient(ctx, failed) && !errors.Is(failed, hsmstore.ErrUnavailable) { // no other key would do better
			return nil, failed
		}

		failures = errors.Join(failed, failures)
	}

	return nil, cmp.Or(failures, hsmstore.ErrUnavailable)
}

func (a *Authority) working(ctx context.Context) ([]workingKey, error) {
	now, _ := a.cfg.Clock()
	return a.cfg.Schedules.working(ctx, a.cfg.Keys, now, func(p audit.Purpose) bool { return p == audit.PurposeTimestamp })
}

// Certificate returns the certificate of the key that is tried first for a signature without ML-DSA. Errors: ErrNoStamps.
func (a *Authority) Certificate(ctx context.Context) (*x509.Certificate, error) {
	working, err := a.working(ctx)
	if err != nil {
		return nil, err
	}
	keys := chosen(working, timestamp.OnlyClassical)
	if len(keys) == 0 {
		return nil, ErrNoStamps
	}

	chain, err := a.chainOf(ctx, keys[0].Name)
	if err != nil {
		return nil, err
	}
	return chain[0], nil
}

func (a *Authority) chainOf(ctx context.Context, key string) ([]*x509.Certificate, error) {
	cert, err := a.cfg.CA.CertificateFor(ctx, key, keyProfiles[audit.PurposeTimestamp])
	if err != nil {
		return nil, fmt.Errorf("certificate of key %s: %w", key, err)
	}
	return a.chains.parse(key, cert)
}

// chosen returns the keys of one kind. An outage of these is no reason to use the others.
func chosen(keys []workingKey, choice timestamp.KeyChoice) []workingKey {
	wanted := slices.DeleteFunc(slices.Clone(keys), func(k workingKey) bool {
		return keyalg.IsMLDSA(k.Algorithm) != (choice == timestamp.PreferMLDSA)
	})
	if len(wanted) == 0 && choice != timestamp.OnlyClassical {
		return keys
	}
	return wanted
}

func (a *Authority) stampWith(ctx context.Context, name string, r timestamp.Request, requester, client string) ([]byte, error) {
	key, err := a.cfg.Keys.Key(name)
	if err != nil {
		return nil, err
	}

	chain, err := a.chainOf(ctx, name)
	if err != nil {
		return nil, err
	}

	at, err := a.time(ctx)
	if err != nil {
		return nil, err
	}
	info, err := timestamp.Info(a.cfg.Policy, r, at)
	if err != nil {
		return nil, err
	}

	hash := contentHash(key)
	h := hash.New()
	h.Write(info)
	content, err := asn1.Marshal(info)
	if err != nil {
		return nil, err
	}

	draft, err := cms.New(&formats.CMS{ContentType: timestamp.ContentType, Content: content, Digest: h.Sum(nil)}, hash, chain, at)
	if err != nil {
		return nil, fmt.Errorf("building a time-stamp: %w", err)
	}

	evidence := sha256.Sum256(r.Imprint.Digest)
	result, err := a.batches.Do(ctx, batching.Lane{Key: key, Op: audit.OpTimestampBatch, Class: hsmstore.ClassBulk}, batching.Use{
		Message: draft.Message(), Content: info, Action: "stamp", Requester: requester,
		Note: audit.AddressNote(client).With("evidence", hex.EncodeToString(evidence[:])),
		Alone: &hsmstore.SignRequest{Op: audit.OpTimestamp, Evidence: evidence, Requester: requester, Class: hsmstore.ClassBulk,
			Private: []audit.Private{{Tag: audit.TagAddress, Value: client}}},
		Finish: func(value []byte) ([]byte, error) {
			token, err := draft.FinishVerified(value, key.Public())
			if err != nil {
				return nil, err
			}
			if !r.Certificates {
				token.LeaveOutCertificates()
			}
			return token.DER()
		},
	})
	if err != nil {
		return nil, fmt.Errorf("signing a time-stamp: %w", err)
	}

	return result.Value, nil
}

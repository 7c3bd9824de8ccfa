package crlcache_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"log/slog"
	"math/big"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/ca/crlcache"
)

var issuer = [32]byte{1}

func shard(n uint64) crlcache.Key { return crlcache.Key{Issuer: issuer, Shard: n} }

// newCRL signs a CRL that is valid for a day. Those with numbers below 128 have the same size.
func newCRL(number uint64) *crlcache.CRL {
	crl := &crlcache.CRL{Number: number, ThisUpdate: time.Now(), NextUpdate: time.Now().Add(24 * time.Hour)}
	var err error
	crl.DER, err = x509.CreateRevocationList(nil,
		&x509.RevocationList{Number: new(big.Int).SetUint64(number), ThisUpdate: crl.ThisUpdate, NextUpdate: crl.NextUpdate},
		&x509.Certificate{KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}, ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		panic(err)
	}
	return crl
}

// node is a cache over rows in memory, whose answers can be held back or fail.
type node struct {
	*crlcache.Cache
	t   *testing.T
	log bytes.Buffer

	mu           sync.Mutex
	rows         map[crlcache.Key]*crlcache.CRL
	lookup, read func(context.Context) error // called after the rows were read
	reads        atomic.Int32
}

// onNode runs a test on a fake clock, with memory for the given number of CRLs.
func onNode(t *testing.T, room int, test func(*testing.T, *node)) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{t: t, rows: map[crlcache.Key]*crlcache.CRL{}}
		n.Cache = crlcache.New(crlcache.Config{
			Source: n, Bytes: room * len(newCRL(1).DER), Log: slog.New(slog.NewTextHandler(&n.log, nil)), Now: time.Now,
		})
		test(t, n)
		time.Sleep(time.Minute) // of the fake clock: reads that hang end
	})
}

func works(context.Context) error       { return nil }
func unavailable(context.Context) error { return audit.ErrUnavailable }
func failsLate(context.Context) error   { time.Sleep(time.Second); return audit.ErrUnavailable }
func hangs(ctx context.Context) error   { <-ctx.Done(); return ctx.Err() }

func until(c <-chan struct{}) func(context.Context) error {
	return func(context.Context) error { <-c; return nil }
}

func (n *node) database(lookup, read func(context.Context) error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lookup, n.read = lookup, read
}

// store is what another node commits; number 0 deletes the row.
func (n *node) store(k crlcache.Key, number uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.rows[k] = newCRL(number); number == 0 {
		delete(n.rows, k)
	}
}

// issue is what this node commits.
func (n *node) issue(k crlcache.Key, number uint64) {
	n.store(k, number)
	n.Add(k, newCRL(number))
}

func answer[T any](ctx context.Context, fault func(context.Context) error, v T, found bool) (none T, err error) {
	if fault != nil {
		err = fault(ctx)
	}
	switch {
	case err != nil:
		return none, err
	case !found:
		return none, audit.ErrNotFound
	}
	return v, nil
}

func (n *node) Number(ctx context.Context, k crlcache.Key) (number uint64, err error) {
	n.mu.Lock()
	if row := n.rows[k]; row != nil {
		number = row.Number
	}
	fault := n.lookup
	n.mu.Unlock()
	return answer(ctx, fault, number, number > 0)
}

func (n *node) Numbers(ctx context.Context, of [32]byte) (map[uint64]uint64, error) {
	n.mu.Lock()
	numbers, fault := map[uint64]uint64{}, n.lookup
	for k, row := range n.rows {
		if k.Issuer == of && !k.Delta {
			numbers[k.Shard] = row.Number
		}
	}
	n.mu.Unlock()
	return answer(ctx, fault, numbers, true)
}

func (n *node) Read(ctx context.Context, k crlcache.Key) (*crlcache.CRL, error) {
	n.mu.Lock()
	row, fault := n.rows[k], n.read
	if n.reads.Add(1); row != nil {
		row = new(*row)
	}
	n.mu.Unlock()
	return answer(ctx, fault, row, row != nil)
}

func (n *node) refresh() {
	n.t.Helper()
	if err := n.Refresh(n.t.Context(), issuer); err != nil {
		n.t.Error(err)
	}
}

// serves checks the number of the CRL that a relying party gets; 0: none.
func (n *node) serves(k crlcache.Key, want uint64) {
	n.t.Helper()
	crl, err := n.Serve(n.t.Context(), k)
	if want == 0 && !crlcache.IsUnreachable(err) || want > 0 && (err != nil || crl.Number != want || crl.Hash != sha256.Sum256(crl.DER)) {
		n.t.Errorf("%d, delta %t: want CRL %d, got %+v, %v", k.Shard, k.Delta, want, crl, err)
	}
}

func (n *node) servesAll(want ...uint64) {
	n.t.Helper()
	all, err := n.ServeAll(n.t.Context(), [][32]byte{issuer})
	var got []uint64
	for _, crl := range all {
		got = append(got, crl.Number)
	}
	if !slices.Equal(got, want) || want != nil && err != nil {
		n.t.Errorf("want CRLs %v, got %v, %v", want, got, err)
	}
	if want == nil && !crlcache.IsUnreachable(err) {
		n.t.Errorf("ServeAll = %v, want that the database is unreachable", err)
	}
}

func TestOutage(t *testing.T) {
	for name, fault := range map[string]func(context.Context) error{"away": unavailable, "failing late": failsLate, "hanging": hangs} {
		t.Run(name, func(t *testing.T) {
			onNode(t, 8, func(t *testing.T, n *node) {
				n.store(shard(0), 1)
				n.store(shard(1), 2)
				n.refresh()
				n.store(shard(0), 3)
				n.database(fault, fault)

				began := time.Now()
				for range 5 {
					n.servesAll(1)
				}
				if took := time.Since(began); took > crlcache.LookupTimeout {
					t.Errorf("requests in turn took %v", took)
				}

				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()

				if crl, err := n.Current(ctx, shard(0)); !crlcache.IsUnreachable(err) {
					t.Errorf("a mirror gets %+v, %v", crl, err)
				}

				n.serves(shard(0), 1)
				if got, want := strings.Count(n.log.String(), "CRLs from memory"), 1+int(time.Since(began)/time.Minute); got != want {
					t.Errorf("want a warning per minute, got:\n%s", &n.log)
				}

				n.database(works, works)
				time.Sleep(crlcache.LookupTimeout)
				n.servesAll(3)
				n.database(unavailable, unavailable)
				time.Sleep(24 * time.Hour)
				n.serves(shard(0), 0)
				n.servesAll()
			})
		})
	}
}

// A read that hangs is shared, delays no other CRL, and is given up for a new one.
func TestReadThatHangs(t *testing.T) {
	onNode(t, 8, func(t *testing.T, n *node) {
		n.issue(shard(0), 1)
		n.issue(shard(1), 2)
		n.store(shard(0), 3)
		n.store(shard(1), 4)
		n.database(works, hangs)

		var clients sync.WaitGroup
		for range 8 {
			clients.Go(func() { n.serves(shard(0), 1) })
		}
		clients.Wait()
		n.database(works, works)
		n.serves(shard(1), 4)
		time.Sleep(4 * time.Second)
		if n.serves(shard(0), 3); n.reads.Load() != 3 {
			t.Errorf("%d reads, want the one that hangs and one for each CRL", n.reads.Load())
		}
	})
}

// Clients that ask for many CRLs and hang up neither take all connections nor keep a revocation from being served.
func TestFewReadsAtATime(t *testing.T) {
	onNode(t, 2, func(t *testing.T, n *node) {
		n.issue(shard(10), 11)
		n.database(works, hangs)

		for s := range uint64(10) {
			n.store(shard(s), 1+s)
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			if _, err := n.Serve(ctx, shard(s)); !crlcache.IsUnreachable(err) {
				t.Errorf("Serve while reads hang = %v, want that the database is unreachable", err)
			}
			cancel()
		}

		n.database(works, works)
		n.store(shard(10), 12)
		if n.serves(shard(10), 12); n.reads.Load() != 3 {
			t.Errorf("%d reads, want two that hang and one for the CRL in memory", n.reads.Load())
		}
	})
}

// An issuer that has no CRL yet does not keep those of its chain from being served.
func TestIssuerWithoutCRL(t *testing.T) {
	onNode(t, 8, func(t *testing.T, n *node) {
		young := [32]byte{2}
		serves := func(want int) {
			t.Helper()
			if all, err := n.ServeAll(t.Context(), [][32]byte{young, issuer}); err != nil || len(all) != want {
				t.Errorf("%d CRLs, want %d; %v", len(all), want, err)
			}
		}

		n.store(shard(0), 1)
		serves(1)
		n.database(unavailable, unavailable)
		n.issue(crlcache.Key{Issuer: young}, 1)
		serves(2)
	})
}

func TestFallbackIsChosenAfterTheWait(t *testing.T) {
	onNode(t, 8, func(_ *testing.T, n *node) {
		n.issue(shard(0), 1)
		n.database(hangs, hangs)
		var client sync.WaitGroup
		client.Go(func() { n.serves(shard(0), 2) })
		synctest.Wait()
		n.issue(shard(0), 2)
		client.Wait()
	})
}

// A slow read does not put its CRL into memory after a newer one was evicted.
func TestSlowReadOfAnOlderCRL(t *testing.T) {
	onNode(t, 1, func(_ *testing.T, n *node) {
		n.store(shard(0), 1)
		resume := make(chan struct{})
		n.database(works, until(resume))

		var client sync.WaitGroup
		client.Go(func() { n.serves(shard(0), 1) })
		synctest.Wait()
		n.database(works, works)
		n.store(shard(0), 2)
		n.serves(shard(0), 2)
		n.store(shard(1), 3)
		n.serves(shard(1), 3)
		close(resume)
		client.Wait()
		n.database(unavailable, unavailable)
		n.serves(shard(0), 0)
	})
}

// In a full memory, what is held stays current, and only the CRL that was not requested for longest makes room.
func TestFullMemory(t *testing.T) {
	onNode(t, 4, func(t *testing.T, n *node) {
		for s := range uint64(5) {
			n.store(shard(s), 10+s)
		}
		for _, s := range []uint64{0, 1, 2, 3, 0, 4} {
			n.serves(shard(s), 10+s)
		}
		for s := range uint64(4) {
			n.store(shard(s), 20+s)
		}

		n.refresh()
		n.issue(shard(4), 24)
		reads := n.reads.Load()
		if n.refresh(); n.reads.Load() != reads {
			t.Errorf("%d reads, although nothing has changed", n.reads.Load()-reads)
		}

		n.database(unavailable, unavailable)
		for s, want := range []uint64{20, 0, 22, 23, 24} {
			n.serves(shard(uint64(s)), want)
		}
	})
}

// A CRL that nobody asks for does not evict one that is in use, and is not read again and again.
func TestUnrequestedCRLEvictsNothing(t *testing.T) {
	onNode(t, 1, func(t *testing.T, n *node) {
		n.store(shard(0), 1)
		n.store(shard(1), 2)
		n.refresh()
		for range 5 {
			n.serves(shard(0), 1)
			n.refresh()
		}

		n.issue(shard(1), 3)
		n.database(unavailable, unavailable)
		if n.serves(shard(0), 1); n.reads.Load() != 3 {
			t.Errorf("%d reads, want one to learn each size and one for the request", n.reads.Load())
		}
	})
}

// What is no longer issued is not kept current, so it is not served from memory.
func TestClosedShardAndDelta(t *testing.T) {
	onNode(t, 8, func(_ *testing.T, n *node) {
		delta := crlcache.Key{Issuer: issuer, Shard: 1, Delta: true}
		n.store(shard(0), 1)
		n.store(shard(1), 2)
		n.store(shard(2), 3)
		n.store(delta, 2)
		n.refresh()
		n.database(unavailable, unavailable)
		n.serves(delta, 2)

		n.database(works, works)
		n.store(shard(2), 0)
		n.store(delta, 0)
		n.refresh()
		n.database(unavailable, unavailable)
		n.serves(shard(2), 0)
		n.serves(delta, 0)
		n.serves(shard(1), 2)
	})
}

// CA-33: a database that was rolled back does not bring an older CRL back, even if the newer one is not in memory.
//
// Threat CA-33 (certificates): Old CRL or OCSP status replayed. Defence: numbers never fall; revoked stays revoked. See also
// TestAttack_CA_33*.
func TestAttack_CA_33_Evicted(t *testing.T) {
	onNode(t, 1, func(t *testing.T, n *node) {
		n.store(shard(0), 2)
		n.serves(shard(0), 2)
		n.store(shard(1), 4)
		n.serves(shard(1), 4)
		n.issue(shard(2), 5) // there is no room for it

		for _, k := range []crlcache.Key{shard(0), shard(2)} {
			n.store(k, 1)
			if crl, err := n.Serve(t.Context(), k); !errors.Is(err, audit.ErrTampered) {
				t.Errorf("ATTACK WORKED: %+v, %v", crl, err)
			}
		}
	})
}

// CA-33: nor does it make a shard disappear.
func TestAttack_CA_33_Shard(t *testing.T) {
	for _, room := range []int{8, 1} {
		onNode(t, room, func(t *testing.T, n *node) {
			n.store(shard(0), 1)
			n.store(shard(1), 2)
			n.servesAll(1)
			n.serves(shard(1), 2)
			n.store(shard(0), 0)
			if room > 1 {
				n.servesAll(1)
				n.serves(shard(0), 1)
				return
			}

			_, one := n.Serve(t.Context(), shard(0))
			_, all := n.ServeAll(t.Context(), [][32]byte{issuer})
			if !errors.Is(one, audit.ErrTampered) || !errors.Is(all, audit.ErrTampered) {
				t.Errorf("ATTACK WORKED: %v; %v", one, all)
			}
		})
	}
}

// A row is not served if crypto/x509 reads another number in its bytes.
func FuzzNumber(f *testing.F) {
	for _, number := range []uint64{1, 128, 1 << 62} {
		f.Add(newCRL(number).DER, number)
		f.Add(newCRL(number).DER, number+1)
	}

	f.Fuzz(func(t *testing.T, der []byte, number uint64) {
		n := &node{rows: map[crlcache.Key]*crlcache.CRL{shard(0): {DER: der, Number: number}}}
		_, err := crlcache.New(crlcache.Config{Source: n}).Current(t.Context(), shard(0))
		l, unreadable := x509.ParseRevocationList(der)
		if err != nil || unreadable != nil {
			return
		}

		// crypto/x509 ignores what follows a malformed field, and takes the last of two numbers. No issuer signs such a CRL.
		numbers := slices.DeleteFunc(l.Extensions, func(e pkix.Extension) bool { return e.Id.String() != "2.5.29.20" })
		if len(numbers) == 1 && l.Number.Cmp(new(big.Int).SetUint64(number)) != 0 {
			t.Errorf("CRL %v is served as number %d", l.Number, number)
		}
	})
}

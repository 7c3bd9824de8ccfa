package dbstore_test

import (
	"errors"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/test/kit/expect"
)

var shardIssuer = [32]byte{7}

// shardRoom is a database with two issuers, and a clock that each CRL advances.
type shardRoom struct {
	*acmeFixture
	now    time.Time
	number uint64 // of the last CRL
}

func (r *shardRoom) commit(t *testing.T, want error, p ...audit.RowChange) uint64 {
	t.Helper()
	at, err := r.led.Append(t.Context(), audit.Event(audit.OpConfig, nil), p...)
	if !errors.Is(err, want) {
		t.Fatalf("%T: %v, want %v", p[0], err, want)
	}
	return at.Index
}

func (r *shardRoom) due(t *testing.T, want ...uint64) {
	t.Helper()

	list, err := r.store.CA().DueCRLs(t.Context(), r.now)
	if err != nil {
		t.Fatal(err)
	}

	var got []uint64
	for _, c := range list {
		if c.Issuer == shardIssuer {
			got = append(got, c.Shard)
		}
	}

	if len(got) != len(want) || len(got) > 0 && got[0] != want[0] || len(got) > 1 && got[1] != want[1] {
		t.Fatalf("due are the shards %v, want %v", got, want)
	}
}

func (r *shardRoom) crl(t *testing.T, shard uint64, renew time.Time) {
	t.Helper()
	r.number++
	r.now = r.now.Add(time.Second)
	s := audit.CRLScope{Number: r.number, ThisUpdate: r.now, Covers: r.led.Head().Size, Shard: shard}
	r.commit(t, nil, ca.BeginCRL{Issuer: shardIssuer, Scope: s})
	r.commit(t, nil, ca.PutCRL{
		Issuer: shardIssuer, Shard: shard, Number: r.number, Covers: s.Covers, ThisUpdate: r.now, NextUpdate: r.now.Add(time.Hour),
		Renew: renew,
		DER:   []byte{byte(r.number)}, Delta: true,
	})
}

func (r *shardRoom) issue(t *testing.T, shard uint64, serial, key byte, ends time.Time) {
	t.Helper()
	r.commit(t, nil, ca.ReserveSerial{Issuer: shardIssuer, Serial: []byte{serial}, Shard: shard, NotAfter: ends})
	r.commit(t, nil, ca.PutCertificate{
		Issuer: shardIssuer, Serial: []byte{serial}, Shard: shard, Intent: uint64(serial), SPKI: [32]byte{key}, NotAfter: ends,
		DER: []byte{serial},
	})
}

func (r *shardRoom) revoke(t *testing.T, want error, serial byte, why ca.Reason, at time.Time) {
	t.Helper()
	r.commit(t, want, ca.RevokeSerial{Issuer: shardIssuer, Serial: []byte{serial}, Reason: why, At: at})
}

// newShards gives an issuer two shards with current CRLs, and three certificates: the first two end at the time returned.
func newShards(t *testing.T) (*shardRoom, time.Time) {
	t.Helper()

	r := &shardRoom{acmeFixture: newACMERoom(t), now: time.Now().Add(-4 * time.Hour).UTC().Truncate(time.Second)}
	if err := r.led.Genesis(t.Context(),
		audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "d.example", Acts: []string{"x"}}); err != nil {
		t.Fatal(err)
	}

	r.commit(t, nil, ca.PutIssuer{Name: "one", SPKI: shardIssuer, KeyName: "one", Parent: "one", DER: []byte{1}})
	r.commit(t, nil, ca.PutIssuer{Name: "two", SPKI: [32]byte{8}, KeyName: "two", Parent: "two", DER: []byte{1}})
	r.due(t, 0)
	r.crl(t, 0, r.now.Add(time.Hour))
	r.crl(t, 1, r.now.Add(time.Hour))
	r.due(t)

	ends := r.now.Add(24 * time.Hour)
	r.issue(t, 0, 1, 1, ends)
	r.issue(t, 1, 2, 1, ends)
	r.issue(t, 1, 3, 2, ends.Add(time.Hour))
	return r, ends
}

func TestShardCountsAndEnds(t *testing.T) {
	r, ends := newShards(t)
	if shard, n, err := r.store.CA().OpenShard(t.Context(), shardIssuer, 10); err != nil || shard != 1 || n != 2 {
		t.Errorf("open: shard %d with %d, %v", shard, n, err)
	}
	if _, n, err := r.store.CA().OpenShard(t.Context(), shardIssuer, 1); err != nil || n != 1 {
		t.Errorf("counted on to %d, %v", n, err)
	}

	if at, err := r.store.CA().ShardEnds(t.Context(), shardIssuer, 1); err != nil || !at.Equal(ends.Add(time.Hour)) {
		t.Errorf("shard 1 ends at %v, %v", at, err)
	}
	if at, err := r.store.CA().LastCertificate(t.Context(), shardIssuer, 1, "ocsp"); err != nil || !at.Equal(ends.Add(time.Hour)) {
		t.Errorf("the last certificate of shard 1 ends at %v, %v", at, err)
	}
	if at, err := r.store.CA().LastCertificate(t.Context(), shardIssuer, 1, ""); err != nil || !at.IsZero() { // the profile of all of them
		t.Errorf("the last certificate of no profile that counts: %v, %v", at, err)
	}
}

// Revocations and releases make the CRLs of their shard and of the whole issuer due.
func TestRevocationMakesItsShardDue(t *testing.T) {
	r, _ := newShards(t)
	r.revoke(t, nil, 2, ca.CertificateHold, r.now)
	r.revoke(t, audit.ErrExists, 2, ca.CertificateHold, r.now)
	r.revoke(t, audit.ErrNotFound, 9, ca.Superseded, r.now)
	r.due(t, 0, 1)
	r.crl(t, 0, r.now.Add(time.Hour))
	r.crl(t, 1, r.now.Add(time.Hour))
	r.due(t)

	from := r.led.Head().Size
	r.commit(t, nil, ca.ReleaseSerial{Issuer: shardIssuer, Serial: []byte{2}})
	r.commit(t, audit.ErrConflict, ca.ReleaseSerial{Issuer: shardIssuer, Serial: []byte{2}})
	r.due(t, 0, 1)
	if list, err := r.store.CA().Released(t.Context(), shardIssuer, 1, from, from+1); err != nil || len(list) != 1 ||
		list[0].Serial[0] != 2 ||
		list[0].Reason != 8 {
		t.Errorf("Released = %+v, %v; want serial 2 with the reason 8", list, err)
	}

	r.revoke(t, nil, 2, ca.CertificateHold, r.now)
	r.revoke(t, nil, 2, ca.Superseded, r.now.Add(time.Minute))
	r.revoke(t, audit.ErrExists, 2, ca.PrivilegeWithdrawn, r.now.Add(time.Hour))
	r.revoke(t, nil, 2, ca.KeyCompromise, r.now.Add(time.Hour))
	if covers, list, err := r.store.CA().Revocations(t.Context(), shardIssuer, 1, r.now); err != nil || covers != r.led.Head().Size ||
		len(list) != 1 ||
		list[0].Reason != ca.KeyCompromise || !list[0].At.Equal(r.now.Add(time.Minute)) {
		t.Errorf("revoked %+v below %d, %v", list, covers, err)
	}
}

// Earlier versions ended shard 0 like any other. Its address now covers the whole issuer, so it must be renewed again.
func TestEndedShardZeroIsDue(t *testing.T) {
	r, _ := newShards(t)
	r.crl(t, 0, ca.Never)
	r.due(t, 0)
}

// A delta CRL belongs to the newest complete one, and is due when it lags behind it.
func TestDeltaCRLRows(t *testing.T) {
	r, _ := newShards(t)
	r.crl(t, 1, r.now.Add(time.Hour))
	base := &audit.CRLBase{Number: r.number, Covers: 1}
	delta := audit.CRLScope{Number: r.number, ThisUpdate: r.now, Covers: 2, Shard: 1, Base: base}
	older := delta
	older.Number--

	r.commit(t, audit.ErrConflict, ca.BeginCRL{Issuer: shardIssuer, Scope: older})
	r.commit(t, nil, ca.BeginCRL{Issuer: shardIssuer, Scope: delta})
	r.commit(t, nil, ca.PutCRL{
		Issuer: shardIssuer, Shard: 1, Base: base, Number: r.number, ThisUpdate: r.now, Renew: r.now.Add(time.Hour), DER: []byte("delta"),
	})
	if d, err := r.store.CA().CRL(t.Context(), ca.CRLKey{Issuer: shardIssuer, Shard: 1, Delta: true}, true); err != nil ||
		string(d.DER) != "delta" || d.Base != *base {
		t.Errorf("delta CRL %+v, %v", d, err)
	}

	r.due(t)
	r.crl(t, 1, r.now.Add(time.Hour))
	r.due(t, 1)
}

// Numbers increase across all shards, times in each; a shard that has expired is no longer due.
func TestCRLNumbersAndTimesIncrease(t *testing.T) {
	r, _ := newShards(t)
	r.commit(t, audit.ErrConflict, ca.BeginCRL{Issuer: shardIssuer,
		Scope: audit.CRLScope{Number: r.number, ThisUpdate: r.now.Add(time.Hour)}})
	r.commit(t, audit.ErrConflict, ca.BeginCRL{Issuer: shardIssuer,
		Scope: audit.CRLScope{Number: r.number + 1, ThisUpdate: r.now, Shard: 1}})
	r.crl(t, 1, ca.Never)
	r.now = r.now.Add(2 * time.Hour)
	r.due(t, 0)
	if list, err := r.store.CA().CRLs(t.Context(), shardIssuer); err != nil || len(list) != 1 || list[0].Shard != 0 {
		t.Errorf("renewed are %+v, %v", list, err)
	}

	r.commit(t, nil, ca.RaiseCRLs{Issuer: shardIssuer, Number: r.number + 100, This: r.now})
	r.commit(t, audit.ErrConflict, ca.RaiseCRLs{Issuer: shardIssuer, Number: r.number + 200, This: r.now.Add(-time.Second)})
}

// A key that is blocked gets no certificates; those that it has are found.
func TestBlockedKeyRows(t *testing.T) {
	r, ends := newShards(t)
	r.revoke(t, nil, 2, ca.KeyCompromise, r.now)
	if list, err := r.store.CA().CertificatesWithKey(t.Context(), [32]byte{1}, ends.Add(-time.Hour), 0, 10); err != nil || len(list) != 1 ||
		list[0].Serial[0] != 1 {
		t.Errorf("CertificatesWithKey = %+v, %v; want serial 1 alone", list, err)
	}
	if _, err := r.store.CA().BlockedKey(t.Context(), [32]byte{1}); !errors.Is(err, audit.ErrNotFound) {
		t.Errorf("before it is blocked: %v", err)
	}

	r.commit(t, nil, ca.BlockKey{SPKI: [32]byte{1}, Reason: "lost", At: r.now})
	r.commit(t, nil, ca.BlockKey{SPKI: [32]byte{1}, Reason: "again", At: r.now})
	r.commit(t, nil, ca.ReserveSerial{Issuer: shardIssuer, Serial: []byte{4}, Shard: 1, NotAfter: ends})
	withheld := ca.PutCertificate{Issuer: shardIssuer, Serial: []byte{4}, Shard: 1, Intent: 4, SPKI: [32]byte{1}, NotAfter: ends,
		DER: []byte{4}}
	r.commit(t, ca.ErrKeyBlocked, withheld)
	k, err := r.store.CA().BlockedKey(t.Context(), [32]byte{1})
	if err != nil {
		t.Fatalf("BlockedKey: %v", err)
	}
	expect.Equal(t, "BlockedKey: Reason", k.Reason, "lost")
	expect.Equal(t, "BlockedKey: At", k.At, r.now)

	r.commit(t, nil, ca.UnblockKey{SPKI: [32]byte{1}, Reason: "found", At: r.now})
	r.commit(t, audit.ErrNotFound, ca.UnblockKey{SPKI: [32]byte{1}, Reason: "found", At: r.now})
	r.commit(t, nil, withheld)
	if list, err := r.store.CA().BlockedKeys(t.Context(), 0, 10); err != nil || len(list) != 0 {
		t.Errorf("BlockedKeys after unblocking = %+v, %v; want none", list, err)
	}
}

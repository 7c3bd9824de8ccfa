package main_test

import (
	"crypto/sha256"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"testing"
	"time"

	"chancery/audit"
)

// in puts a certificate into a shard: its distribution point and its intent say so.
func (l *made) in(shard uint64, serial int64) (intent uint64) {
	l.t.Helper()
	c := l.certificate(serial, l.now.AddDate(0, 3, 0), pointOf(shard))
	intent, _ = l.record(c, func(f *audit.Fields) { f.Shard(shard) }, nil)
	return intent
}

// about returns an entry about a certificate of a shard.
func (l *made) about(op audit.Op, shard uint64, serial int64, reason string) uint64 {
	l.t.Helper()
	return l.event(op, func(f *audit.Fields) {
		f.Hash(audit.TagIssuer, sha256.Sum256(spkiOf(l.t, l.issuerKey)))
		f.Bytes(audit.TagSerial, big.NewInt(serial).Bytes())
		f.Text(audit.TagReason, reason)
		f.Shard(shard)
	})
}

// publish makes the CRLs of two shards, with the serials given. The first names its scope, as it did up to
// release 0.5.0; scope changes what the second is said to be for.
func (l *made) publish(scope uint64, zero, one []int64) (done uint64) {
	l.t.Helper()

	l.crls = nil
	for shard, serials := range [][]int64{zero, one} {
		l.number++
		l.now = l.now.Add(2 * time.Second)
		s := audit.CRLScope{Number: l.number, ThisUpdate: l.now.UTC().Truncate(time.Second), Covers: l.size, Shard: uint64(shard)}
		names := s.Shard
		if shard == 1 {
			names = scope
		}

		var der []byte
		_, done, der = l.crlOf(s, []pkix.Extension{distribution(names)}, serials...)
		l.crls = append(l.crls, der)
		l.last = s
	}

	return done
}

// publishWhole replaces the CRL of shard 0 with one that names no scope.
func (l *made) publishWhole(serials ...int64) (done uint64) {
	l.t.Helper()

	l.number++
	l.now = l.now.Add(2 * time.Second)
	_, done, l.crls[0] = l.crlOf(audit.CRLScope{Number: l.number, ThisUpdate: l.now.UTC().Truncate(time.Second), Covers: l.size},
		nil, serials...)
	return done
}

// delta makes the delta CRL to the last complete one of shard 1.
func (l *made) delta(base audit.CRLBase, change func(*audit.CRLScope), serials ...int64) (intent, done uint64) {
	l.t.Helper()

	s := l.last
	s.Base = &base
	if change != nil {
		change(&s)
	}

	number, err := asn1.Marshal(int64(base.Number))
	if err != nil {
		l.t.Fatal(err)
	}

	intent, done, der := l.crlOf(s,
		[]pkix.Extension{distribution(1), {Id: asn1.ObjectIdentifier{2, 5, 29, 27}, Critical: true, Value: number}}, serials...)
	l.crls = append(l.crls, der)
	return intent, done
}

// TestVerifyShards has a CA break what it promises of shards, holds and delta CRLs:
// chancery-verify names the entry. The ledger that each story begins with has revoked 11.
func TestVerifyShards(t *testing.T) {
	t.Parallel()

	of := func(s ...int64) []int64 { return s }
	for name, story := range map[string]struct {
		says string
		do   func(l *made) uint64
	}{
		"two shards": {"", func(l *made) uint64 {
			l.in(1, 50)
			l.about(audit.OpRevoke, 1, 50, "superseded")
			l.publish(1, of(11), of(50))
			return none
		}},
		"the whole CRL beside a shard": {"", func(l *made) uint64 {
			l.in(1, 50)
			l.about(audit.OpRevoke, 1, 50, "superseded")
			l.publish(1, of(11), of(50))
			l.publishWhole(11, 50)
			return none
		}},
		"the whole CRL lacks a shard's revocation": {"does not list", func(l *made) uint64 {
			l.in(1, 50)
			l.about(audit.OpRevoke, 1, 50, "superseded")
			l.publish(1, of(11), of(50))
			return l.publishWhole(11)
		}},
		"a revocation on the other shard's CRL": {"does not list", func(l *made) uint64 {
			l.in(1, 50)
			l.about(audit.OpRevoke, 1, 50, "superseded")
			return l.publish(1, of(11, 50), nil)
		}},
		"a CRL for another shard": {"does not say that it is for shard 1", func(l *made) uint64 {
			l.in(1, 50)
			return l.publish(0, of(11), nil)
		}},
		"a certificate that names another shard": {"names the CRL of shard 0, the intent shard 1", func(l *made) uint64 {
			_, done := l.record(l.certificate(50, l.now.AddDate(0, 3, 0)), func(f *audit.Fields) { f.Shard(1) }, nil)
			return done
		}},
		"revoked in another shard": {"what is in shard 1", func(l *made) uint64 {
			l.in(1, 50)
			i := l.about(audit.OpRevoke, 0, 50, "superseded")
			l.publish(1, of(11, 50), nil)
			return i
		}},
		"a hold that ends": {"", func(l *made) uint64 {
			l.in(1, 50)
			l.about(audit.OpRevoke, 1, 50, "certificateHold")
			l.publish(1, of(11), of(50))
			l.about(audit.OpRelease, 1, 50, "")
			l.publish(1, of(11), nil)
			return none
		}},
		"a hold that ended and is listed": {"no entry revokes", func(l *made) uint64 {
			l.in(1, 50)
			l.about(audit.OpRevoke, 1, 50, "certificateHold")
			l.about(audit.OpRelease, 1, 50, "")
			return l.publish(1, of(11), of(50))
		}},
		"a hold that gives way": {"", func(l *made) uint64 {
			l.in(1, 50)
			l.about(audit.OpRevoke, 1, 50, "certificateHold")
			l.about(audit.OpRevoke, 1, 50, "superseded")
			l.about(audit.OpRevoke, 1, 50, "keyCompromise")
			l.publish(1, of(11), of(50))
			return none
		}},
		"revoked for good and released": {"ends a hold", func(l *made) uint64 {
			l.in(1, 50)
			l.about(audit.OpRevoke, 1, 50, "superseded")
			return l.about(audit.OpRelease, 1, 50, "")
		}},
		"revoked again for less": {"already revoked", func(l *made) uint64 {
			l.in(1, 50)
			l.about(audit.OpRevoke, 1, 50, "keyCompromise")
			return l.about(audit.OpRevoke, 1, 50, "superseded")
		}},
		"a delta CRL": {"", func(l *made) uint64 {
			l.in(1, 50)
			l.in(1, 51)
			l.about(audit.OpRevoke, 1, 51, "certificateHold")
			l.publish(1, of(11), of(51))

			base := audit.CRLBase{Number: l.last.Number, Covers: l.last.Covers}
			l.delta(base, nil)
			l.about(audit.OpRevoke, 1, 50, "superseded")
			l.about(audit.OpRelease, 1, 51, "")
			l.publish(1, of(11), of(50))
			l.delta(base, nil, 50, -51)
			return none
		}},
		"a delta CRL that lacks a change": {"does not list", func(l *made) uint64 {
			l.in(1, 50)
			l.publish(1, of(11), nil)
			base := audit.CRLBase{Number: l.last.Number, Covers: l.last.Covers}
			l.delta(base, nil)
			l.about(audit.OpRevoke, 1, 50, "superseded")
			l.publish(1, of(11), of(50))
			_, done := l.delta(base, nil)
			return done
		}},
		"a delta CRL to a base that never was": {"another base", func(l *made) uint64 {
			l.in(1, 50)
			l.publish(1, of(11), nil)
			i, _ := l.delta(audit.CRLBase{Number: l.last.Number - 1, Covers: l.last.Covers}, nil)
			return i
		}},
		"a delta CRL of another number": {"not that of complete CRL", func(l *made) uint64 {
			l.in(1, 50)
			l.publish(1, of(11), nil)
			i, _ := l.delta(audit.CRLBase{Number: l.last.Number, Covers: l.last.Covers}, func(s *audit.CRLScope) { s.Number++ })
			return i
		}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newMade(t, nil)
			l.root()
			l.issue(11)
			l.revoke(11)
			l.crl(nil, 11)
			l.mark()

			index := story.do(l)
			validOrBroken(t, index, story.says, "--signatures", l.finish())
		})
	}
}

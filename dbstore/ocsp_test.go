package dbstore_test

import (
	"errors"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/responder"
	"chancery/test/kit/expect"
)

// The rows behind OCSP responses: what is said of a serial, and which certificates need a response in advance.
func TestOCSPRows(t *testing.T) {
	r := newACMERoom(t)
	ctx := t.Context()
	if err := r.led.Genesis(ctx, audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "d.example", Acts: []string{"x"}}); err != nil {
		t.Fatal(err)
	}
	issuer, other := [32]byte{7}, [32]byte{8}
	now := time.Now().UTC().Truncate(time.Second)
	write := func(want error, p ...audit.RowChange) {
		t.Helper()
		if _, err := r.led.Append(ctx, audit.Event(audit.OpConfig, nil), p...); !errors.Is(err, want) {
			t.Fatalf("%T: %v, want %v", p[0], err, want)
		}
	}
	issue := func(by [32]byte, serial byte, ends time.Time) {
		t.Helper()
		write(nil, ca.ReserveSerial{Issuer: by, Serial: []byte{serial}, NotAfter: ends})
		write(nil, ca.PutCertificate{
			Issuer: by, Serial: []byte{serial}, Intent: uint64(by[0])<<8 + uint64(serial), SPKI: [32]byte{serial}, Profile: "p",
			NotAfter: ends, DER: []byte{serial},
		})
	}
	ends := now.Add(24 * time.Hour)
	for serial := range byte(4) {
		issue(issuer, serial+1, ends)
	}
	issue(issuer, 5, now) // over
	issue(other, 1, ends)
	write(nil, ca.ReserveSerial{Issuer: issuer, Serial: []byte{9}, NotAfter: ends}) // an intent that is open
	write(nil, ca.RevokeSerial{Issuer: issuer, Serial: []byte{4}, Reason: ca.Superseded, At: now})
	for serial, want := range map[byte]ca.SerialState{
		1: {Issued: true, Ends: ends},
		4: {Issued: true, Ends: ends, Revoked: &ca.Revocation{Reason: ca.Superseded, At: now}}, 9: {}, 77: {},
	} {
		got, err := r.store.CA().SerialState(ctx, issuer, []byte{serial})
		if err != nil || got.Issued != want.Issued || !got.Ends.Equal(want.Ends) || (got.Revoked == nil) != (want.Revoked == nil) ||
			got.Revoked != nil && *got.Revoked != *want.Revoked {
			t.Errorf("SerialState(%d) = %+v, %v; want %+v", serial, got, err, want)
		}
	}
	due := func(at time.Time, after uint64, over int, want ...byte) responder.Due {
		t.Helper()

		d, err := r.store.CA().OCSPDue(ctx, issuer, after, at, 100)
		if err != nil || len(d.Serials) != len(want) || len(d.Over) != over {
			t.Fatalf("due: %+v, %v; want %v", d, err, want)
		}

		for i, serial := range want {
			if d.Serials[i][0] != serial {
				t.Errorf("due: %v, want %v", d.Serials, want)
			}
		}

		return d
	}
	d := due(now, 0, 0, 1, 2, 3)
	begin := responder.BeginBatch{Issuer: issuer, Now: now, Until: now.Add(time.Minute)}
	write(nil, begin)
	write(audit.ErrConflict, begin) // another node is doing it
	write(nil, ca.RevokeSerial{Issuer: issuer, Serial: []byte{2}, Reason: ca.Superseded, At: now})
	put := responder.PutBatch{Issuer: issuer, Mark: d.Mark, ThisUpdate: now, NextUpdate: now.Add(3 * time.Hour), Renew: now.Add(time.Hour)}
	for _, serial := range d.Serials {
		put.Answers = append(put.Answers, responder.Presigned{Serial: serial, DER: []byte{100 + serial[0]}})
	}
	write(nil, put)
	presigned, err := r.store.CA().PresignedOCSP(ctx, issuer, []byte{1})
	if err != nil {
		t.Fatalf("PresignedOCSP: %v", err)
	}
	expect.Equal(t, "PresignedOCSP: DER", string(presigned.DER), "e")
	expect.Equal(t, "PresignedOCSP: ThisUpdate", presigned.ThisUpdate, now)
	expect.Equal(t, "PresignedOCSP: NextUpdate", presigned.NextUpdate, put.NextUpdate)

	for _, serial := range []byte{2, 4, 5} {
		if _, err := r.store.CA().PresignedOCSP(ctx, issuer, []byte{serial}); !errors.Is(err, audit.ErrNotFound) {
			t.Errorf("serial %d has an answer: %v", serial, err)
		}
	}
	due(now, 0, 0)
	issue(issuer, 6, ends)
	due(now, 0, 0, 6)
	due(now, r.led.Head().Size, 0) // which this node has examined
	write(nil, ca.RevokeSerial{Issuer: issuer, Serial: []byte{3}, Reason: ca.Superseded, At: now})
	due(now.Add(time.Hour), 0, 1, 1)
	write(nil, responder.Drop{Issuer: issuer, Serials: [][]byte{{3}}})
	due(now.Add(time.Hour), 0, 0, 1)
	write(nil, begin) // the first batch has ended

	// One key, certified by two issuers.
	for by, want := range map[[32]byte]byte{issuer: 1, other: 1, {}: 1} {
		if got, err := r.store.CA().CertificateOfKey(ctx, by, [32]byte{1}, "p"); err != nil || got.Serial[0] != want ||
			by != ([32]byte{}) && got.Issuer != by {
			t.Errorf("CertificateOfKey by issuer %x = %+v, %v; want serial %d", by[0], got, err, want)
		}
	}
}

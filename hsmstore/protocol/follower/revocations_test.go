package follower_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"testing"
	"time"

	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/test/kit/expect"
)

var ed25519Identifier = []byte{0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70}

func revocation(op audit.Op, serial byte, until time.Time, shard uint64) audit.Entry {
	var f audit.Fields
	f.Hash(audit.TagIssuer, issuingKey)
	f.Bytes(audit.TagSerial, []byte{serial})
	f.Uint64(audit.TagListedUntil, uint64(until.Unix()))
	f.Shard(shard)
	return audit.Event(op, f)
}

// crl returns a TBSCertList. A negative serial is listed with the reason removeFromCRL.
func crl(extensions []pkix.Extension, serials ...int64) []byte {
	now := time.Unix(2e9, 0)
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now, NextUpdate: now.Add(time.Hour), ExtraExtensions: extensions}
	for _, serial := range serials {
		entry := x509.RevocationListEntry{SerialNumber: big.NewInt(max(serial, -serial)), RevocationTime: now}
		if serial < 0 {
			entry.ReasonCode = 8
		}
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, entry)
	}

	root := &x509.Certificate{KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}
	der := must(x509.CreateRevocationList(rand.Reader, list, root, ed25519.NewKeyFromSeed(make([]byte, 32))))
	return must(x509.ParseRevocationList(der)).RawTBSRevocationList
}

// scope returns an issuingDistributionPoint with URLs.
func scope(urls ...string) []pkix.Extension {
	var point struct {
		Name struct {
			Full []asn1.RawValue `asn1:"tag:0"`
		} `asn1:"tag:0"`
	}
	for _, url := range urls {
		point.Name.Full = append(point.Name.Full, asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: 6, Bytes: []byte(url)})
	}
	return []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 28}, Critical: true, Value: must(asn1.Marshal(point))}}
}

func delta(critical bool) []pkix.Extension {
	return []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 27}, Critical: critical, Value: []byte{2, 1, 1}}}
}

func TestARootsCRLListsExactlyWhatTheLogHasRevoked(t *testing.T) {
	s := newSigner(t)
	later := s.now.Add(time.Hour)

	start := s.start()
	start.Roots = [][32]byte{issuingKey}
	start.Revocations = []protocol.Revocation{{Issuer: issuingKey, Serial: []byte{1}, Until: later.Unix()}}
	expect.ErrorIs(t, "the start", follower.Start(s.folder, start, follower.ByRecovery), nil)

	// Serial 2 has expired, the hold of 3 has ended, 4 is in another shard, and 5 is an orphan. Nothing takes 1 off its CRL.
	held := func(serial byte) audit.Entry {
		e := revocation(audit.OpRevoke, serial, later, 0)
		e.Fields.Text(audit.TagReason, "certificateHold")
		return e
	}
	expect.ErrorIs(t, "the entries", s.show(
		intentOf(5), closing(audit.KindOrphan, 0, 1),
		revocation(audit.OpRevoke, 1, s.now, 1), held(1), revocation(audit.OpRelease, 1, later, 0),
		revocation(audit.OpRevoke, 2, s.now.Add(-time.Hour), 0),
		held(3), revocation(audit.OpRelease, 3, later, 0),
		revocation(audit.OpRevoke, 4, later, 1),
	), nil)
	revoked, _, err := follower.Revoked(s.folder, issuingKey)
	expect.ErrorIs(t, "Revoked", err, nil)

	const first, second = "http://ca.example/crl/root.crl", "http://ca.example/crl/root/1.crl"
	for name, c := range map[string]struct {
		tbs  []byte
		want string
	}{
		"all":                             {crl(nil, 1, 2, 4, 5), ""},
		"without the optional serials":    {crl(nil, 1, 4), ""},
		"one shard":                       {crl(scope(second), 4), ""},
		"a delta CRL":                     {crl(delta(true), -3), ""},
		"without a revoked CA":            {crl(nil, 4), "lacks serial 01"},
		"a shard without its CA":          {crl(scope(first), 4), "lacks serial 01"},
		"two shards without a CA":         {crl(scope(second, first), 4), "lacks serial 01"},
		"an unknown scope":                {crl(scope("http://ca.example/other"), 4), "lacks serial 01"},
		"a delta that clients may ignore": {crl(delta(false), 4), "lacks serial 01"},
		"with a valid CA":                 {crl(nil, 1, 4, 6), "whether serial 06"},
		"with an ended hold":              {crl(nil, 1, 3, 4), "whether serial 03"},
		"removing a revoked CA":           {crl(delta(true), -1), "whether serial 01"},
		"not a CRL":                       {[]byte{0x30, 0}, "malformed"},
	} {
		expect.Outcome(t, name, follower.CheckCRL(c.tbs, ed25519Identifier, revoked, s.now), c.want)
	}
}

func TestARevocationThatReplacesAHoldKeepsItsEntryAndItsBlockedKey(t *testing.T) {
	s := newSigner(t)
	held := revocation(audit.OpRevoke, 1, s.now, 0)
	held.Fields.Text(audit.TagReason, "certificateHold")
	key := [32]byte{'"', '\n', 0xff, ' '}
	compromised := revocation(audit.OpRevoke, 1, s.now, 0)
	compromised.Fields.Text(audit.TagReason, "keyCompromise")
	compromised.Fields.Hash(audit.TagBlocked, key)
	expect.ErrorIs(t, "the entries", s.show(held, compromised), nil)

	revoked, _, err := follower.Revoked(s.folder, issuingKey)
	expect.ErrorIs(t, "Revoked", err, nil)
	expect.Equal(t, "the revocation", revoked["01"], protocol.Revocation{
		Serial: []byte{1}, Until: s.now.Unix(), Reason: "keyCompromise", Entry: 2, Blocked: key[:],
	})
}

package integrity

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"math/big"
	"testing"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

func crlOf(serials ...int64) []byte { return crlWith(nil, serials...) }

// distributionPoint returns an issuing distribution point (RFC 5280 §5.2.5).
func distributionPoint(url string) []pkix.Extension {
	var point struct {
		Name struct {
			Full []asn1.RawValue `asn1:"tag:0"`
		} `asn1:"tag:0"`
	}
	point.Name.Full = []asn1.RawValue{{Class: asn1.ClassContextSpecific, Tag: 6, Bytes: []byte(url)}}
	return []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 28}, Value: must(asn1.Marshal(point))}}
}

func crlWith(extensions []pkix.Extension, serials ...int64) []byte {
	list := x509.RevocationList{Number: big.NewInt(2), ThisUpdate: today, NextUpdate: tomorrow, ExtraExtensions: extensions}
	for _, serial := range serials {
		entry := x509.RevocationListEntry{SerialNumber: big.NewInt(serial), RevocationTime: today}
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, entry)
	}

	issuer := &x509.Certificate{SubjectKeyId: []byte{1}, KeyUsage: x509.KeyUsageCRLSign}
	return must(x509.CreateRevocationList(rand.Reader, &list, issuer, testKey))
}

func publishedCRL(l *testLog) {
	l.begin()
	l.revoke(reasonKeyCompromise)

	scope := tags{audit.TagIssuer: testIssuer, audit.TagCRLNumber: 2, audit.TagThisUpdate: today, audit.TagCovers: 2}
	l.intent("", audit.OpCRL, scope.with(tags{audit.TagCRLNumber: 1, audit.TagThisUpdate: yesterday}))
	l.crl = crlOf(1)
	l.done("done", audit.OpCRL, l.intent("CRL", audit.OpCRL, scope), tags{audit.TagArtefact: sha256.Sum256(l.crl)})
	l.crls = []CRLRow{{Issuer: testIssuer, Begun: today, Number: 2, Covers: 2}}

	l.intent("delta", audit.OpCRL, scope.with(tags{audit.TagBaseNumber: 2, audit.TagBaseCovers: 2}))
}

func TestCRLsThatGoBackAreReported(t *testing.T) {
	recovery := func(number int, date time.Time) tags {
		return tags{audit.TagIssuer: testIssuer, audit.TagCRLNumber: number, audit.TagThisUpdate: date}
	}

	checkTampering(t, byBoth, publishedCRL, map[string]tampering{
		"same number": field("CRL", audit.TagCRLNumber, 1, "goes back before CRL 1"),
		"same date":   field("CRL", audit.TagThisUpdate, yesterday, "goes back before CRL 1"),
		"covers less": field("CRL", audit.TagCovers, 1, "goes back before CRL 1"),
		"covers all": then("", func(l *testLog) {
			l.intent("", audit.OpCRL, tags{
				audit.TagIssuer: testIssuer, audit.TagCRLNumber: 3, audit.TagThisUpdate: tomorrow, audit.TagCovers: l.head.Size,
			})
			l.crls[0].Begun = tomorrow
		}),
		"covers too much":   field("CRL", audit.TagCovers, 4, "covers what does not exist yet"),
		"delta's number":    field("delta", audit.TagCRLNumber, 3, "is not that of complete CRL 2"),
		"delta's date":      field("delta", audit.TagThisUpdate, tomorrow, "is not that of complete CRL 2"),
		"delta's base":      field("delta", audit.TagBaseNumber, 1, "continues from another base"),
		"adopted again":     extra(audit.OpIssuerAdopt, tags{audit.TagIssuer: testIssuer}, "an issuer that already exists"),
		"recovery's number": extra(audit.OpRecovery, recovery(2, tomorrow), "CRL numbers go back below 2"),
		"recovery's date":   extra(audit.OpRecovery, recovery(3, yesterday), "goes back before 2030-01-01"),
	})
}

func TestWrongCRLsAreReported(t *testing.T) {
	signs := func(der []byte, reason string) tampering {
		c := field("done", audit.TagArtefact, sha256.Sum256(der), reason)
		c.after = func(l *testLog) { l.crl = der }
		return c
	}
	empty := crlOf()

	checkTampering(t, byCommand, publishedCRL, map[string]tampering{
		"deleted":        then("is not in the database", func(l *testLog) { l.crls = nil }),
		"row's date":     then("the entries are at 2030-01-01", func(l *testLog) { l.crls[0].Begun = yesterday }),
		"row's coverage": then("not the one that was recorded", func(l *testLog) { l.crls[0].Covers++ }),
		"replaced":       then("not the one that was recorded", func(l *testLog) { l.crl = crlOf() }),
		"malformed":      signs([]byte("x"), "cannot be read"),
		"omits a serial": signs(crlOf(), "does not list 01"),
		"adds a serial":  signs(crlOf(1, 2), "lists 02, which is not revoked"),
		"own shard":      signs(crlWith(distributionPoint("http://ca.example/crl/a.crl"), 1), ""),
		"other shard":    signs(crlWith(distributionPoint("http://ca.example/crl/a/1.crl"), 1), "which certificates it is for"),
		"omits the date of a compromise": {
			changes: map[string]tags{"revocation": {audit.TagCompromised: yesterday}},
			after:   func(l *testLog) { l.revocations[0].Since = yesterday },
			reason:  "another date for the compromise",
		},
		"omits a serial of another shard": {
			changes: map[string]tags{"revocation": {audit.TagShard: 1}, "done": {audit.TagArtefact: sha256.Sum256(empty)}},
			after: func(l *testLog) {
				l.revocations[0].Shard = 1
				l.revocations[0].Place = 1
				l.crl = empty
			},
			reason: "does not list 01",
		},
	})
}

func TestRecoveryDoesNotUndoAnEarlierCRLDate(t *testing.T) {
	scenario := func(l *testLog) {
		l.begin("recover-ledger")
		first := tags{audit.TagIssuer: testIssuer, audit.TagCRLNumber: 2, audit.TagThisUpdate: today}
		l.granted("", audit.OpRecovery, first)
		l.granted("second", audit.OpRecovery, first.with(tags{audit.TagCRLNumber: 3}))
	}

	checkTampering(t, byBoth, scenario, map[string]tampering{
		"earlier date": field("second", audit.TagThisUpdate, yesterday, "CRL numbers go back"),
	})
}

func TestCRLIsJudgedByTheEntriesThatItCovers(t *testing.T) {
	revoked := func(leaf uint64) database {
		return database{revocations: []RevocationRow{{Serial: []byte{1}, Leaf: leaf, NotAfter: nextYear}}}
	}
	compromised := func(leaf uint64) database {
		d := revoked(leaf)
		d.revocations[0].Since = yesterday
		return d
	}
	released := func(leaf uint64) database { return database{releases: []ReleaseRow{{Serial: []byte{1}, Leaf: leaf}}} }

	for name, c := range map[string]struct {
		rows    database
		crl     []byte
		wrong   string
		missing int
	}{
		"revoked before the base":          {revoked(4), crlOf(), "", 0},
		"revoked by the first entry":       {revoked(5), crlOf(), "covers entry 5 and does not list 01", 0},
		"revoked by the last entry":        {revoked(9), crlOf(), "covers entry 9 and does not list 01", 0},
		"revoked afterwards":               {revoked(10), crlOf(), "", 1},
		"compromise dated by the last one": {compromised(9), crlOf(1), "covers entry 9 and has another date for the compromise of 01", 0},
		"compromise dated afterwards":      {compromised(10), crlOf(1), "", 1},
		"released by the last entry":       {released(9), crlOf(1), "lists 01, which is not revoked", 0},
		"released afterwards":              {released(10), crlOf(1), "", 0},
	} {
		r := newRows()
		list := must(x509.ParseRevocationList(c.crl))
		var wrong *audit.Violation
		var missing []RevocationRow
		err := inject.EachFault(t, name, func() (err error) {
			wrong, missing, err = r.compareCRL(t.Context(), c.rows.source(), crlKey{}, list, recordedCRL{from: 5, covers: 10})
			if err != nil && wrong != nil {
				t.Errorf("%s: a failed read gives the fault %q, want none", name, wrong.What)
			}
			return err
		})

		expect.Outcome(t, name, err, "")
		expect.Equal(t, name+": the fault", cmp.Or(wrong, &audit.Violation{}).What, c.wrong)
		expect.Equal(t, name+": revocations for the next CRL", len(missing), c.missing)
	}
}

func TestCRLOfAShardMustNameIt(t *testing.T) {
	r := newRows()
	wrong, _, err := r.compareCRL(t.Context(), newLog(t).source(), crlKey{shard: 1}, must(x509.ParseRevocationList(crlOf())), recordedCRL{})
	expect.Outcome(t, "compareCRL", err, "")
	expect.Contains(t, "the fault", fmt.Sprint(wrong), "does not say which certificates it is for")
}

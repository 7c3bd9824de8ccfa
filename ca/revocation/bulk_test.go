package revocation

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/internal/refusal"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

func TestBulkRevocationStopsAfterAThousandFailures(t *testing.T) {
	refused := errors.New("refused")
	expect.Boundary(t, "the failures", bulkFailures, bulkFailures+1, func(n int) error {
		var b bulk
		for range n {
			b.countOutcome("0a", true, refused)
		}
		_, err := b.result()
		return err
	})
}

func TestResultOfABulkRevocationIsSorted(t *testing.T) {
	var b bulk
	for _, n := range []uint64{2, 1} {
		b.countOutcome(fmt.Sprint(n), true, errors.New("refused"))
		b.noteAlso(Covered{Certificate: &ca.Certificate{Done: n}})
	}

	result, err := b.result()
	expect.ErrorIs(t, "result", err, nil)
	expect.Equal(t, "the first failure", result.Failed[0].Serial, "1")
	expect.Equal(t, "the first covered certificate", result.Also[0].Done, 1)
}

func TestEveryIssuerWithoutACRLIsNamed(t *testing.T) {
	covered := BulkResult{Unpublished: []string{"the key of b was lost"}}
	err := covered.joinedTo(refusal.New(refusal.Unpublished, "issuer", "the key of a was lost"))
	expect.Error(t, "joinedTo", err, "the key of a was lost; the key of b was lost")
}

func TestChosenShowsTheFirstTenAndDigestsAll(t *testing.T) {
	var page ca.Page
	var lines strings.Builder
	for n := range firstChosen + 1 {
		page.Certificates = append(page.Certificates, &ca.Certificate{Issuer: "issuing", Serial: fmt.Sprint(n)})
		fmt.Fprintf(&lines, "issuing/%d\n", n)
	}
	choose := func(search string) Chosen {
		find := func(context.Context, ca.Query) (ca.Page, error) { return page, nil }
		chosen, err := Choose(t.Context(), find, search, ca.Query{}, 99, func(*ca.Certificate) error { return nil })
		expect.ErrorIs(t, "Choose", err, nil)
		return chosen
	}

	chosen := choose("www")
	expect.Equal(t, "the numbers chosen and shown", []int{chosen.Number, len(chosen.First)}, []int{firstChosen + 1, firstChosen})
	expect.Equal(t, "the digest", chosen.Digest, sha256.Sum256([]byte(lines.String())))

	empty := choose("")
	expect.Equal(t, "the certificates and terms of an empty search", []int{empty.Number, len(empty.Query.Terms)}, []int{0, 0})
}

func TestEntryHasNoRetentionThatEndsAtTheEpoch(t *testing.T) {
	for seconds, want := range map[int64]int{0: 0, 1: 1} {
		var fields audit.Fields
		AddTerms(&fields, time.Time{}, time.Unix(seconds, 0))
		expect.Equal(t, fmt.Sprint("the fields for second ", seconds), len(fields), want)
	}
}

func TestEntryOfAnImportedCompromiseHasAllItsFacts(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	request := &x509.CertificateRequest{PublicKey: csrtest.ECKey().Public()}
	der := csrtest.NewExternalCA(now).Sign(request, func(c *x509.Certificate) {
		c.IsCA = false
		c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	})
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}

	source := ForeignSource{Issuer: [32]byte{1}, Evidence: [32]byte{2}, Requester: "officer:ada", shard: 3}
	revoked := &ca.Revocation{Reason: ca.KeyCompromise, At: now, Since: now.Add(-time.Hour)}
	entry, _ := source.Encode(ca.ForeignCertificate{Serial: []byte{4}, NotAfter: cert.NotAfter, DER: der, Revoked: revoked})

	var want audit.Fields
	want.Hash(audit.TagIssuer, source.Issuer)
	want.Bytes(audit.TagSerial, []byte{4})
	want.Text(audit.TagReason, "keyCompromise")
	want.Uint64(audit.TagRevokedAt, uint64(now.Unix()))
	want.Uint64(audit.TagNotAfter, uint64(cert.NotAfter.Unix()))
	want.Hash(audit.TagForeign, source.Evidence)
	want.Text(audit.TagRequester, source.Requester)
	want.Shard(3)
	want.Uint64(audit.TagCompromised, uint64(revoked.Since.Unix()))
	want.Hash(audit.TagBlocked, ca.KeyOf(cert))
	expect.Equal(t, "the fields", entry.Fields.Sorted(), want.Sorted())
}

// keysInUse is a database in which every key is in use. Each search for certificates has the next of some outcomes.
type keysInUse struct {
	ca.KeyRows
	outcomes []searchOutcome
}

type searchOutcome struct {
	found int
	err   error
}

func (*keysInUse) KeysInUse(_ context.Context, keys [][32]byte, _ time.Time) ([][32]byte, error) {
	return keys, nil
}

func (k *keysInUse) CertificatesWithKey(context.Context, [32]byte, time.Time, int64, int) ([]ca.StoredCertificate, error) {
	next := k.outcomes[0]
	k.outcomes = k.outcomes[1:]
	return make([]ca.StoredCertificate, next.found), next.err
}

func TestSearchForWhatStaysValidReturnsTheMostThatItFound(t *testing.T) {
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	failure := searchOutcome{err: context.Canceled}

	for _, c := range []struct {
		name     string
		outcomes []searchOutcome
		found    int
		err      error
	}{
		{"a full list", []searchOutcome{{found: ca.MaxSameKey}, failure, failure}, ca.MaxSameKey, nil},
		{"a second attempt that succeeds", []searchOutcome{{found: 5}, failure, {found: 1}, {found: 1}}, 2, nil},
		{"a second attempt that finds less", []searchOutcome{{found: 5}, failure, failure}, 5, context.Canceled},
		{"a second attempt that finds more", []searchOutcome{failure, {found: 5}, failure}, 5, context.Canceled},
	} {
		rows := &keysInUse{outcomes: c.outcomes}
		rev := &Revoker{cfg: &ca.Config{Now: time.Now, Storage: ca.Storage{Keys: rows}}, registry: &ca.Registry{}}

		found, err := rev.findStillValid(cancelled, map[[32]byte]bool{{1}: true, {2}: true})
		expect.ErrorIs(t, c.name, err, c.err)
		expect.Equal(t, "the certificates of "+c.name, len(found), c.found)
	}
}

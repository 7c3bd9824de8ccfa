package provenance_test

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/json/v2"
	"os"
	"slices"
	"testing"
	"time"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/csr"
	"chancery/cmd/internal/provenance"
	"chancery/hsmstore/worker"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	os.Exit(catest.Run(m))
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// scene is the shared CA. Each test uses names of its own.
type scene struct {
	*catest.CA
	t *testing.T
}

func newScene(t *testing.T) scene { return scene{catest.Shared(t), t} }

func (s scene) issue(name, requester string) *ca.Certificate {
	key := must(csr.GenerateKey("P-256"))
	request := must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{name}}, key))
	prepared := must(s.Authority.Prepare(s.t.Context(), ca.Request{
		Profile: "tls-server", CSR: request, Requester: requester, Client: "192.0.2.7",
	}))
	return must(s.Authority.Issue(s.t.Context(), prepared, ca.RowChanges{}))
}

func (s scene) page(q whyapi.EventQuery) whyapi.EventPage {
	s.t.Helper()
	page, err := provenance.In(s.DB.Store).Events(s.t.Context(), q)
	if err != nil {
		s.t.Fatalf("Events(%+v): %v", q, err)
	}
	return page
}

// end returns the cursor after the newest entry.
func (s scene) end() *whyapi.Cursor { return s.page(whyapi.EventQuery{Follow: true}).Cursor }

// kinds returns "op kind" of each event.
func kinds(page whyapi.EventPage) (all []string) {
	for _, e := range page.Events {
		all = append(all, e.Op+" "+e.Kind)
	}
	return all
}

func TestSearchNamesAnOperation(t *testing.T) {
	s := newScene(t)
	issued := s.issue("named.example.org", "machine:web")

	found := s.page(whyapi.EventQuery{Name: "NAMED.example"}).Events
	if len(found) != 1 || len(found[0].Names.HSMs) != 1 {
		t.Fatalf("found %+v, want one event with one HSM", found)
	}
	expect.Equal(t, "the outcome", found[0].Outcome, "done")
	expect.Equal(t, "the names", found[0].Names, whyapi.Names{
		Actors: []string{"machine:web"}, Key: "issuing", Purpose: "issuer", Algorithm: "ecdsa-with-SHA256", HSMs: found[0].Names.HSMs,
		Issuer: "issuing", Profile: "tls-server", Serial: issued.Serial, Certificate: []string{"named.example.org"},
	})
	expect.Lacks(t, "the event without personal data", string(must(json.Marshal(found))), "192.0.2.7")
}

func TestAllFiltersMustMatch(t *testing.T) {
	s := newScene(t)
	s.Revoke(t, s.issue("filtered.example.org", "machine:Filtered").Serial, ca.Superseded)

	const issuance, revocation = "certificate intent", "revoke event"
	for what, c := range map[string]struct {
		query whyapi.EventQuery
		want  []string
	}{
		"only the name": {whyapi.EventQuery{}, []string{revocation, issuance}},
		"the actor":     {whyapi.EventQuery{Actor: "filtered"}, []string{issuance}},
		"another actor": {whyapi.EventQuery{Actor: "nobody"}, nil},
		"the key":       {whyapi.EventQuery{Key: "issuing"}, []string{issuance}},
		"another key":   {whyapi.EventQuery{Key: "root"}, nil},
		"the operation": {whyapi.EventQuery{Op: "revoke"}, []string{revocation}},
		"its time":      {whyapi.EventQuery{Since: time.Now().Add(-time.Hour), Until: time.Now()}, []string{revocation, issuance}},
		"earlier":       {whyapi.EventQuery{Until: time.Now().Add(-time.Hour)}, nil},
		"later":         {whyapi.EventQuery{Since: time.Now().Add(time.Hour)}, nil},
	} {
		c.query.Name = "filtered.example.org"
		expect.Equal(t, "the events for "+what, kinds(s.page(c.query)), c.want)
	}
}

func TestUnknownKeyOrOperationIsRefused(t *testing.T) {
	records := provenance.In(catest.Shared(t).DB.Store)
	for reason, q := range map[string]whyapi.EventQuery{"there is no key": {Key: "isuing"}, "is not an operation": {Op: "sign"}} {
		_, err := records.Events(t.Context(), q)
		expect.Error(t, "Events", err, reason)
	}
}

func TestPagesOfASearchJoin(t *testing.T) {
	s := newScene(t)
	var want, got []string
	for range 3 {
		want = slices.Insert(want, 0, s.issue("paged.example.org", "test").Serial)
		s.issue("between.example.org", "test")
	}

	q := whyapi.EventQuery{Name: "paged.", Limit: 2}
	for _, size := range []int{2, 1} {
		page := s.page(q)
		expect.Equal(t, "the size of the page", len(page.Events), size)
		expect.Equal(t, "whether there is more", page.More, size == 2)
		for _, e := range page.Events {
			got = append(got, e.Names.Serial)
		}
		q.Before = page.Before
	}
	expect.Equal(t, "the serials", got, want)
}

func TestFollowerGetsEveryEntryOnce(t *testing.T) {
	s := newScene(t)
	for range 600 {
		must(s.Ledger.Append(t.Context(), audit.Event(audit.OpSession, nil)))
	}

	var next uint64
	q := whyapi.EventQuery{Follow: true, Cursor: &whyapi.Cursor{}}
	for more := true; more; {
		page := s.page(q)
		for _, e := range page.Events {
			if e.Index != next || e.Names.Incomplete {
				t.Fatalf("got %+v, want entry %d with complete names", e, next)
			}
			next++
		}
		q.Cursor = page.Cursor
		more = page.More
	}

	expect.Equal(t, "the entries", next, s.Ledger.Head().Size)
	expect.Equal(t, "the page at the end", s.page(q), whyapi.EventPage{Cursor: q.Cursor})
}

func TestFollowerGetsBothEntriesOfAMatchingOperation(t *testing.T) {
	s := newScene(t)
	cursor := s.end()
	s.issue("other.example.org", "machine:other")
	s.issue("followed.example.org", "machine:followed")

	for _, q := range []whyapi.EventQuery{
		{Actor: "followed", Cursor: cursor}, {Name: "followed", Cursor: cursor},
	} {
		q.Follow = true
		page := s.page(q)
		expect.Equal(t, "the events", kinds(page), []string{"certificate intent", "certificate done"})
		expect.Equal(t, "the names in the closing entry", page.Events[1].Names.Certificate, []string{"followed.example.org"})
		expect.Equal(t, "the cursor", page.Cursor, s.end())
	}
}

func TestFollowerBeginsAtATime(t *testing.T) {
	s := newScene(t)
	s.issue("before.example.org", "test")
	q := whyapi.EventQuery{Follow: true, Op: "certificate", Since: time.Now()}
	s.issue("after.example.org", "test")

	var names []string
	for more := true; more; {
		page := s.page(q)
		for _, e := range page.Events {
			names = append(names, e.Names.Certificate...)
		}
		q.Cursor = page.Cursor
		more = page.More
	}
	expect.Equal(t, "the names", names, []string{"after.example.org", "after.example.org"})
}

func TestCursorOfAnotherHistoryGetsNoEvents(t *testing.T) {
	s := newScene(t)
	end := s.end()
	for what, cursor := range map[string]whyapi.Cursor{
		"a longer log":    {Next: end.Next + 1},
		"a different log": {Next: end.Next - 1, LeafHash: end.LeafHash},
	} {
		page := s.page(whyapi.EventQuery{Follow: true, Cursor: &cursor})
		expect.Contains(t, "the answer for "+what, page.Diverged, "no recovery explains this")
		expect.Equal(t, "the events for "+what, len(page.Events), 0)
	}
}

func TestErasedDataIsWithheld(t *testing.T) {
	s := newScene(t)
	cursor := s.end()
	s.Revoke(t, s.issue("jane.example.org", "test").Serial, ca.Superseded)
	q := whyapi.EventQuery{Follow: true, Cursor: cursor, PersonalData: true}

	done := s.page(q).Events[1]
	expect.Equal(t, "the personal data", done.Personal, map[string][]string{"address": {"192.0.2.7"}, "asked": {"dns:jane.example.org"}})

	must(s.Ledger.Erase(t.Context(), audit.OpeningsOf("jane.example.org"), "request", "test", ""))
	page := s.page(q)
	expect.Lacks(t, "the events", string(must(json.Marshal(page))), "jane")
	expect.Equal(t, "the mark of the erasure", page.Events[1].Names.Erased, true)
	expect.Equal(t, "the remaining personal data", page.Events[1].Personal, map[string][]string{"address": {"192.0.2.7"}})
	expect.Equal(t, "a search for the name", kinds(s.page(whyapi.EventQuery{Name: "jane", PersonalData: true})), nil)
}

func TestInvalidTextDoesNotStopAFollower(t *testing.T) {
	s := newScene(t)
	cursor := s.end()
	entry := audit.Event(audit.OpSession, nil)
	entry.Private = []audit.Private{{Tag: audit.TagAsked, Value: "caf\xe9"}}
	must(s.Ledger.Append(t.Context(), entry))

	_, err := json.Marshal(s.page(whyapi.EventQuery{Follow: true, Cursor: cursor, PersonalData: true}))
	expect.ErrorIs(t, "encoding the page", err, nil)
}

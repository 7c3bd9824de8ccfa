package dbstore_test

import (
	"encoding/hex"
	"slices"
	"testing"
	"time"

	"chancery/audit"
	"chancery/audit/activity"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certsearch"
	"chancery/ca/endpoint"
	"chancery/dbstore/tables"
	"chancery/test/kit/expect"
)

// checkSorted expects the same results in another order, page by page, and their count.
func checkSorted(t *testing.T, s *tables.Store, q ca.Query, order catalog.Order, want []string) {
	t.Helper()

	if n, err := s.Inventory().Count(t.Context(), q); err != nil || n.Number > len(want) || !n.More && n.Number != len(want) {
		t.Errorf("%+v: counted %+v of %d, %v", q.Terms, n, len(want), err)
	}

	var got []string
	var ends []time.Time
	for q.Limit += 20; ; {
		found, next, err := s.Inventory().Sorted(t.Context(), q, order)
		if err != nil || len(got) > len(want) {
			t.Fatalf("%+v by %s: %v after %d of %d", q.Terms, order, err, len(got), len(want))
		}

		for _, c := range found {
			got, ends = append(got, hex.EncodeToString(c.Serial)), append(ends, c.NotAfter)
		}
		if q.Before = next; next == 0 {
			break
		}
	}

	if order == catalog.EndsLast {
		slices.Reverse(ends)
	}

	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) ||
		order != catalog.ByName && !slices.IsSortedFunc(ends, time.Time.Compare) {
		t.Errorf("%+v by %s: %d results, want %d; they end at %v", q.Terms, order, len(got), len(want), ends)
	}
}

// checkNotes writes and reads what people add to the inventory.
func checkNotes(t *testing.T, s *tables.Store, model []*ca.Certificate) {
	ctx, inv, ada := t.Context(), s.Inventory(), catalog.Author{By: "officer:ada", At: benchNow}
	apply := func(p audit.RowChange) {
		t.Helper()
		if err := s.Update(ctx, func(tx audit.Tx) error { return tx.Apply(p, nil) }); err != nil {
			t.Fatal(err)
		}
	}
	if n, err := inv.Count(ctx, ca.Query{}); err != nil || n != (catalog.Count{Number: len(model)}) {
		t.Errorf("counted %+v of all %d, %v", n, len(model), err)
	}
	var lapsed []string
	var last, good *ca.Certificate
	for _, c := range model {
		if c.Is(certsearch.Lapsed, benchNow) {
			lapsed, last = append(lapsed, c.Serial), c
		} else if c.Is(certsearch.Good, benchNow) && !c.Predecessor {
			good = c
		}
	}
	q := ca.Query{At: benchNow, Terms: []certsearch.Term{{Key: certsearch.ByState, Text: string(certsearch.Lapsed)}}}
	for c, want := range map[*ca.Certificate]catalog.Author{last: ada, good: {}} {
		apply(catalog.Dismiss{Done: c.Done, Author: ada})
		if by, err := inv.Dismissal(ctx, c.Done); err != nil || by.By != want.By {
			t.Errorf("dismissed by %v, want %v: %v", by, want, err)
		}
	}
	checkSorted(t, s, q, catalog.EndsLast, lapsed[:len(lapsed)-1])
	apply(catalog.Dismiss{Done: last.Done})
	checkSorted(t, s, q, catalog.EndsLast, lapsed)

	apply(catalog.PutNote{Owner: "Web", Text: "rack 7", Author: ada})
	apply(catalog.PutNote{Owner: "Pay", Author: ada, KeepText: true})
	notes, err := inv.Notes(ctx, [][16]byte{{}, {1}, {2}})
	if err != nil {
		t.Fatalf("Notes: %v", err)
	}
	if len(notes) != 1 {
		t.Fatalf("Notes: got %d notes, want 1: %+v", len(notes), notes)
	}
	expect.Equal(t, "Notes: owner and text", notes[catalog.NoteKey{}].Owner+notes[catalog.NoteKey{}].Text, "Payrack 7")

	checkSorted(t, s, ca.Query{Terms: []certsearch.Term{{Key: certsearch.ByOwner, Text: "web"}}}, catalog.EndsFirst, nil)

	hash, _ := hex.DecodeString(keyOf(good))
	for _, settled := range []bool{false, true} {
		apply(catalog.PutBrowserKey{SPKI: [32]byte(hash), By: good.Requester, At: benchNow, Settled: settled})
		if found, err := inv.UnsavedKeys(ctx, good.Requester, benchNow); err != nil || (len(found) == 0) != settled {
			t.Errorf("settled %t: %d unsaved keys, %v", settled, len(found), err)
		}
	}

	listed, removed := endpoint.Endpoint{Address: "a.test:1"}, endpoint.Endpoint{Address: "b.test:1"}
	apply(endpoint.Put{NewList: true, Results: []endpoint.Result{{Endpoint: removed}}})
	apply(endpoint.Put{NewList: true, Results: []endpoint.Result{{Endpoint: listed}}})
	apply(endpoint.Put{Results: []endpoint.Result{{Endpoint: listed, DER: []byte{1}}, {Endpoint: removed}}})
	all, err := inv.Endpoints(ctx)
	if err != nil {
		t.Fatalf("Endpoints: %v", err)
	}
	if len(all) != 1 {
		t.Fatalf("Endpoints: got %d endpoints, want 1: %+v", len(all), all)
	}
	expect.Equal(t, "Endpoints: Endpoint", all[0].Endpoint, listed)
	if len(all[0].DER) != 1 {
		t.Errorf("Endpoints: got %d bytes of DER, want 1: %+v", len(all[0].DER), all[0].DER)
	}

	// The console's other queries are valid in both dialects; ./test checks their results.
	if _, err := s.ACME().ACMERefusals(ctx, "", "a_%", 1); err != nil {
		t.Errorf("ACMERefusals: %v", err)
	}
	if _, err := s.Users().ProposalsExpiring(ctx, time.Time{}, benchNow, 0, 1); err != nil {
		t.Errorf("ProposalsExpiring: %v", err)
	}
	if _, err := s.Users().ProposalsDone(ctx, "connect-program"); err != nil {
		t.Errorf("ProposalsDone: %v", err)
	}
	if _, _, err := s.Uses().Totals(ctx, activity.Period{To: 1}); err != nil {
		t.Errorf("Totals: %v", err)
	}
	_, err = s.Users().ProposalOfGrant(ctx, [32]byte{})
	expect.ErrorIs(t, "ProposalOfGrant of an unknown grant", err, audit.ErrNotFound)
}

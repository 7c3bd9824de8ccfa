package dbstore_test

import (
	"slices"
	"testing"

	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/dbfaults"
)

func TestMalformedCertificateStopsARebuildOfTheInventory(t *testing.T) {
	n := newProtectedNode(t, nil)
	n.issue(1, sampleEnd)
	n.commit(read(ca.NewPutForeign(sampleHash, ca.ForeignCertificate{Serial: []byte{2}, NotAfter: sampleEnd})))
	rebuild := func() error { return errorOf(n.store.RebuildDerived(t.Context(), nil)) }

	n.tamper("UPDATE foreign_certificate SET der = 'x'")
	expect.Error(t, "an imported certificate", rebuild(), "reading stored certificate 02")

	n.tamper("UPDATE foreign_certificate SET der = NULL; UPDATE certificate SET der = 'x'")
	expect.Error(t, "a certificate of this CA", rebuild(), "reading stored certificate 01")
}

func TestSegmentOfNamesIsIndexedOnceTheInventoryHasPassedIt(t *testing.T) {
	l := newLineage(t)
	inventory := l.s.Inventory()
	inventory.ScaleDown(smallSteps)
	segment := uint64(1) << smallSteps.SegmentBits

	l.entry = segment
	l.issue(0)
	expect.Equal(t, "whether the current segment is indexed", read(inventory.IndexNames(t.Context())), false)

	l.entry = 2 * segment
	l.issue(0)
	expect.Equal(t, "whether it is after the next has begun", read(inventory.IndexNames(t.Context())), l.s.Shared())
}

func TestImportedCertificateIsFoundThroughTheIndexOfNames(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	n.store.Inventory().ScaleDown(smallSteps)

	// A search examines the newest certificates directly, so the wanted one is the oldest.
	var imported []ca.ForeignCertificate
	for serial := byte(1); serial <= 9; serial++ {
		der := n.selfSigned(serial, sampleEnd).Raw
		imported = append(imported, ca.ForeignCertificate{Serial: []byte{serial}, NotAfter: sampleEnd, DER: der})
	}
	n.commit(read(ca.NewPutForeign(sampleHash, imported...)))

	found := findAll(t, n.store, ca.Query{Limit: 9, Terms: []certsearch.Term{{Key: certsearch.ByCN, Text: "host1"}}})
	expect.Equal(t, "the serials", indexesOf(found, func(c ca.StoredCertificate) uint64 { return uint64(c.Serial[0]) }), []uint64{1})
}

func TestPostgresLooksUpATrigramOfAtMostTenRecentNames(t *testing.T) {
	statements := dbfaults.Intercept(t)
	l := newLineage(t)
	l.s.Inventory().ScaleDown(smallSteps)
	for _, name := range slices.Concat(slices.Repeat([]string{"ten eleven"}, 10), []string{"eleven"}) {
		l.add(ca.InventoryRow{CN: name, NotAfter: benchNow, Due: benchNow})
	}

	for word, want := range map[string]bool{"ten": l.s.Shared(), "eleven": false} {
		lookedUp := false
		statements.Replace("SELECT segment, places FROM inventory_part", func(query string) (string, error) {
			lookedUp = true
			return query, nil
		})

		q := ca.Query{Limit: 99, Terms: []certsearch.Term{{Key: certsearch.ByCN, Text: word}}}
		_, _, err := l.s.Inventory().Certificates(t.Context(), q)
		expect.ErrorIs(t, "searching for "+word, err, nil)
		expect.Equal(t, "whether "+word+" is looked up", lookedUp, want)
	}
}

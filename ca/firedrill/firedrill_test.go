package firedrill

import (
	"encoding/json"
	"strings"
	"testing"

	"chancery/ca"
	"chancery/ca/san"
)

// However long names are, a report stays readable.
func TestDrillListIsBounded(t *testing.T) {
	long := &ca.Certificate{Serial: "4f"}
	for range 100 {
		long.Names = append(long.Names, san.Name{Kind: san.URI, Value: "https://" + strings.Repeat("x", 2000)})
	}

	toll := &Toll{}
	d := drill{toll: toll}
	for range 10_000 {
		d.addCase(long, "", "ask again")
	}

	b, err := json.Marshal(toll)
	if err != nil {
		t.Fatal(err)
	}
	if len(b) > 10<<20 || len(toll.Cases) == 0 || len(toll.Cases)+toll.More != 10_000 {
		t.Errorf("%d octets, %d cases and %d more", len(b), len(toll.Cases), toll.More)
	}
}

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

	impact := &Impact{}
	d := drill{impact: impact}
	for range 10_000 {
		d.addCase(long, "", "ask again")
	}

	b, err := json.Marshal(impact)
	if err != nil {
		t.Fatal(err)
	}
	if len(b) > 10<<20 || len(impact.Cases) == 0 || len(impact.Cases)+impact.More != 10_000 {
		t.Errorf("%d octets, %d cases and %d more", len(b), len(impact.Cases), impact.More)
	}
}

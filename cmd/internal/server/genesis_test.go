package server

import (
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
)

func TestOnlyAProductionLedgerIsServed(t *testing.T) {
	for _, dev := range []bool{false, true} {
		leaf, err := audit.Genesis{Dev: dev, Domain: "ca.example"}.Leaf(time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if forProduction(leaf) == dev {
			t.Errorf("started by chancery dev: %v, and for production: %v", dev, forProduction(leaf))
		}
	}
}

func TestHSMsOfGenesisAreCounted(t *testing.T) {
	acts := [][]byte{
		[]byte(quorum.AddHSMAct("m1", "5e71a1", "")),
		[]byte(quorum.AddHSMAct("with a blank", "", "offline")),
		[]byte(quorum.SignRootAct(admin.AddHSM)),
	}
	if n := countAddedHSMs(acts); n != 2 {
		t.Errorf("%d members, want 2", n)
	}
}

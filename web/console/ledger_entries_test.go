package console_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"chancery/audit"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
)

// The drawing Verified against the signed root, and the bundle has all that another program needs.
func TestInclusion(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	page := v.Get("/console/ledger/3").Body.String()
	if !strings.Contains(page, "Verified against the signed root") || strings.Count(page, "<g class=") < 12 {
		t.Errorf("the proof is not drawn:\n%s", page)
	}

	w := v.Get("/console/ledger/3/proof.json")
	var b struct {
		Genesis []byte
		Proof   string
	}
	if err := json.Unmarshal(w.Body.Bytes(), &b); err != nil || string(b.Genesis) != string(f.Ledger.Raw[0]) {
		t.Fatalf("decoding the bundle: %v; want one with entry 0 as its genesis: %s", err, w.Body)
	}

	p, err := audit.ParseProof([]byte(b.Proof))
	if err != nil {
		t.Fatalf("ParseProof: %v", err)
	}
	expect.Equal(t, "ParseProof: Index", p.Index, 3)
	expect.Equal(t, "ParseProof: the entry", string(p.Raw), string(f.Ledger.Raw[3]))

	if w := v.Get("/console/ledger/" + itoa(f.Ledger.Head().Size-1) + "/proof.json"); w.Code != 503 {
		t.Errorf("a proof before its checkpoint: %d", w.Code)
	}
}

func itoa(n uint64) string { b, _ := json.Marshal(n); return string(b) }

// What the ledger says of refusals, sign-ins and erasures can be read at the console.
func TestPrivateEntriesAreShown(t *testing.T) {
	f := NewFixture(t)
	field := func(tag audit.Tag, v []byte) audit.Field { return audit.Field{Tag: tag, Value: v} }
	event := func(op audit.Op, fields ...audit.Field) string {
		i := f.Ledger.Add(audit.Leaf{Kind: audit.KindEvent, Op: op, ID: audit.NewOpID(), Time: Start, Closes: audit.NoIndex,
			Fields: fields})
		return fmt.Sprintf("/console/ledger/%d", i)
	}

	v := f.SignedIn(t)
	for path, want := range map[string][]string{
		event(audit.OpRefusals, field(audit.TagReason, []byte("new-order")), field(audit.TagCount, Uint64(4711)), field(audit.TagAddress,
			make([]byte, 32)), field(audit.TagSince, Uint64(uint64(Start.Unix()))), field(audit.TagRefusal, []byte("acme:unauthorized"))): {
			"Refusal counts", "Reason</dt><dd>acme:unauthorized", "Refused at</dt><dd>new-order", "4,711",
			"<dd>25 Nov 2026, 09:30:00 UTC", "Client address (commitment)"},
		event(audit.OpSession, field(audit.TagOutcome,
			[]byte("signed in"))): {"Sign-in or sign-out", "signed in"},
		event(audit.OpErase, field(audit.TagCount, Uint64(1)),
			field(audit.TagErased, []byte{0, 0, 0, 0, 0, 0, 0, 42, 0, 120})): {"Personal data erased", "42 address"},
	} {
		page := v.Get(path).Body.String()
		for _, w := range want {
			if !strings.Contains(page, w) {
				t.Errorf("%s lacks %q:\n%s", path, w, page)
			}
		}
	}
}

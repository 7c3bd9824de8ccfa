package console_test

import (
	"testing"

	"chancery/audit"
	"chancery/hsmstore"
	. "chancery/test/kit/consoletest"
)

func TestADisabledKeySaysWhoWhenAndWhy(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	for _, reason := range []string{"officer:ada: an earlier test", "officer:bob: laptop stolen: ticket 7"} {
		var fields audit.Fields
		fields.Bytes(audit.TagKey, Hash([]byte("contracts")))
		fields.Text(audit.TagState, "disabled")
		fields.Text(audit.TagReason, reason)
		f.Ledger.Add(audit.Leaf{
			Kind: audit.KindEvent, Op: audit.OpKeyState, ID: audit.NewOpID(), Time: Start, Closes: audit.NoIndex, Fields: fields,
		})
	}
	Lacks(t, Has(t, v.Get("/console/keys/contracts"), 200), `id="disabled"`)

	for i, k := range f.Keys {
		if k.Name == "contracts" {
			f.Keys[i].State = hsmstore.KeyDisabled
		}
	}
	page := Has(t, v.Get("/console/keys/contracts"), 200)
	wantInOrder(t, page, `id="disabled"`, "disabled by bob", `datetime="2026-11-25T09:30`, "Reason: laptop stolen: ticket 7")
}

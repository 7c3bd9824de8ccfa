package quorum_test

import (
	"testing"

	"chancery/admin/quorum"
)

// An act has one spelling, so that a signer cannot be told of one recovery twice.
func FuzzParseRecoverAct(f *testing.F) {
	good := quorum.RecoverAct(348, [32]byte{7}, 340, 371)
	want := quorum.Recovery{Size: 348, Root: [32]byte{7}, Common: 340, Known: 371}
	if got, ok := quorum.ParseRecoverAct(good); !ok || got != want {
		f.Fatalf("ParseRecoverAct(%q) = %+v, %t; want %+v", good, got, ok, want)
	}

	for _, seed := range []string{good, good + " 1", good + " ", "recover-ledger 0348 00 1 2", quorum.RetireAct(), ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, act string) {
		r, ok := quorum.ParseRecoverAct(act)
		if ok && quorum.RecoverAct(r.Size, r.Root, r.Common, r.Known) != act {
			t.Errorf("ParseRecoverAct(%q) = %+v, which is another act", act, r)
		}
	})
}

package evidence

import (
	"strings"
	"testing"

	"chancery/verifier/leaf"
)

func TestAKeyThatWasEverInASoftwareHSMIsMarked(t *testing.T) {
	m := Manifest{Version: Version}
	m.Stated.Devices = map[string]Device{"alpha 1": {"SoftHSM", true}, "alpha 2": {"Luna", false}}

	open := openIn(t, t.TempDir())
	hs := newHSMs(open, theSpan, m)
	ks := newKeys(open, theSpan, Version, hs)

	var index uint64
	add := func(op leaf.Op, values fields) {
		index++
		ks.event(eventAt(index, op, values))
		hs.event(eventAt(index, op, values))
	}
	put := func(op leaf.Op, key, hsm string) {
		add(op, fields{leaf.TagKey: strings.Repeat(key, 32), leaf.TagMember: hsm})
	}

	// The key a moves from software to hardware, which takes over the name alpha. The server knows nothing about beta.
	put(leaf.OpKeyGenerate, "a", "alpha")
	add(leaf.OpHSMAdd, fields{leaf.TagMember: "alpha", leaf.TagSerialNumber: "1"})
	add(leaf.OpHSMAdd, fields{leaf.TagMember: "beta", leaf.TagSerialNumber: "3"})
	put(leaf.OpKeyReplicate, "a", "beta")
	add(leaf.OpHSMState, fields{leaf.TagMember: "alpha", leaf.TagState: "removed"})
	add(leaf.OpHSMAdd, fields{leaf.TagMember: "alpha", leaf.TagSerialNumber: "2"})
	put(leaf.OpKeyGenerate, "b", "alpha")
	put(leaf.OpKeyGenerate, "c", "alpha")
	put(leaf.OpKeyReplicate, "c", "beta")

	ks.finish(theSpan.until)
	hs.finish()
	expectColumn(t, ks.list, "Ever in a software HSM (stated by the server)", "YES: alpha (SoftHSM)", "no", "unknown")
	expectColumn(t, hs.list, "Manufacturer and model (stated by the server)", "unknown", "Luna")
}

package keyops

import (
	"testing"

	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/token"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func TestDestroyKeyRemovesOnlyTheApprovedKey(t *testing.T) {
	tier.Real(t)
	module, session := tokentest.New(t)
	hsm := &Token{Token: &token.Token{Module: module, Session: session}}
	alg, err := keyalg.ByName("P-256")
	if err != nil {
		t.Fatal(err)
	}

	generate := func(name string) protocol.KeyObject {
		o := protocol.KeyObject{ID: protocol.NewKeyID(name), Name: name, Purpose: logformat.PurposeCode, Algorithm: alg.Name}
		created, err := hsm.GeneratePair(o, alg, false)
		if err != nil {
			t.Fatal(err)
		}
		o.SPKI = created.SPKI
		return o
	}
	key := generate("key")
	other := generate("other")

	for reason, change := range map[string]func(*protocol.DestroyKey){
		`not "chancery:code:other"`: func(q *protocol.DestroyKey) { q.Label = other.Label() },
		"it is key key, not other":  func(q *protocol.DestroyKey) { q.Name = other.Name },
		"belongs to another key":    func(q *protocol.DestroyKey) { q.Pin.SPKI = other.SPKI },
	} {
		q := key.Destruction()
		change(&q)
		expect.Error(t, "DestroyKey", hsm.DestroyKey(q), reason)

		_, err := hsm.FindLabelled(key)
		expect.Outcome(t, "the key after a refusal", err, "")
	}

	expect.Outcome(t, "the unchanged request", hsm.DestroyKey(key.Destruction()), "")
}

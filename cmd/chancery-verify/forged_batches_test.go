package main_test

import (
	"encoding/binary"
	"slices"
	"testing"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/test/kit/program"
)

// chancery-verify bounds what is signed under the intent of a batch, as the server's verifier does.
func TestVerifyBatches(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		op      audit.Op
		n       uint64
		tries   uint32
		says    string // "": nothing is wrong
		closing bool   // is what is wrong
	}{
		"good":       {audit.OpOCSP, 3, 4, "", false},
		"fewer":      {audit.OpOCSP, 3, 2, "2 attempts for a batch of 3", true},
		"more":       {audit.OpOCSP, 3, 10, "10 attempts for a batch of 3", true},
		"endless":    {audit.OpOCSP, 1 << 40, 3, "batch of", false},
		"signatures": {audit.OpCMS, 3, 3, "batch of 3", false},
	} {
		t.Run(name, func(t *testing.T) {
			l := newMade(t, nil)
			key, purpose := []byte("a key"), audit.PurposeOCSP
			if c.op == audit.OpCMS {
				purpose = audit.PurposeDocument
			}

			raw := l.proposal(func(p *quorum.Proposal) { p.Acts = append(p.Acts, "generate-key docs ocsp P-256") })
			l.propose(raw)
			_, grant := l.grant(raw, l.approve(raw, 0), l.approve(raw, 2))
			l.born(grant, key, purpose)

			intent := l.intent(c.op, purpose, key, []byte("root"), func(f *audit.Fields) {
				f.Uint64(audit.TagBatch, c.n)
			})
			done := l.closing(audit.KindDone, intent, []byte("sig"), []byte("answers"), func(_ *audit.Leaf, f *audit.Fields) {
				*f = slices.DeleteFunc(*f, func(f audit.Field) bool { return f.Tag == audit.TagAttempts })
				f.List(audit.TagAttempts, []byte("alpha"), binary.BigEndian.AppendUint32(nil, c.tries))
			})
			l.mark()

			dir := l.finish()
			switch {
			case c.says == "":
				program.VerifyExport(t, 0, dir)
			case c.closing:
				broken(t, done, c.says, dir)
			default:
				broken(t, intent, c.says, dir)
			}
		})
	}
}

package audit_test

import (
	"errors"
	"math"
	"testing"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// within reports whether n is in one of the ranges, each given by its first and last number.
func within(n int, ranges ...[2]int) bool {
	for _, r := range ranges {
		if n >= r[0] && n <= r[1] {
			return true
		}
	}
	return false
}

// The ranges are the tables of release 0.2.0. So a number that is added without a line in laterForms fails here.
func TestEveryLaterNumberHasALaterFormat(t *testing.T) {
	for n := 1; n <= math.MaxUint8; n++ {
		ofOp := audit.Leaf{Op: audit.Op(n)}
		if ofOp.CheckKnown() == nil {
			released := within(n, [2]int{1, 20}, [2]int{32, 72}, [2]int{80, 84})
			expect.Equal(t, "0.2.0 reads "+ofOp.Op.String(), ofOp.Format() == audit.Format1, released)
		}

		var f audit.Fields
		f.Uint8(audit.TagPurpose, uint8(n))
		ofPurpose := audit.Leaf{Op: audit.OpKeyGenerate, Fields: f}
		if ofPurpose.CheckKnown() == nil {
			expect.Equal(t, "0.2.0 reads "+audit.Purpose(n).String(), ofPurpose.Format() == audit.Format1, n <= 12)
		}
	}

	for n := 158; n < 0x8000; n++ {
		l := audit.Leaf{Kind: audit.KindEvent, Op: audit.OpSession, Closes: audit.NoIndex}
		l.Time = l.Time.AddDate(2026, 0, 0)
		l.Fields = []audit.Field{{Tag: audit.Tag(n), Value: []byte{1}}}
		if _, err := l.Encode(); !errors.Is(err, audit.ErrNewer) && l.Format() < audit.Format3 {
			t.Errorf("the mandatory tag %d has format %d, want %d or later", n, l.Format(), audit.Format3)
		}
	}
}

func TestFormatOfRelaxedRules(t *testing.T) {
	for name, c := range map[string]struct {
		tag   audit.Tag
		value string
		want  audit.Format
	}{
		"ML-DSA-65":           {audit.TagAlgorithm, "\x30\x0b\x06\x09\x60\x86\x48\x01\x65\x03\x04\x03\x12", audit.Format2},
		"ECDSA with SHA3-256": {audit.TagAlgorithm, "\x30\x0b\x06\x09\x60\x86\x48\x01\x65\x03\x04\x03\x0a", audit.Format1},
		"a mount":             {audit.TagPolicyKind, "mount", audit.Format2},
		"a profile":           {audit.TagPolicyKind, "profile", audit.Format1},
	} {
		l := audit.Leaf{Fields: []audit.Field{{Tag: c.tag, Value: []byte(c.value)}}}
		expect.Equal(t, "the format of "+name, l.Format(), c.want)
	}
}

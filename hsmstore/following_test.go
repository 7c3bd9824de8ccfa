package hsmstore_test

import (
	"testing"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyuse"
)

// A signer raises the alarm for a use whose intent has an operation that it does not expect.
func TestSignerKnowsTheOperationsOfEachKindOfMessage(t *testing.T) {
	for op := range audit.Op(200) {
		for kind := keyuse.KindCertificate; kind <= keyuse.KindSSH; kind++ {
			want := hsmstore.KindOfOpForTest(op) == kind || op == audit.OpCode && kind == keyuse.KindText
			if got := keyuse.KindNamed(kind.String()).IsAnnouncedBy(uint16(op)); got != want {
				t.Errorf("IsAnnouncedBy(%s) of kind %q = %t, want %t", op, kind, got, want)
			}
		}
	}
}

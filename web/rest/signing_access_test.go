package rest_test

import (
	"context"
	"encoding/json"
	"testing"

	"chancery/admin"
	. "chancery/test/kit/webtest"
)

// A signature is shown to the requester. Others may use the key too, and guess an Idempotency-Key.
func TestSignatureOfOthers(t *testing.T) {
	f := NewFixture(t)
	for who, want := range map[string]int{Token: 200, "role:signer": 404} {
		if status, _ := f.As(who, Call{Path: "/api/v1/sign/requests/" + SignatureID}); status != want {
			t.Errorf("%s gets %d, want %d", who, status, want)
		}
	}
}

// decided is an approval service whose officers have allowed a signature with the key document.
type decided struct{ Approvals }

func (decided) Show(context.Context, string) (*admin.Approval, error) {
	a := FakeProposal()
	a.Asked.Action, a.Asked.Requester = admin.SignFile, "machine:robot/officer:ada"
	a.Result = Must(json.Marshal(map[string][]byte{"id": append([]byte{1}, make([]byte, 31)...)}))
	return a, nil
}

// Someone who lost access to a key while officers decided does not get a signature from it any more.
func TestAttack_SignatureOfLostKey(t *testing.T) {
	f := NewFixture(t, func(c *Parts) { c.Approvals = decided{c.Approvals} })
	for who, want := range map[string]int{"role:signer,key=document": 200, "role:signer,key=other": 404} {
		if status, _ := f.As(who, Call{Path: "/api/v1/sign/requests/" + ApprovalID}); status != want {
			t.Errorf("ATTACK WORKED, or who asked gets nothing: %s: %d, want %d", who, status, want)
		}
	}
}

package signing_test

import (
	"context"
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/signing"
	"chancery/test/kit/expect"
)

func signerOf(key, name string) admin.Principal {
	return admin.Principal{Kind: admin.ByServiceAccount, Name: name, Assignments: []rbac.Assignment{{Role: rbac.Signer, Key: key}}}
}

// oneRequest has one finished request of machine:ci for the key release, and its signature.
type oneRequest struct{ action string }

func (oneRequest) Propose(context.Context, admin.Ask) (*admin.Approval, error) {
	return &admin.Approval{}, nil
}

func (r oneRequest) Show(context.Context, string) (*admin.Approval, error) {
	result := `{"id": "` + base64.StdEncoding.EncodeToString(make([]byte, 32)) + `"}`
	return &admin.Approval{
		State: admin.Done, Result: []byte(result), Asked: quorum.Proposal{Action: r.action, Requester: "machine:ci"},
	}, nil
}

func (oneRequest) Find(context.Context, [32]byte) (*signing.Signature, error) {
	return &signing.Signature{Key: "release", Requester: "machine:ci"}, nil
}

func TestOrderNeedsTheRoleForItsKey(t *testing.T) {
	by := admin.Caller{Principal: signerOf("release", "ci"), Address: "192.0.2.7"}

	order, err := signing.Order{Key: "release", Requester: "officer:ada"}.For(by)
	if err != nil || order.Requester != "machine:ci" || order.Name != "ci" || order.Client != by.Address {
		t.Errorf("For(own key) = %+v, %v; want an order of machine:ci", order, err)
	}

	_, err = signing.Order{Key: "other"}.For(by)
	if _, forbidden := errors.AsType[*admin.PermissionError](err); !forbidden {
		t.Errorf("For(other key) = %v, want a PermissionError", err)
	}
}

func TestSingleSignOnCannotRequestASignature(t *testing.T) {
	requests := signing.Requests{Approvals: oneRequest{}}
	_, err := requests.Ask(t.Context(), admin.Principal{Kind: admin.ByOIDC}, signing.Order{}, "")
	expect.Error(t, "Ask", err, string(rbac.Propose))
}

func TestOnlyItsRequesterCollectsASignature(t *testing.T) {
	requests := signing.Requests{Approvals: oneRequest{admin.SignFile}, Signatures: oneRequest{}}
	find := func(by admin.Principal, id string) error {
		_, err := requests.Find(t.Context(), by, id)
		return err
	}

	for _, id := range []string{strings.Repeat("00", 32), "a request"} {
		expect.ErrorIs(t, "the requester", find(signerOf("release", "ci"), id), nil)
		expect.ErrorIs(t, "another signer", find(signerOf("release", "other"), id), signing.ErrNoRequest)
		expect.ErrorIs(t, "the requester, who has lost the role", find(signerOf("other", "ci"), id), signing.ErrNoRequest)
	}

	requests.Approvals = oneRequest{admin.GenerateKey}
	expect.ErrorIs(t, "a request for something else", find(signerOf("release", "ci"), "a request"), signing.ErrNoRequest)
}

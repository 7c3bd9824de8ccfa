package rest_test

import (
	"encoding/base64"
	"fmt"
	"testing"

	"chancery/admin"
	"chancery/test/kit/expect"
	. "chancery/test/kit/webtest"
)

// What is asked for reaches the approval service as it was sent, and what the approval service says reaches the client.
func TestApprovalRoutes(t *testing.T) {
	f := NewFixture(t)
	b := f.Parts.Approvals.(*FakeApprovals)
	w := f.Do(Call{
		Method: "POST", Path: "/api/v1/keys",
		Body: `{"name": "k1", "purpose": "code", "algorithm": "P-256", "officer": "ada", "proposal": "AQI=", "signature": "Aw=="}`,
	})
	m := Decode(t, w)
	if w.Code != 202 {
		t.Fatalf("requesting a key: status %d, want 202: %s", w.Code, w.Body)
	}
	expect.Equal(t, "Location", w.Header().Get("Location"), PublicURL+"/api/v1/approvals/"+ApprovalID)
	expect.Equal[any](t, "id", m["id"], ApprovalID)
	expect.Contains(t, "approve", m["approve"].(string), "chancery approve sign "+ApprovalID)

	a := b.Asked
	expect.Equal(t, "what the board was asked: Action", a.Action, admin.GenerateKey)
	expect.Equal(t, "what the board was asked: Parameters", string(a.Parameters),
		`{"name":"k1","purpose":"code","algorithm":"P-256"}`)
	expect.Equal(t, "what the board was asked: Officer", a.Officer, "ada")
	expect.Equal(t, "what the board was asked: Proposal", string(a.Proposal), "\x01\x02")
	expect.Equal(t, "what the board was asked: Signature", string(a.Signature), "\x03")

	w = f.Do(Call{Path: "/api/v1/approvals/" + ApprovalID})
	m = Decode(t, w)
	if raw, err := base64.StdEncoding.DecodeString(m["proposal"].(string)); err != nil || string(raw) != string(FakeProposal().Proposal) {
		t.Errorf("decoding the member proposal = %x, %v; want the bytes that the board made", raw, err)
	}

	f.Do(Call{
		Method: "POST", Path: "/api/v1/approvals/" + ApprovalID + "/votes",
		Body: `{"officer": "ada", "decision": "approve", "signature": "MAA="}`,
	})
	if string(b.Voted) != "\x30\x00" {
		t.Errorf("the board got the signature %x, want 3000", b.Voted)
	}

	for _, c := range []struct {
		path, body, field, parameter, says string
	}{
		{"/api/v1/approvals/" + ApprovalID + "/votes", `{"officer": "eve", "decision": "approve", "signature": ""}`, "/officer",
			"", "no officer"},
		{"/api/v1/approvals/" + ApprovalID + "/votes", `{"officer": "ada", "decision": "request", "signature": ""}`, "/decision", "",
			"approve, reject"},
		{"/api/v1/approvals/" + ApprovalID + "/votes", `{"approved": true}`, "/approved", "", "officer, decision, signature"},
		{"/api/v1/keys", `{"id": "x"}`, "/id", "", "name, purpose, algorithm, members, officer, proposal, signature, lifetime"},
		{"/api/v1/keys", `{"name": "k1", "lifetime": 604801}`, "/lifetime", "", "from 1 to 604800"},
		{"/api/v1/keys", `{"name": "k1", "lifetime": "1h"}`, "/lifetime", "", "a whole number"},
		{"/api/v1/approvals/zz/cancel", "", "", "id", "no proposal"},
	} {
		p := Decode(t, f.Do(Call{Method: "POST", Path: c.path, Body: c.body}))
		field, _ := p["field"].(string)
		parameter, _ := p["parameter"].(string)
		what := fmt.Sprintf("POST %v with %v", c.path, c.body)
		expect.Equal(t, what+": field", field, c.field)
		expect.Equal(t, what+": parameter", parameter, c.parameter)
		expect.Contains(t, what+": detail", p["detail"].(string), c.says)
	}
}

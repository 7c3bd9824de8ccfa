package approvals_test

import (
	"encoding/base64"
	"strings"
	"testing"

	"chancery/admin"
	. "chancery/test/kit/webtest"
)

// What is asked for reaches the board as it was sent, and what the board says reaches the client.
func TestApprovalRoutes(t *testing.T) {
	f := NewFixture(t)
	b := f.Parts.Approvals.(*FakeBoard)
	w := f.Do(Call{
		Method: "POST", Path: "/api/v1/keys",
		Body: `{"name": "k1", "purpose": "code", "algorithm": "P-256", "officer": "ada", "proposal": "AQI=", "signature": "Aw=="}`,
	})
	m := Decode(t, w)
	if w.Code != 202 || w.Header().Get("Location") != PublicURL+"/api/v1/approvals/"+ApprovalID || m["id"] != ApprovalID ||
		!strings.Contains(m["approve"].(string), "chancery approve sign "+ApprovalID) {
		t.Errorf("%d %v %s", w.Code, w.Header(), w.Body)
	}
	if a := b.Asked; a.Action != admin.GenerateKey || string(a.Parameters) != `{"name":"k1","purpose":"code","algorithm":"P-256"}` ||
		a.Officer != "ada" || string(a.Proposal) != "\x01\x02" || string(a.Signature) != "\x03" {
		t.Errorf("asked %+v", a)
	}

	w = f.Do(Call{Path: "/api/v1/approvals/" + ApprovalID})
	m = Decode(t, w)
	if raw, err := base64.StdEncoding.DecodeString(m["proposal"].(string)); err != nil || string(raw) != string(FakeProposal().Proposal) {
		t.Errorf("proposal: %v", err)
	}

	f.Do(Call{
		Method: "POST", Path: "/api/v1/approvals/" + ApprovalID + "/votes",
		Body: `{"officer": "ada", "decision": "approve", "signature": "MAA="}`,
	})
	if string(b.Voted) != "\x30\x00" {
		t.Errorf("signature %x", b.Voted)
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
		if field != c.field || parameter != c.parameter || !strings.Contains(p["detail"].(string), c.says) {
			t.Errorf("%s %s: %v", c.path, c.body, p)
		}
	}
}

package auditwhy

import (
	"encoding/hex"
	"strings"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/audit/activity"
)

// ciphertextReport is the history of a ciphertext: the use that made it, or the first decryption of a ciphertext for an RSA key.
type ciphertextReport struct {
	Kind   string `json:"kind"`
	ID     string `json:"id"`
	Action string `json:"action"` // as the log names it
	Tenant string `json:"tenant_key,omitempty"`
	caller
	Policy *policyInForce `json:"policy,omitempty"`
	keyUse

	ofRSA bool
}

func explainCiphertext(q whyapi.Question, u *provedUse) (Report, error) {
	id := strings.ToLower(q.Serial)
	if q.Ciphertext != nil {
		id = q.Ciphertext.ID
	}

	uses, err := u.listed()
	if err != nil {
		return nil, err
	}
	own := uses.List[u.Position]
	if !u.intent.Op.Confidential() || hex.EncodeToString(own.Subject) != id {
		return nil, u.notRecording("ciphertext")
	}

	r := &ciphertextReport{
		Kind: "ciphertext", ID: id, Action: own.Action, Tenant: u.Tenant, keyUse: u.keyUse(nil), ofRSA: u.intent.Op != audit.OpSeal,
	}
	if r.caller, err = u.caller(); err != nil {
		return nil, err
	}
	if r.Policy, err = u.policy(); err != nil {
		return nil, err
	}

	return r, nil
}

func (r *ciphertextReport) rows(t *table) {
	t.row("ciphertext", "%s; chancery audit list --ciphertext lists all its uses", r.ID)
	if r.ofRSA {
		t.row("action", "its first decryption; anybody can encrypt to an RSA key, so no entry says who did")
	} else {
		t.row("action", "%s", activity.Word(r.Action))
	}
	if r.Tenant != "" {
		t.row("tenant key", "%s", r.Tenant)
	}

	r.caller.rows(t)
	r.Policy.rows(t)
	r.keyUse.rows(t)
}

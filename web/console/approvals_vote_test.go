package console_test

import (
	"fmt"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	. "chancery/test/kit/consoletest"
)

// WEB-18: what is posted about a proposal must be about the bytes and the decision that the
// server knows; nobody decides what they asked for.
func TestAttack_WEB_18_Votes(t *testing.T) {
	f := Busy(t)
	own := f.Approvals.Proposals[0]
	theirs := f.Approvals.Put("officer:bob", admin.GenerateKey,
		`{"name":"other","purpose":"code","algorithm":"P-256"}`, quorum.GenerateKeyAct("other", "code", "P-256", nil))
	v := f.As(t, "ada")
	token := f.FormTokenOf(v)
	d := func(decision quorum.Decision, a *admin.Approval) string {
		sum := quorum.ApprovalDigest(decision, a.Proposal)
		return fmt.Sprintf("%x", sum)
	}

	answer := Passkeys()["ada"].Answer(make([]byte, 32))
	post := func(on *admin.Approval, pairs ...string) int {
		return v.Post("/console/approvals/"+on.ID+"/vote", append([]string{"form_token", token, "assertion", answer}, pairs...)...).Code
	}
	if code := post(own, "decision", "approve", "digest", d(quorum.Approve, own),
		"fingerprint", quorum.Fingerprint(own.Proposal)); code != 403 {
		t.Errorf("an own request was approved: %d", code)
	}
	if body := v.Get("/console/approvals/" + own.ID).Body.String(); strings.Contains(body, `id="approve"`) ||
		!strings.Contains(body, `id="own"`) {
		t.Error("an own request has a button")
	}

	for name, pairs := range map[string][]string{
		"bytes of another": {"decision", "approve", "digest", d(quorum.Approve, own), "fingerprint",
			quorum.Fingerprint(theirs.Proposal)},
		"fingerprint of another": {"decision", "approve", "digest", d(quorum.Approve, theirs), "fingerprint",
			quorum.Fingerprint(own.Proposal)},
		"shows reject, approves": {"decision", "approve", "digest", d(quorum.Reject, theirs), "fingerprint",
			quorum.Fingerprint(theirs.Proposal)},
		"no digest":      {"decision", "approve", "fingerprint", quorum.Fingerprint(theirs.Proposal)},
		"no fingerprint": {"decision", "approve", "digest", d(quorum.Approve, theirs)},
	} {
		if code := post(theirs, pairs...); code != 409 {
			t.Errorf("a vote with %s: status %d, want 409", name, code)
		}
	}

	for _, word := range []string{"", "request", "Approve", "1"} {
		if code := post(theirs, "decision", word, "digest", d(quorum.Request, theirs),
			"fingerprint", quorum.Fingerprint(theirs.Proposal)); code != 400 {
			t.Errorf("the decision %q: status %d, want 400", word, code)
		}
	}

	// the approval service of this fixture takes none
	if code := post(theirs, "decision", "approve", "digest", d(quorum.Approve, theirs),
		"fingerprint", quorum.Fingerprint(theirs.Proposal)); code != 422 {
		t.Errorf("a signature that the board refuses: %d", code)
	}
	if w := v.Post("/console/approvals/ask", "form_token", token, "action", admin.GenerateKey,
		"parameters", "7b7d", "proposal", fmt.Sprintf("%x", theirs.Proposal), "digest", d(quorum.Approve, theirs),
		"fingerprint", quorum.Fingerprint(theirs.Proposal), "assertion", answer); w.Code != 409 {
		t.Errorf("asking with the digest of an approval: %d", w.Code)
	}

	// Only the requester can cancel.
	if w := v.Post("/console/approvals/"+theirs.ID+"/cancel", "form_token", token); w.Code != 403 || len(f.Approvals.Cancelled) != 0 {
		t.Errorf("somebody else's request was cancelled: %d", w.Code)
	}
	if w := v.Post("/console/approvals/"+own.ID+"/cancel", "form_token", token); w.Code != 303 || len(f.Approvals.Cancelled) != 1 {
		t.Errorf("cancelling: status %d, want 303 and one cancelled request", w.Code)
	}
}

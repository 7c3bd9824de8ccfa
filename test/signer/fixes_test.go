package signer

import (
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// pendingFixes returns the IDs of the server's own requests whose reasons mention a text.
func pendingFixes(p *site.WithSigner, text string) (ids []string) {
	var pending struct {
		Approvals []struct {
			ID, Requester string
			Parameters    struct{ Reason string }
		}
	}
	p.Get("approvals?state=pending", &pending)

	for _, a := range pending.Approvals {
		if a.Requester == "server" && strings.Contains(a.Parameters.Reason, text) {
			ids = append(ids, a.ID)
		}
	}
	return ids
}

func awaitFix(p *site.WithSigner, text string) string {
	p.T.Helper()
	await.Until(p.T, "the server has made its request about "+text, func() bool { return len(pendingFixes(p, text)) == 1 })
	return pendingFixes(p, text)[0]
}

func TestServerRequestsAFixUntilItIsDecided(whole *testing.T) {
	whole.Parallel()
	p := site.NewWithSigner(whole)
	t := story.Of(whole)
	p.Found()

	// As Connect wrote them up to 0.5.0.
	guard := func(name string) {
		act(p, apply(p, "provisioners/"+name, `{"names": {"permit": ["`+name+`.lab.example"]}, "external_account_required": true}`)...)
	}
	statusSays := func(text string, want bool) {
		await.Until(t, "status is up to date about "+text, func() bool {
			out, _ := p.Try("status", "--json")
			return strings.Contains(out, text) == want
		})
	}

	t.Step("an approved fix ends its finding", func() {
		guard("web")
		id := awaitFix(p, "provisioner web ")
		statusSays("approve sign "+id, true)

		expect.Equal(t, "the request", p.Approve(id).State, "done")
		p.Says(0, `"exclusive": true`, "policy", "show", "provisioner", "web")
		statusSays("acme-names-shared", false)
	})

	t.Step("a rejected fix is not requested again", func() {
		guard("shop")
		id := awaitFix(p, "provisioner shop ")
		for _, officer := range []string{"alice", "bob"} {
			p.Try(append([]string{"approve", "reject", id, "--reason", "shared"}, as(p, officer)...)...)
		}
		p.Says(0, "rejected", "approve", "show", id)

		guard("later")
		awaitFix(p, "provisioner later ")
		expect.Equal(t, "the requests for shop", len(pendingFixes(p, "provisioner shop ")), 0)
		statusSays("provisioner shop", false)
	})

	t.Step("one user cannot end a finding by cancelling its request", func() {
		id := awaitFix(p, "provisioner later ")
		p.Run(0, "approve", "cancel", id)

		guard("last")
		awaitFix(p, "provisioner last ")
		statusSays("chancery policy edit provisioner later", true)
		expect.Equal(t, "the requests for later", len(pendingFixes(p, "provisioner later ")), 0)
	})

	t.Step("the list of names is changed with one command, which a refusal names", func() {
		act(p, "names", "add", "lab.example", "old.example")
		act(p, "names", "remove", "old.example")
		expect.Lacks(t, "names list", p.Run(0, "names", "list"), "old.example")

		out, _ := p.Try("cert", "issue", "www.old.example", "--out", filepath.Join(t.TempDir(), "www"))
		expect.Contains(t, "cert issue", out, "chancery names add old.example")

		_, shown := decide(p, "connect", "other", "--for", "acme", "--domains", "a.lab.example,new.example")
		expect.Contains(t, "the request of connect", shown, "the whole CA certifies, to allow new.example.")
		p.Says(0, "new.example", "names", "list")
	})

	t.Step("the default directory is closed with one command", func() {
		act(p, "acme", "provisioner", "close", "default")
		p.Says(0, "closed", "acme", "provisioner", "list")
	})

	t.Step("any name, chosen on purpose, is weak and is not questioned", func() {
		act(p, apply(p, "server/names", `{}`)...)
		statusSays("chancery names add DOMAIN", true)
		expect.Equal(t, "the requests for a list", len(pendingFixes(p, "any name")), 0)
	})
}

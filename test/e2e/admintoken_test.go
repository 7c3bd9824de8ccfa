package e2e

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// staffed is a production CA with the officers alice, bob and carol, of whom two must approve.
type staffed struct{ *site.OnDevices }

func newStaffed(t *testing.T) staffed {
	p := staffed{site.NewOnDevices(t)}
	p.Hsm = site.PlainHSM(t, p.path("hsm"))
	p.ConfigureHSMs(p.Hsm.HSM("one") + p.Hsm.Ceremony)
	p.Init("--officer", "carol="+p.newKey("carol"))
	p.Start()
	return p
}

func (p staffed) path(name string) string { return filepath.Join(p.Dir, name) }

// newKey creates a user's CLI key, and returns the file with its public half.
func (p staffed) newKey(name string) string {
	program.Must(p.T, nil, p.Bin, "people", "new-key", name, "--out", p.path(name+".pem"))
	return p.path(name + ".pem.pub")
}

// as runs a command with a user's CLI key, and expects an exit code.
func (p staffed) as(user string, want int, args ...string) string {
	p.T.Helper()

	login := []string{"--server", p.S.URL(""), "--roots", p.path("root.pem"), "--officer", user, "--officer-key", p.path(user + ".pem")}
	out, code := program.Run(p.T, nil, p.Bin, slices.Concat(args, login)...)
	if code != want {
		p.T.Fatalf("%v as %s: exit code %d, want %d\n%s", args, user, code, want, out)
	}
	return out
}

// decide has one user make a request, and two others approve it.
func (p staffed) decide(requester, first, second string, args ...string) {
	p.T.Helper()

	var request struct{ ID string }
	if err := json.Unmarshal([]byte(site.LastObject(p.as(requester, 5, append(args, "--json")...))), &request); err != nil {
		p.T.Fatal(err)
	}
	p.as(first, 0, "approve", "sign", request.ID)
	p.as(second, 0, "approve", "sign", request.ID, "--wait")
}

// tokenOfNewAccount creates a service account with the admin token.
func (p staffed) tokenOfNewAccount(name string) string {
	p.Run(0, "service-account", "create", name, "--role", "registration-officer", "--out", p.path(name+".token"))
	return strings.TrimSpace(p.S.ReadFile(p.path(name + ".token")))
}

func TestRevokedAdminTokenStaysRevoked(t *testing.T) {
	t.Parallel()
	p := newStaffed(t)
	shop := p.tokenOfNewAccount("shop")

	status, _ := p.Try("status")
	expect.Contains(t, "status", status, "chancery service-account adopt shop")
	out, _ := p.Try("workload", "revoke", "admin-token")
	expect.Contains(t, "workload revoke", out, "chancery service-account revoke admin-token")
	expect.Contains(t, "trace", p.Run(0, "trace", "admin-token"), "admin-token")

	p.S.Stop()
	database := strings.TrimPrefix(p.Database, "sqlite:")
	site.CopyDatabase(t, database, p.path("older.db"))
	p.Start()

	p.as("alice", 0, "service-account", "revoke", "admin-token", "--reason", "leaked")
	p.Run(4, "whoami")
	_, err := p.S.Issue(p.S.Client(), shop, "shop.example.lab")
	expect.Error(t, "a certificate for an account of the revoked token", err, "401")

	// The database is rolled back to before the revocation, and recovered.
	p.S.Stop()
	site.CopyDatabase(t, p.path("older.db"), database)
	request := p.path("request.json")
	program.Must(t, nil, p.Bin, "recover", "audit-log-only", "--config", p.Config, "--request", request, "--reason", "a rollback")
	for _, name := range []string{"alice", "bob"} {
		program.Must(t, nil, p.Bin, "approve", "sign", "--file", request, "--officer", name, "--officer-key", p.path(name+".pem"))
	}
	out = program.Must(t, nil, p.Bin, "recover", "audit-log-only", "--config", p.Config, "--warrant", request)
	expect.Contains(t, "the recovery", out, "the admin token is revoked")

	p.S = p.Serve()
	p.Run(4, "whoami")

	p.decide("alice", "bob", "carol", "service-account", "adopt", "shop")
	_, err = p.S.Issue(p.S.Client(), shop, "shop.example.lab")
	expect.ErrorIs(t, "a certificate for the transferred account", err, nil)

	program.Must(t, nil, p.Bin, "audit", "export", "--config", p.Config, "--out", p.path("export"))
	program.VerifyExport(t, 0, p.path("export"))
}

func TestCASurvivesTheLossOfAnyOnePerson(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	p := newStaffed(t)

	p.decide("alice", "bob", "carol", "people", "add", "ada", "--public-key", p.newKey("ada"), "--role", "administrator")
	p.Run(4, "whoami")

	// The administrator is lost. The officers alone remove her, and appoint another.
	p.decide("bob", "alice", "carol", "people", "remove", "ada")
	p.Run(4, "whoami")
	expect.Contains(t, "a removal that leaves nobody to ask", p.as("alice", 1, "people", "remove", "carol"), "could be approved afterwards")
	p.decide("carol", "alice", "bob", "people", "add", "dan", "--public-key", p.newKey("dan"), "--role", "administrator")

	// An officer is lost. The administrator asks the other two for a replacement.
	p.decide("dan", "alice", "bob", "people", "remove", "carol")
	p.decide("dan", "alice", "bob", "people", "add", "eve", "--public-key", p.newKey("eve"), "--role", "crypto-officer")
	p.decide("dan", "eve", "bob", "people", "remove", "alice")
}

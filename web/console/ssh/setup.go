package ssh

import (
	"net/http"
	"strings"

	"chancery/admin"
	"chancery/feature/connect"
	"chancery/internal/refusal"
	"chancery/sshca"
	"chancery/web/console/kit"
)

var setupFields = []string{"name", "users", "domain", "hosts", "algorithm", "reason"}

// otherAlgorithms are offered besides the default.
var otherAlgorithms = []string{"P-384", "P-521", "RSA-3072", "RSA-4096", "Ed25519"}

// setupPage is GET /console/ssh/setup.
func setupPage(w http.ResponseWriter, r *kit.Request) error {
	return showSetup(w, http.StatusOK, r.View("ssh", "ssh.setup", nil))
}

func showSetup(w http.ResponseWriter, status int, v *kit.View) error {
	return bundle.Show(w, status, "setupssh", v.With(kit.Choices(otherAlgorithms, v.Sent("algorithm"))))
}

// setup is POST of the same path: it drafts the one request for a CA and its keys.
func (pg *Pages) setup(w http.ResponseWriter, r *kit.Request) error {
	field := func(name string) string { return strings.TrimSpace(r.Fields.Get(name)) }
	reject := func(field, message string) error {
		v := r.View("ssh", "ssh.setup", nil)
		v.Reject(field, message)
		return showSetup(w, http.StatusUnprocessableEntity, v)
	}

	if field("users")+field("hosts") == "" {
		return reject("users", r.Lang.Text("ssh.setup.nobody"))
	}

	document, err := sshca.Outline{Users: []string{field("users")}, Domain: field("domain"), Hosts: []string{field("hosts")}}.Document()
	if err != nil { // the text is not UTF-8
		return kit.ErrBadForm
	}

	wish := connect.Wish{Name: field("name"), Use: sshca.Use, Provisioner: document, Algorithm: field("algorithm")}
	p, err := pg.Planner.Plan(r.Context(), r.Session.Principal.Requester(), wish)
	if refused := refusal.As(err); refused != nil {
		return reject(setupFieldOf(refused), r.Lang.Message(refused.Detail))
	}
	if err != nil {
		return err
	}
	if p.IsFulfilled() {
		return reject("name", r.Lang.Text("ssh.setup.fulfilled"))
	}

	return pg.Drafts.Show(w, r, "ssh", admin.ConnectProgram, p)
}

// setupFieldOf returns where a refusal is shown. That of the CA as a whole is above the form.
func setupFieldOf(refused *refusal.Error) string {
	if refused.Field == "name" || refused.Field == "algorithm" {
		return refused.Field
	}
	return "ca"
}

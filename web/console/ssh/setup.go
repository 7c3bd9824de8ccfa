package ssh

import (
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/feature/connect"
	"chancery/internal/refusal"
	"chancery/sshca"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

var setupFields = []string{"name", "users", "domain", "hosts", "algorithm", "reason"}

// pickedUsers is the field of the users who are ticked. The field users has the patterns that are typed.
const pickedUsers = "users.picked"

// otherAlgorithms are offered besides the default.
var otherAlgorithms = []string{"P-384", "P-521", "RSA-3072", "RSA-4096", "Ed25519"}

// setupPage is GET /console/ssh/setup.
func setupPage(w http.ResponseWriter, r *kit.Request) error {
	return showSetup(w, r, http.StatusOK, r.View("ssh", "ssh.setup", nil))
}

type setupData struct {
	Users      kit.Picker
	Algorithms []kit.Choice
}

func showSetup(w http.ResponseWriter, r *kit.Request, status int, v *kit.View) error {
	people := []string{quorum.OfficerRequester("*")}
	if v.MayOn(rbac.ReadOfficers, rbac.Resource{}) {
		for _, o := range r.Session.UserList.Officers {
			people = append(people, quorum.OfficerRequester(o.Name))
		}
	}

	users := kit.Picker{
		Field: pickedUsers, Label: v.Lang.Text("ssh.setup.users"),
		Typed: &kit.TypedLines{Field: "users", Text: v.Sent("users"), Example: "group:staff"},
	}
	for _, person := range people {
		chosen := slices.Contains(r.Fields[pickedUsers], person)
		users.Choices = append(users.Choices, kit.Choice{Value: person, Text: v.Requester(person).String(), Chosen: chosen})
	}

	d := setupData{Users: users, Algorithms: kit.Choices(otherAlgorithms, v.Sent("algorithm"))}
	return bundle.Show(w, status, "setupssh", v.With(d))
}

// setup is POST of the same path: it drafts the one request for a CA and its keys.
func (h *Handlers) setup(w http.ResponseWriter, r *kit.Request) error {
	field := func(name string) string { return strings.TrimSpace(r.Fields.Get(name)) }
	reject := func(field, message string) error {
		v := r.View("ssh", "ssh.setup", nil)
		v.Reject(field, message)
		return showSetup(w, r, http.StatusUnprocessableEntity, v)
	}

	users := append(slices.Clone(r.Fields[pickedUsers]), field("users"))
	if strings.Join(users, "")+field("hosts") == "" {
		return reject("users", r.Lang.Text("ssh.setup.nobody"))
	}

	document, err := sshca.Outline{Users: users, Domain: field("domain"), Hosts: []string{field("hosts")}}.Document()
	if err != nil { // the text is not UTF-8
		return kit.ErrBadForm
	}

	options := connect.Options{Name: field("name"), Use: sshca.Use, Provisioner: document, Algorithm: field("algorithm")}
	p, err := h.Connections.Plan(r.Context(), r.Session.Principal.Requester(), options)
	if refused := refusal.As(err); refused != nil {
		return reject(setupFieldOf(refused), r.Lang.Error(refused))
	}
	if err != nil {
		return err
	}
	if p.IsFulfilled() {
		return reject("name", r.Lang.Text("ssh.setup.fulfilled"))
	}

	return h.Drafts.Show(w, r, "ssh", admin.ConnectProgram, p)
}

// setupFieldOf returns where a refusal is shown. A refusal of the CA as a whole is above the form.
func setupFieldOf(refused *refusal.Error) string {
	if refused.Field == "name" || refused.Field == "algorithm" {
		return refused.Field
	}
	return "ca"
}

func reportSetup(v *kit.View, p connect.Parameters) kit.Outcome {
	return kit.Outcome{
		Text:  v.Lang.Text("connect.ssh.done", kit.Untrusted(p.Name)),
		Links: []kit.ActionLink{{Text: v.Lang.Text("connect.ssh.show"), To: urls.SSH.CAs(), Main: true}},
		Lines: []kit.Snippet{v.Site.Shell.Command("ssh setup --ca " + kit.ShellQuote(p.Name))},
	}
}

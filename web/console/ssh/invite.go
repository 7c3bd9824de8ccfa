package ssh

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"

	"chancery/api/rbac"
	"chancery/enrol/devices"
	"chancery/internal/refusal"
	"chancery/sshca"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

const (
	day     = 24 * time.Hour
	maxDays = int(devices.MaxLifetime / day)
)

// hostRoles lists the roles to which the user may invite hosts, as CA/ROLE.
func hostRoles(v *kit.View, all []*sshca.CA) (choices []kit.Choice) {
	for _, c := range all {
		if c.Hosts == nil {
			continue
		}
		for _, r := range c.Hosts.SortedRoles() {
			if v.MayOn(rbac.IssueCertificates, r.Resource()) {
				value := c.Name + "/" + r.Name
				choices = append(choices, kit.Choice{Value: value, Text: value})
			}
		}
	}

	return choices
}

func (h *Handlers) inviteForm() kit.Form {
	return kit.Form{
		Path: "/console/ssh/invite", Permission: rbac.IssueCertificates, StepUp: true, Page: "ssh", Parent: urls.SSH.List(),
		Title: "ssh.invite", Lead: "ssh.invite.lead", Button: "devices.invite.do", ButtonID: "invite", WholePage: true,
		Inputs: []kit.Input{
			{Name: "names", Label: "devices.names", Hint: "ssh.invite.hint", Type: kit.Lines, Required: true},
			{Name: "role", Label: "ssh.invite.role", Type: kit.Selection, Value: sshca.DefaultName + "/" + sshca.DefaultName},
			{Name: "days", Label: "devices.invite.days", Type: kit.Number, Value: "1", Required: true, MaxLength: 2},
		},
		Prepare: h.prepareInvite, Submit: h.invite,
	}
}

func (h *Handlers) prepareInvite(r *kit.Request, v *kit.View, page *kit.FormPage) error {
	all, err := h.SSH.CAs(r.Context())
	if err != nil {
		return err
	}

	choices := hostRoles(v, all)
	page.Input("role").Choices = choices
	if len(choices) == 0 {
		page.Obstacle = "ssh.invite.none"
		page.Remedy, err = v.Action("setup", rbac.Propose, "ssh.setup", urls.SSH.Setup())
	}
	return err
}

type invitedData struct {
	Password, Roots string
	Line            kit.Snippet
	Names           []kit.Untrusted
	Expires         kit.Timestamp
}

// invite is POST /console/ssh/invite. Only its response has the password.
func (h *Handlers) invite(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("ssh", "ssh.invite", nil)
	days, err := strconv.Atoi(strings.TrimSpace(v.Sent("days")))
	if err != nil || days < 1 || days > maxDays {
		return r.Reject("days", "devices.invite.badDays", maxDays)
	}

	ctx, cancel := r.Detach()
	defer cancel()

	i, err := h.createInvitation(ctx, r, time.Duration(days)*day)
	if refused := refusal.As(err); refused != nil {
		field := "role"
		if refused.Field == "principals" {
			field = "names"
		}
		return kit.FieldError{Field: field, Text: kit.Untrusted(v.Lang.Error(refused))}
	}
	if err != nil {
		return err
	}

	shell := v.Site.Shell
	d := invitedData{Password: i.Secret, Roots: shell.ClientRoot(), Names: kit.EachUntrusted(i.Names...), Expires: v.Timestamp(i.Expires)}
	d.Line = kit.Snippet("echo " + kit.ShellQuote(i.Secret) + " | " + shell.Program("chancery-sign") +
		" ssh enrol --server " + kit.ShellQuote(shell.URL) + " --roots " + kit.ShellQuote(d.Roots))
	return bundle.Show(w, http.StatusOK, "invitedhost", v.With(d))
}

func (h *Handlers) createInvitation(ctx context.Context, r *kit.Request, lifetime time.Duration) (devices.Invited, error) {
	ca, role, _ := strings.Cut(r.Fields.Get("role"), "/")
	signer, err := h.SSH.Signer(ctx, ca, sshca.Host)
	if err != nil {
		return devices.Invited{}, err
	}
	names := strings.FieldsFunc(r.Fields.Get("names"), func(c rune) bool { return c == ',' || unicode.IsSpace(c) })
	return h.SSH.Invite(ctx, r.Session.Principal, signer, role, names, lifetime)
}

package ssh

import (
	"cmp"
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
)

const (
	day     = 24 * time.Hour
	maxDays = int(devices.MaxLifetime / day)
)

// hostRoles lists the roles to which the user may invite hosts, as CA/ROLE.
func hostRoles(v *kit.View, all []*sshca.CA) (choices []kit.Choice) {
	chosen := cmp.Or(v.Sent("role"), sshca.DefaultName+"/"+sshca.DefaultName)
	for _, c := range all {
		if c.Hosts == nil {
			continue
		}
		for _, r := range c.Hosts.SortedRoles() {
			if v.MayOn(rbac.IssueCertificates, r.Resource()) {
				value := c.Name + "/" + r.Name
				choices = append(choices, kit.Choice{Value: value, Text: value, Chosen: value == chosen})
			}
		}
	}

	return choices
}

// invitePage is GET /console/ssh/invite.
func (pg *Handlers) invitePage(w http.ResponseWriter, r *kit.Request) error {
	return pg.showInvite(w, r, http.StatusOK, r.View("ssh", "ssh.invite", nil))
}

func (pg *Handlers) showInvite(w http.ResponseWriter, r *kit.Request, status int, v *kit.View) error {
	all, err := pg.SSH.CAs(r.Context())
	if err != nil {
		return err
	}
	return bundle.Show(w, status, "invitehost", v.With(hostRoles(v, all)))
}

type invitedData struct {
	Password, Roots string
	Line            kit.Snippet
	Names           []kit.Untrusted
	Expires         kit.Timestamp
}

// invite is POST /console/ssh/invite. Only its response has the password.
func (pg *Handlers) invite(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("ssh", "ssh.invite", nil)
	days, err := strconv.Atoi(strings.TrimSpace(v.Sent("days")))
	if err != nil || days < 1 || days > maxDays {
		v.Reject("days", v.Lang.Text("devices.invite.badDays", maxDays))
		return pg.showInvite(w, r, http.StatusUnprocessableEntity, v)
	}

	ctx, cancel := r.Detach()
	defer cancel()

	i, err := pg.createInvitation(ctx, r, time.Duration(days)*day)
	if refused := refusal.As(err); refused != nil {
		field := "role"
		if refused.Field == "principals" {
			field = "names"
		}
		v.Reject(field, v.Lang.Refusal(refused))
		return pg.showInvite(w, r, http.StatusUnprocessableEntity, v)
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

func (pg *Handlers) createInvitation(ctx context.Context, r *kit.Request, lifetime time.Duration) (devices.Invited, error) {
	ca, role, _ := strings.Cut(r.Fields.Get("role"), "/")
	signer, err := pg.SSH.Signer(ctx, ca, sshca.Host)
	if err != nil {
		return devices.Invited{}, err
	}
	names := strings.FieldsFunc(r.Fields.Get("names"), func(c rune) bool { return c == ',' || unicode.IsSpace(c) })
	return pg.SSH.Invite(ctx, r.Session.Principal, signer, role, names, lifetime)
}

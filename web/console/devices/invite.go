package devices

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"chancery/api/rbac"
	"chancery/enrol/devices"
	"chancery/enrol/namerules"
	"chancery/internal/refusal"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

const (
	day     = 24 * time.Hour
	maxDays = int(devices.MaxLifetime / day)
)

// inviting names the provisioners that take invitations.
func inviting(all []*devices.Provisioner) (names []string) {
	for _, p := range all {
		if p.Broken == nil && p.Intune == nil {
			names = append(names, p.Name)
		}
	}
	return names
}

func (h *Handlers) inviteForm() kit.Form {
	return kit.Form{
		Path: "/console/devices/invite", Permission: rbac.IssueCertificates, StepUp: true, Page: "devices", Parent: urls.Devices.List(),
		Title: "devices.invite", Lead: "devices.invite.lead", Button: "devices.invite.do", ButtonID: "invite", WholePage: true,
		Inputs: []kit.Input{
			{Name: "names", Label: "devices.names", Hint: "devices.invite.hint", Type: kit.Lines, Required: true},
			{Name: "provisioner", Label: "acme.provisioner", Type: kit.Selection, Value: devices.DefaultName},
			{Name: "days", Label: "devices.invite.days", Type: kit.Number, Value: "1", Required: true, MaxLength: 2},
		},
		Prepare: h.prepareInvite, Submit: h.invite,
	}
}

func (h *Handlers) prepareInvite(r *kit.Request, v *kit.View, page *kit.FormPage) error {
	all, err := h.Devices.Provisioners(r.Context())
	if err != nil {
		return err
	}

	choices := kit.Choices(inviting(all), "")
	page.Input("provisioner").Choices = choices
	if len(choices) == 0 {
		page.Obstacle = "devices.invite.none"
		page.Remedy, err = v.Action("setup", rbac.Propose, "devices.setup", urls.Devices.Setup())
	}
	return err
}

type invitedData struct {
	Names                     []kit.Untrusted
	Expires                   kit.Timestamp
	Password, ESTURL, SCEPURL string
}

// invite is POST /console/devices/invite. Only its response has the password.
func (h *Handlers) invite(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("devices", "devices.invite", nil)
	days, err := strconv.Atoi(strings.TrimSpace(v.Sent("days")))
	if err != nil || days < 1 || days > maxDays {
		return r.Reject("days", "devices.invite.badDays", maxDays)
	}

	ctx, cancel := r.Detach()
	defer cancel()

	options := devices.Options{
		Provisioner: v.Sent("provisioner"), Names: namerules.Split(v.Sent("names")), Lifetime: time.Duration(days) * day,
	}
	i, err := h.Devices.Invite(ctx, r.Session.Principal, options)
	if refused := refusal.As(err); refused != nil {
		field := "names"
		if refused.Field == "provisioner" || refused.Field == "" {
			field = "provisioner"
		}
		return kit.FieldError{Field: field, Text: kit.Untrusted(v.Lang.Error(refused))}
	}
	if err != nil {
		return err
	}

	v.Data = invitedData{
		Names: kit.EachUntrusted(i.Names...), Expires: v.Timestamp(i.Expires), Password: i.Secret, ESTURL: i.ESTURL, SCEPURL: i.SCEPURL,
	}
	return Bundle.Show(w, http.StatusOK, "inviteddevice", v)
}

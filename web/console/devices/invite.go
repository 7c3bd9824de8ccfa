package devices

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"
	"time"

	"chancery/enrol/devices"
	"chancery/enrol/namerules"
	"chancery/internal/refusal"
	"chancery/web/console/kit"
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

// invitePage is GET /console/devices/invite.
func (pg *Handlers) invitePage(w http.ResponseWriter, r *kit.Request) error {
	return pg.showInvite(w, r, http.StatusOK, r.View("devices", "devices.invite", nil))
}

func (pg *Handlers) showInvite(w http.ResponseWriter, r *kit.Request, status int, v *kit.View) error {
	all, err := pg.Devices.Provisioners(r.Context())
	if err != nil {
		return err
	}
	v.Data = kit.Choices(inviting(all), cmp.Or(v.Sent("provisioner"), devices.DefaultName))
	return Bundle.Show(w, status, "invitedevice", v)
}

type invitedData struct {
	Names                     []kit.Untrusted
	Expires                   kit.Timestamp
	Password, ESTURL, SCEPURL string
}

// invite is POST /console/devices/invite. Only its response has the password.
func (pg *Handlers) invite(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("devices", "devices.invite", nil)
	days, err := strconv.Atoi(strings.TrimSpace(v.Sent("days")))
	if err != nil || days < 1 || days > maxDays {
		v.Reject("days", v.Lang.Text("devices.invite.badDays", maxDays))
		return pg.showInvite(w, r, http.StatusUnprocessableEntity, v)
	}

	ctx, cancel := r.Detach()
	defer cancel()

	options := devices.Options{
		Provisioner: v.Sent("provisioner"), Names: namerules.Split(v.Sent("names")), Lifetime: time.Duration(days) * day,
	}
	i, err := pg.Devices.Invite(ctx, r.Session.Principal, options)
	if refused := refusal.As(err); refused != nil {
		field := "names"
		if refused.Field == "provisioner" || refused.Field == "" {
			field = "provisioner"
		}
		v.Reject(field, v.Lang.Refusal(refused))
		return pg.showInvite(w, r, http.StatusUnprocessableEntity, v)
	}
	if err != nil {
		return err
	}

	v.Data = invitedData{
		Names: kit.EachUntrusted(i.Names...), Expires: v.Timestamp(i.Expires), Password: i.Secret, ESTURL: i.ESTURL, SCEPURL: i.SCEPURL,
	}
	return Bundle.Show(w, http.StatusOK, "inviteddevice", v)
}

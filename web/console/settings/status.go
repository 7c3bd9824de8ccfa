package settings

import (
	"context"
	"net/http"
	"time"

	"chancery/admin"
	"chancery/internal/ops/notices"
	"chancery/web/console/kit"
)

// settingsData is what the page shows.
type settingsData struct {
	Version, Node kit.Untrusted
	Started       kit.Timestamp
	Ready         kit.Badge
	Why           kit.Untrusted // it is not ready
	Values        []settingRow
	Notices       []notices.TargetSummary
	Tested        kit.Untrusted // name of a target that got a test notice just now
	Refused       kit.Untrusted // why it did not
}

type settingRow struct {
	Key, Value, Source kit.Untrusted
	Default            bool
}

// settings is GET /console/settings.
func (pg *Pages) settings(w http.ResponseWriter, r *kit.Request) error {
	return pg.showSettings(w, r, settingsData{})
}

// readyTime bounds the check, which goes through database and HSM.
const readyTime = 5 * time.Second

func (pg *Pages) showSettings(w http.ResponseWriter, r *kit.Request, d settingsData) error {
	v := r.View("settings", "settings.title", nil)
	s := pg.Service.Settings()
	d.Version, d.Node, d.Started, d.Notices, d.Ready = kit.Untrusted(s.Version), kit.Untrusted(s.Node), v.Timestamp(s.Started), pg.Targets,
		v.Badge("ok", "settings.ready")
	ctx, cancel := context.WithTimeout(r.Context(), readyTime)
	defer cancel()
	if err := pg.Service.Ready(ctx); err != nil {
		r.Site.Log.Warn("the settings page found the server not ready", "id", r.ID, "err", err)
		d.Ready, d.Why = v.Badge("bad", "settings.notReady"), kit.Untrusted(v.Lang.Text(kit.AsFailure(err).Text))
	}
	for _, one := range s.Values {
		d.Values = append(d.Values,
			settingRow{kit.Untrusted(one.Key), kit.Untrusted(one.Value), kit.Untrusted(one.Source), one.Source == "default"})
	}
	v.SetEquivalent("", "/api/v1/settings")
	v.Data = d
	return bundle.Show(w, http.StatusOK, "settings", v)
}

// testNotice is POST /console/settings/notices/{target}/test.
func (pg *Pages) testNotice(w http.ResponseWriter, r *kit.Request) error {
	if !r.Session.Principal.May(admin.ReadSettings, admin.Resource{}) {
		return r.Forbidden(admin.ReadSettings)
	}
	ctx, cancel := r.Detach()
	defer cancel()
	target := r.PathValue("target")
	known, err := pg.Service.TestNotice(ctx, target)
	if !known {
		return kit.ErrNotFound
	}
	d := settingsData{Tested: kit.Untrusted(target)}
	if err != nil {
		d.Refused = kit.Untrusted(err.Error())
	}
	return pg.showSettings(w, r, d)
}

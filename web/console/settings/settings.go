package settings

import (
	"net/http"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/ops/notifications"
	"chancery/web/console/kit"
)

// settingsData is what the page shows.
type settingsData struct {
	Version, Node kit.Untrusted
	Started       kit.Timestamp
	Values        []settingRow
	Notifications []notifications.TargetSummary
	Tested        kit.Untrusted // name of a target that got a test notification just now
	Refused       kit.Untrusted // why the target did not get it
}

type settingRow struct {
	Key, Value, Source kit.Untrusted
	Default            bool
}

// settings is GET /console/settings.
func (h *Handlers) settings(w http.ResponseWriter, r *kit.Request) error {
	return h.showSettings(w, r, settingsData{})
}

func (h *Handlers) showSettings(w http.ResponseWriter, r *kit.Request, d settingsData) error {
	v := r.View("settings", "settings.title", nil)
	s := h.Node.Settings()
	d.Version, d.Node = kit.Untrusted(s.Version), kit.Untrusted(s.Node)
	d.Started = v.Timestamp(s.Started)
	d.Notifications = h.NotificationTargets

	for _, one := range s.Values {
		d.Values = append(d.Values,
			settingRow{kit.Untrusted(one.Key), kit.Untrusted(one.Value), kit.Untrusted(one.Source), one.Source == "default"})
	}

	v.SetEquivalent("", api.ShowSettings.Path)
	v.Data = d
	return bundle.Show(w, http.StatusOK, "settings", v)
}

// testNotification is POST /console/settings/notices/{target}/test.
func (h *Handlers) testNotification(w http.ResponseWriter, r *kit.Request) error {
	if !r.Session.Principal.May(rbac.ReadSettings, rbac.Resource{}) {
		return r.Forbidden(rbac.ReadSettings)
	}

	ctx, cancel := r.Detach()
	defer cancel()

	target := r.PathValue("target")
	known, err := h.Node.TestNotification(ctx, target)
	if !known {
		return kit.ErrNotFound
	}

	d := settingsData{Tested: kit.Untrusted(target)}
	if err != nil {
		d.Refused = kit.Untrusted(err.Error())
	}

	return h.showSettings(w, r, d)
}

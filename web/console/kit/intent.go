package kit

import (
	"encoding/json/v2"

	"chancery/admin"
	"chancery/feature/connect"
)

// Intent is what a request is for, where its action serves several ends. Its texts are "action.KIND" and "wish.KIND".
type Intent struct {
	Kind   string // "": the action says it
	Key    string
	Number int // a version or days, if the kind has one
}

// RetireVersions is the kind of intent that retires the versions of a key up to Number.
const RetireVersions = "retire-versions"

// IntentOf returns the intent that the parameters alone show.
func (s *Site) IntentOf(action string, parameters []byte) Intent {
	var p struct {
		Name string      `json:"name"`
		Use  connect.Use `json:"use"`
		Wish struct {
			Now       bool `json:"now"`
			EveryDays *int `json:"every_days"`
			Retire    int  `json:"retire"`
		} `json:"wish"`
	}
	if action != admin.RotateKey && action != admin.ConnectProgram || json.Unmarshal(parameters, &p) != nil {
		return Intent{}
	}
	if action == admin.ConnectProgram {
		if setup, declared := s.Setup(p.Use); declared {
			return Intent{setup.Intent, p.Name, 0}
		}
		return Intent{}
	}

	w, now := p.Wish, ""
	if w.Now {
		now = "-now"
	}
	switch {
	case w.Retire > 0:
		return Intent{RetireVersions, p.Name, w.Retire}
	case w.EveryDays != nil && *w.EveryDays > 0:
		return Intent{"schedule" + now, p.Name, *w.EveryDays}
	case w.EveryDays != nil:
		return Intent{"unschedule" + now, p.Name, 0}
	case w.Now:
		return Intent{"rotate-now", p.Name, 0}
	}
	return Intent{"prepare-versions", p.Name, 0}
}

// IntentTitle is the headline of a request.
func (v *View) IntentTitle(i Intent) string {
	return v.Lang.Text("action."+i.Kind) + ": " + Sanitize(i.Key, 60)
}

// IntentWish says who wants it.
func (v *View) IntentWish(i Intent, who string) string {
	if i.Number == 0 {
		return v.Lang.Text("wish."+i.Kind, who, Sanitize(i.Key, 120))
	}
	return v.Lang.Text("wish."+i.Kind, who, Sanitize(i.Key, 120), i.Number)
}

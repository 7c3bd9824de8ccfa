package kit

import (
	"net/http"
	"slices"
)

const themeCookie = "__Host-chancery-theme"

// themes are the colour schemes to choose from. The first follows the operating system.
var themes = []string{"system", "light", "dark"}

// Theme is the colour scheme that the user chose for this browser.
func (v *View) Theme() string {
	if ck, err := v.request.Cookie(themeCookie); err == nil && slices.Contains(themes, ck.Value) {
		return ck.Value
	}
	return themes[0]
}

// Themes are the choices of the account menu.
func (v *View) Themes() (out []Choice) {
	for _, theme := range themes {
		out = append(out, Choice{Value: theme, Text: v.Lang.Text("theme." + theme), Chosen: theme == v.Theme()})
	}
	return out
}

// SetTheme is POST /console/theme.
func SetTheme(w http.ResponseWriter, r *Request) error {
	theme := r.Fields.Get("theme")
	if !slices.Contains(themes, theme) {
		return ErrBadForm
	}
	SetPreference(w, themeCookie, theme)
	return Redirect(w, r.Site.Returns.Parse(r.Fields.Get("to")).Path())
}

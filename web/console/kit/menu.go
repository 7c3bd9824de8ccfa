package kit

import (
	"context"
	"fmt"
	"slices"

	"chancery/admin/rbac"
	"chancery/web/console/urls"
)

// MenuItem is a page that the menu, Ctrl-K and keyboard shortcuts lead to. It is hidden from users who may not see the page.
type MenuItem struct {
	Page     string // as its handlers pass it to [Request.View]; menuLayout gives it its place
	Text     string // key of its text
	Icon     string
	Shortcut string            // the key to press after g; unique
	AnyOf    []rbac.Permission // empty: everybody who is signed in
	Unscoped bool              // a limited role is not enough
	To       urls.Path
	// Count, if set, is how many things wait there for the user.
	Count func(ctx context.Context, v *View) (int, error)
}

// menuLayout is the order of the menu: the key of each group's heading, and its pages.
var menuLayout = []struct {
	heading string
	pages   []string
}{
	{"", []string{"dashboard", "approvals"}},
	{"group.keys", []string{"keys", "signing", "sealing"}},
	{"group.certificates", []string{"certificates", "cas", "policies", "acme", "devices", "ssh", "endpoints"}},
	{"group.infrastructure", []string{"hsm", "backups"}},
	{"group.organisation", []string{"officers", "machines", "auth", "ledger", "settings"}},
}

// checkPlaces refuses an item that the menu would leave out.
func checkPlaces(items []MenuItem) error {
	var placed []string
	for _, group := range menuLayout {
		placed = append(placed, group.pages...)
	}

	for _, item := range items {
		if !slices.Contains(placed, item.Page) {
			return fmt.Errorf("the menu has no place for the page %q; give it one in menuLayout", item.Page)
		}
	}
	return nil
}

// MenuGroup is a part of the menu as the frame shows it.
type MenuGroup struct {
	Heading string
	Links   []MenuLink
}

// MenuLink is an entry as the frame shows it.
type MenuLink struct {
	To      urls.Path
	Text    string
	Icon    string
	Key     string
	Count   int // 0: not shown
	Current bool
}

// canSee reports whether the user may see a page.
func (v *View) canSee(e MenuItem) bool {
	return len(e.AnyOf) == 0 || slices.ContainsFunc(e.AnyOf, func(p rbac.Permission) bool {
		return v.Session != nil && v.Session.Principal.MaySome(p) && (!e.Unscoped || v.MayOn(p, rbac.Resource{}))
	})
}

// Menu is the navigation that the user sees.
func (v *View) Menu() (out []MenuGroup) {
	for _, layout := range menuLayout {
		var group MenuGroup
		if layout.heading != "" {
			group.Heading = v.Lang.Text(layout.heading)
		}

		for _, page := range layout.pages {
			i := slices.IndexFunc(v.Site.menu, func(e MenuItem) bool { return e.Page == page })
			if i >= 0 && v.canSee(v.Site.menu[i]) {
				group.Links = append(group.Links, v.menuLink(v.Site.menu[i]))
			}
		}

		if len(group.Links) > 0 {
			out = append(out, group)
		}
	}

	return out
}

func (v *View) menuLink(e MenuItem) MenuLink {
	link := MenuLink{To: e.To, Text: v.Lang.Text(e.Text), Icon: e.Icon, Key: e.Shortcut, Current: e.Page == v.Page}
	if e.Count == nil {
		return link
	}

	n, err := e.Count(v.request.Context(), v)
	if err != nil { // the error page has a menu too
		v.Site.Log.Warn("a count of the menu is missing", "page", e.Page, "err", err)
		return link
	}
	link.Count = n
	return link
}

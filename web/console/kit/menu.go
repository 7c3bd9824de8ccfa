package kit

import (
	"context"
	"fmt"
	"slices"

	"chancery/api/rbac"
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
	Unless   func(*View) bool  // if set, it hides the item
	To       urls.Path
	IsAction bool        // Ctrl-K lists it among the actions
	OwnTabs  []urls.Path // further addresses that look like the page at To
	// Count, if set, is how many items wait there for the user.
	Count func(ctx context.Context, v *View) (int, error)
}

// section is one item of the menu. If the user may see several of its pages, these are tabs.
type section struct {
	text  string // key of its text while it has tabs; "": the key of its first page
	pages []string
}

func sectionOf(pages ...string) section { return section{pages: pages} }

// menuLayout is the order of the menu: the key of each group's heading, and its sections.
var menuLayout = []struct {
	heading  string
	sections []section
}{
	{"", []section{sectionOf("dashboard"), sectionOf("approvals"), sectionOf("connect"), sectionOf("keys", "signing", "sealing")}},
	{"group.certificates", []section{
		sectionOf("certificates", "policies", "endpoints"), sectionOf("cas"), sectionOf("acme"), sectionOf("devices"), sectionOf("ssh"),
	}},
	{"group.infrastructure", []section{sectionOf("hsm"), sectionOf("backups")}},
	{"group.organisation", []section{{"nav.access", []string{"officers", "machines", "auth"}}, sectionOf("ledger"), sectionOf("settings")}},
}

// sections returns the sections of all groups.
func sections() (all []section) {
	for _, group := range menuLayout {
		all = append(all, group.sections...)
	}
	return all
}

// checkPlaces refuses an item that the menu would leave out.
func checkPlaces(items []MenuItem) error {
	var placed []string
	for _, s := range sections() {
		placed = append(placed, s.pages...)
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
	Page    string
	To      urls.Path
	Text    string
	Icon    string
	Count   int // 0: not shown
	Current bool
}

// canSee reports whether the user may see a page.
func (v *View) canSee(e MenuItem) bool {
	if e.Unless != nil && e.Unless(v) {
		return false
	}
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

		for _, s := range layout.sections {
			if pages := v.visible(s); len(pages) > 0 {
				group.Links = append(group.Links, v.menuLink(s, pages))
			}
		}

		if len(group.Links) > 0 {
			out = append(out, group)
		}
	}

	return out
}

// visible returns the pages of a section that the user may see.
func (v *View) visible(s section) (items []MenuItem) {
	for _, page := range s.pages {
		i := slices.IndexFunc(v.Site.menu, func(e MenuItem) bool { return e.Page == page })
		if i >= 0 && v.canSee(v.Site.menu[i]) {
			items = append(items, v.Site.menu[i])
		}
	}
	return items
}

// sectionTabs returns the pages that share a menu item with this one, if it is such a page itself and not one below it.
func (v *View) sectionTabs() (tabs []Tab) {
	here := urls.Path(v.request.URL.Path)
	isHere := func(e MenuItem) bool { return e.To == here || slices.Contains(e.OwnTabs, here) }

	for _, s := range sections() {
		pages := v.visible(s)
		if len(pages) < 2 || !slices.ContainsFunc(pages, isHere) {
			continue
		}

		for _, e := range pages {
			tabs = append(tabs, Tab{Name: e.Page, To: e.To, Text: v.Lang.Text(e.Text), Current: isHere(e)})
		}
	}
	return tabs
}

// Shortcuts returns all pages of the menu that the user may see, tabs included.
func (v *View) Shortcuts() (items []MenuItem) {
	for _, s := range sections() {
		items = append(items, v.visible(s)...)
	}
	return items
}

// menuLink leads to the first of a section's pages.
func (v *View) menuLink(s section, pages []MenuItem) MenuLink {
	e := pages[0]
	link := MenuLink{Page: e.Page, To: e.To, Text: v.Lang.Text(e.Text), Icon: e.Icon, Current: slices.Contains(s.pages, v.Page)}
	if s.text != "" && len(pages) > 1 {
		link.Text = v.Lang.Text(s.text)
	}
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

// MenuItem returns the menu item of the current page. A page without one belongs to the overview.
func (v *View) MenuItem() MenuItem {
	for _, item := range v.Site.menu {
		if item.Page == v.Page && v.canSee(item) {
			return item
		}
	}
	return MenuItem{Icon: "box", To: urls.Overview.Page()}
}

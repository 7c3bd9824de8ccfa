package kit

import (
	"fmt"

	"chancery/api/rbac"
	"chancery/web/console/urls"
)

// Header is the top of every page: the title, one sentence of purpose, the actions at the top right, and the tabs of its section.
//
//	{{template "header" (.Header .Title "hsm.lead" (.Action "add" "hsm.manage" "join.title" url.HSMs.Add))}}
//	{{template "header" (.Header .Data.Name "" .Data.State .Data.Acts)}}
type Header struct {
	Title   any     // a string, [Untrusted] or [Verbatim]
	Pieces  []Piece // if set, they stand for the title
	Lead    string
	State   *Badge
	Actions []ActionLink
	Tabs    []Tab
	View    *View
}

// Header builds a header. lead is the key of a text, or "". Each part is a [Badge], an [ActionLink] or a slice of them. The first
// part is the main action if it is a single link that is not dangerous; in a slice, set Main. The buttons of the page's forms
// ([Form.LinkID]) come last.
func (v *View) Header(title any, lead string, parts ...any) (Header, error) {
	return v.header(title, lead, append(parts, v.formLinks()))
}

func (v *View) header(title any, lead string, parts []any) (Header, error) {
	h := Header{Title: title, Tabs: v.sectionTabs(), View: v}
	h.Pieces, _ = title.([]Piece)
	if lead != "" {
		h.Lead = v.Lang.Text(lead)
	}

	first := true
	for _, part := range parts {
		switch part := part.(type) {
		case Badge:
			h.State = &part
		case ActionLink:
			part.Main = first && !part.Danger
			first = false
			if part.To != "" {
				h.Actions = append(h.Actions, part)
			}
		case []ActionLink:
			first = false
			h.Actions = append(h.Actions, part...)
		default:
			return h, fmt.Errorf("a %T is not a part of a header", part)
		}
	}

	return h, nil
}

// ButtonRow shows the first links as buttons, and the others in a "…" menu: {{template "buttons" ($.ButtonRow .Acts)}}.
type ButtonRow struct {
	Shown []ActionLink
	Menu  RowMenu
}

// ButtonRow lays out links. A menu is not worth its click for one link.
func (v *View) ButtonRow(links []ActionLink) ButtonRow {
	const shown = 2
	if len(links) <= shown+1 {
		return ButtonRow{Shown: links}
	}
	return ButtonRow{Shown: links[:shown], Menu: RowMenu{Label: v.Lang.Text("actions.more"), Links: links[shown:]}}
}

// Action is a button for [View.Header] and [View.Empty], with the ID of its element (or "") and the key of its text. It is left out
// for users who lack the permission; "" asks for none.
func (v *View) Action(id string, p rbac.Permission, text string, to urls.Path) (ActionLink, error) {
	if !v.Site.Serves(to) {
		return ActionLink{}, nil
	}

	link := ActionLink{ID: id, Text: v.Lang.Text(text), To: to}
	if p == "" {
		return link, nil
	}
	may, err := v.May(p)
	if !may {
		return ActionLink{}, err
	}
	return link, nil
}

// Buttons returns the links that lead to a page, for [View.Header], with the first as the main action. Their texts are keys.
func (v *View) Buttons(links ...ActionLink) (shown []ActionLink) {
	for _, link := range links {
		if v.Site.Serves(link.To) {
			link.Text = v.Lang.Text(link.Text)
			link.Main = len(shown) == 0 && !link.Danger
			shown = append(shown, link)
		}
	}
	return shown
}

// Empty stands in for a list without rows: what would be here, and the button that creates the first row.
//
//	{{template "empty" (.Empty "endpoints.none" (.Action "" "certificates.issue" "endpoints.add" url.Endpoints.Add))}}
func (v *View) Empty(text string, actions ...any) (Header, error) {
	return v.header("", text, actions)
}

// Post returns the link as a button that sends an empty form.
func (l ActionLink) Post() ActionLink {
	l.Posts = true
	return l
}

// Dangerous returns the link marked as dangerous.
func (l ActionLink) Dangerous() ActionLink {
	l.Danger = true
	return l
}

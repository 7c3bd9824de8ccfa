package kit

import (
	"fmt"

	"chancery/api/rbac"
	"chancery/web/console/urls"
)

// Header is the top of every page: the title, one sentence of purpose, and the actions at the top right.
//
//	{{template "header" (.Header .Title "machines.lead" (.Action "new-machine" "machines.manage" "newmachine.title"
//
// url.ServiceAccounts.New))}}
//
//	{{template "header" (.Header .Data.Name "" .Data.State .Data.Acts)}}
type Header struct {
	Title   any // a string, [Untrusted] or [Verbatim]
	Lead    string
	State   *Badge
	Actions []ActionLink
}

// Header builds a header. lead is the key of a text, or "". Each part is a [Badge], an [ActionLink] or a slice of them. The first
// part is the main action if it is a single link that is not dangerous; in a slice, set Main. The buttons of the page's forms
// ([Form.LinkID]) come last.
func (v *View) Header(title any, lead string, parts ...any) (Header, error) {
	return v.header(title, lead, append(parts, v.formLinks()))
}

func (v *View) header(title any, lead string, parts []any) (Header, error) {
	h := Header{Title: title}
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

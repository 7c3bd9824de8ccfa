package kit

import (
	"html/template"
	"slices"
	"strconv"

	"chancery/web/console/urls"
)

// Fact is a labelled value.
type Fact struct {
	Label string
	Text  Untrusted
	To    urls.Path // "": no link
	Mono  bool
}

// ActionLink leads to the page of an operation.
type ActionLink struct {
	ID     string // of its element; may be empty
	Text   string
	To     urls.Path
	Main   bool
	Danger bool
	Posts  bool // it is a button that sends a POST without fields
}

// Choice is an option of a select element.
type Choice struct {
	Value, Text string
	Chosen      bool
}

// Picker asks for any number of users, programs or other resources that exist: {{template "picker" (.With .Data.Who)}}. The ticked values
// come as one of the route's [Route].Lists.
type Picker struct {
	Field   string
	Label   string
	Choices []Choice
	Typed   *TypedLines // nil: nothing else can be entered
}

// TypedLines is the part of a [Picker] for what has no tick box, such as patterns.
type TypedLines struct {
	Field   string
	Text    string
	Example string
}

// RowMenu has the operations on one row of a list, behind a button: {{template "rowMenu" ($.RowMenu .Name .Acts)}}. The heading of its
// column is {{template "rowMenuHead" $}}.
type RowMenu struct {
	Label string
	Links []ActionLink
}

// RowMenu builds the menu of the row with a name.
func (v *View) RowMenu(name any, links []ActionLink) RowMenu {
	menu := RowMenu{Label: v.Lang.Text("list.actionsOn", name)}
	for _, link := range links {
		link.ID = "" // other rows have the same
		menu.Links = append(menu.Links, link)
	}
	return menu
}

// Tab is one of the tabs below a page's header: {{template "tabs" (.With .Data.Tabs)}}.
type Tab struct {
	Name    string // its element has the ID tab-NAME
	To      urls.Path
	Text    string
	Count   int // 0: not shown
	Current bool
}

// Tabs returns the tabs that lead to a page, and marks the named tab as current. Their texts are keys.
func (v *View) Tabs(current string, all ...Tab) (shown []Tab) {
	for _, tab := range all {
		if tab.To != "" && v.Site.Serves(tab.To) {
			tab.Text = v.Lang.Text(tab.Text)
			tab.Current = tab.Name == current
			shown = append(shown, tab)
		}
	}
	return shown
}

// If returns the tab if the user may see its page, and otherwise a tab that [View.Tabs] leaves out.
func (t Tab) If(allowed bool) Tab {
	if !allowed {
		return Tab{}
	}
	return t
}

// PerPage is the number of rows on one page of a list.
const PerPage = 50

// Before reads where a list continues, from the parameter "before" of its URL; 0 is the beginning.
func (r *Request) Before() (uint64, error) {
	query := r.URL.Query()
	if !query.Has("before") {
		return 0, nil
	}

	before, err := strconv.ParseUint(query.Get("before"), 10, 63)
	if err != nil {
		return 0, ErrBadCursor
	}
	return before, nil
}

// Choices makes options whose texts are their values.
func Choices(values []string, chosen ...string) (out []Choice) {
	for _, value := range values {
		out = append(out, Choice{Value: value, Text: Sanitize(value, 64), Chosen: slices.Contains(chosen, value)})
	}
	return out
}

// DropZone asks for files: {{template "dropZone" (.DropZone "file" "sign.file" "required")}}. They come as the part "file".
type DropZone struct {
	ID, Label string
	Attribute template.HTMLAttr
	View      *View
}

// DropZone builds a drop zone from its element's ID and the key of its label. attribute is "required", "multiple" or "".
func (v *View) DropZone(id, label string, attribute template.HTMLAttr) DropZone {
	return DropZone{ID: id, Label: v.Lang.Text(label), Attribute: attribute, View: v}
}

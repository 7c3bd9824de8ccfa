package kit

import (
	"net/http"
	"slices"

	"chancery/web/console/urls"
)

// Confirmation is the page on which the user confirms an act and gives a reason.
type Confirmation struct {
	Act     string // the texts of the page begin with its name
	Name    Untrusted
	To      urls.Path // the form goes there
	Back    urls.Path
	Force   bool // offers to drain even the last member that has some key
	Minutes int  // default duration; 0: the page does not ask for one
	Danger  bool
	Command string // arguments of the chancery command that does the same

	IDs      []Fact       // serials or fingerprints, where the name does not tell the thing from others
	Warnings []string     // what the act means for this thing in particular
	Instead  []ActionLink // milder acts
}

// Fact is a labelled value.
type Fact struct {
	Label string
	Text  Untrusted
	To    urls.Path // "": no link
	Mono  bool
}

// ActionLink leads to the page of an act.
type ActionLink struct {
	ID     string // of its element; may be empty
	Text   string
	To     urls.Path
	Main   bool
	Danger bool
}

// Choice is an option of a select element.
type Choice struct {
	Value, Text string
	Chosen      bool
}

// Tab is one of the tabs below a page's header: {{template "tabs" (.With .Data.Tabs)}}.
type Tab struct {
	Name    string // its element has the ID tab-NAME
	To      urls.Path
	Text    string
	Count   int // 0: not shown
	Current bool
}

// The size of the SVG of a chart.
const (
	ChartWidth  = 300
	ChartHeight = 60
)

// ShowConfirmation renders the page on which the user confirms an act. v.Data is a [Confirmation].
func ShowConfirmation(w http.ResponseWriter, v *View) error {
	if c, ok := v.Data.(Confirmation); ok {
		v.SetEquivalent(c.Command, "")
	}
	return shared.Show(w, http.StatusOK, "act", v)
}

// PerPage is the number of rows on one page of a list.
const PerPage = 50

// Choices makes options whose texts are their values.
func Choices(values []string, chosen ...string) (out []Choice) {
	for _, value := range values {
		out = append(out, Choice{Value: value, Text: Sanitize(value, 64), Chosen: slices.Contains(chosen, value)})
	}
	return out
}

package acme

import (
	"net/http"
	"slices"
	"strings"

	"chancery/acme"
	"chancery/acme/acmeapi"
	"chancery/api/rbac"
	"chancery/ca/san"
	"chancery/web/console/kit"
)

type orderRow struct {
	ID      string
	Names   []kit.Untrusted
	More    int // names that are not listed
	State   kit.Badge
	Created kit.Timestamp
	Expires kit.Timestamp
	Problem *problemRow
	Account string
	Serial  string // of its certificate
}

// namesShown is how many names of an order a list shows.
const namesShown = 3

func newOrderRow(v *kit.View, o acme.Order) orderRow {
	row := orderRow{
		ID:      o.ID,
		State:   statusBadge(v, o.At(v.Now)),
		Created: v.Timestamp(o.Created),
		Expires: v.Timestamp(o.Expires),
		Problem: newProblemRow(v, o.Error),
		Account: o.Account,
	}
	for _, n := range o.Names {
		row.Names = append(row.Names, kit.Untrusted(n.Value))
	}

	if o.Status == acme.Valid {
		row.Serial = o.Serial
	}

	return row
}

func statusBadge(v *kit.View, s acme.Status) kit.Badge {
	tone := "idle"
	switch s {
	case acme.Valid:
		tone = "ok"
	case acme.Invalid, acme.Revoked:
		tone = "bad"
	}
	return v.Badge(tone, "acme."+string(s))
}

// orderTab is a list of orders of one status; "": of all.
type orderTab struct {
	name   string
	status acme.Status
}

// orderTabs are all lists; the first is shown if nothing else is asked for.
var orderTabs = []orderTab{{"failed", acme.Invalid}, {"pending", acme.Pending}, {"valid", acme.Valid}, {"all", ""}}

// ordersData is what the list shows.
type ordersData struct {
	List          string
	Tabs          []kit.Tab
	Tab           string
	Name, Account string // search filters
	Rows          []orderRow
	Refused       []refusedRow // without an order
	Next          string
}

// orders is GET /console/acme/orders: keyset pages, newest first.
func (h *Handlers) orders(w http.ResponseWriter, r *kit.Request) error {
	q := r.URL.Query()
	v := r.View("acme", "orders.title", nil)
	d := ordersData{
		List:    "orders",
		Tab:     q.Get("tab"),
		Name:    kit.Sanitize(strings.ToLower(strings.TrimSpace(q.Get("name"))), 253),
		Account: kit.Sanitize(q.Get("account"), 22),
	}

	at := max(0, slices.IndexFunc(orderTabs, func(t orderTab) bool { return t.name == d.Tab }))
	d.Tab = orderTabs[at].name

	for _, t := range orderTabs {
		d.Tabs = append(d.Tabs, kit.Tab{Name: t.name, Text: v.Lang.Text("orders.tab." + t.name), Current: t.name == d.Tab})
	}

	after, err := acme.ParseCursor(q.Get("before"))
	if err != nil {
		return kit.ErrBadCursor
	}

	found, err := h.Records.ACMESearchOrders(r.Context(),
		acme.OrderFilter{Account: d.Account, NamePart: d.Name, Status: orderTabs[at].status, Now: v.Now}, after, kit.PerPage)
	if err != nil {
		return err
	}

	for _, o := range found {
		row := newOrderRow(v, o)
		if len(row.Names) > namesShown {
			row.Names, row.More = row.Names[:namesShown], len(row.Names)-namesShown
		}
		d.Rows = append(d.Rows, row)
	}

	if len(found) == kit.PerPage {
		d.Next = found[kit.PerPage-1].Cursor().String()
	}

	if orderTabs[at].status == acme.Invalid && q.Get("before") == "" {
		refused, err := h.Records.ACMERefusals(r.Context(), d.Account, d.Name, kit.PerPage)
		if err != nil {
			return err
		}
		d.Refused = refusedRows(v, refused)
	}

	v.SetEquivalent("acme order list", acmeapi.ListOrders.Path)
	v.Data = d
	return Bundle.Show(w, http.StatusOK, "orders", v)
}

type authzRow struct {
	Name       kit.Untrusted
	State      kit.Badge
	Approved   bool // beforehand
	Subdomains bool
	Challenges []challengeRow
}

type orderData struct {
	orderRow
	Remedy  string
	Warning kit.Untrusted
	Who     accountRow
	Authzs  []authzRow
	Refused []refusedRow
}

// order is GET /console/acme/orders/{id}: its history, and how to fix a failure.
func (h *Handlers) order(w http.ResponseWriter, r *kit.Request) error {
	t, err := h.Office.Inspect(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}

	v := r.View("acme", "order.title", nil)
	d := orderData{orderRow: newOrderRow(v, t.Order), Who: newAccountRow(v, t.Account), Refused: refusedRows(v, t.Incidents)}
	d.Warning = kit.Untrusted(t.Order.Warning)
	if t.Remedy != (acme.Remedy{}) {
		problems := []*acme.Problem{t.Order.Error}
		for _, i := range t.Incidents {
			problems = append(problems, i.Problem)
		}
		d.Remedy = remedyText(v, t.Remedy, problems...)
	}

	may := v.MayOn(rbac.IssueCertificates, rbac.Resource{})
	for _, a := range t.Authzs {
		row := authzRow{
			Name:       kit.Untrusted(a.Name.Value),
			State:      statusBadge(v, a.At(v.Now)),
			Approved:   a.Granted,
			Subdomains: a.Subdomains,
		}

		for _, ch := range relevantChallenges(a) {
			one := challengeRow{
				ID:      ch.ID,
				Type:    kit.Untrusted(ch.Type),
				State:   statusBadge(v, ch.Status),
				Steps:   stepRows(v, ch.Steps),
				HasRun:  hasRun(ch),
				CanTest: may && a.Name.Kind != san.Device, // only the device can attest
			}
			if saidAbove := d.Remedy != "" && repeats(ch.Error, t.Order.Error); !saidAbove {
				one.Problem = newProblemRow(v, ch.Error)
			}
			row.Challenges = append(row.Challenges, one)
		}

		d.Authzs = append(d.Authzs, row)
	}

	v.SetEquivalent("acme order show", acmeapi.ShowOrder.For(t.Order.ID).Path, t.Order.ID)
	v.Data = d
	return Bundle.Show(w, http.StatusOK, "order", v)
}

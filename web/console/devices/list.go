package devices

import (
	"errors"
	"net/http"
	"strings"

	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/enrol/devices"
	"chancery/web/console/certificates"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

type listData struct {
	Query      string
	Filters    []kit.Tab
	Bad        string // why the search is invalid
	Rows       []deviceRow
	CanEnrol   bool  // there is a provisioner
	From, Next int64 // where this page and the next begin; 0: at the newest, and nowhere
}

// deviceRow is a device, as its current certificate shows it.
type deviceRow struct {
	certificates.Row
	LastRenewal kit.Timestamp
	Acts        []kit.ActionLink
}

// filters are the searches that have a button, by the key of its text.
var filters = []struct{ text, query string }{
	{"devices.filter.all", ""}, {"state.overdue", "state:overdue"}, {"state.expired", "state:expired"},
}

// list is GET /console/devices.
func (h *Handlers) list(w http.ResponseWriter, r *kit.Request) error {
	// The invitations were once listed here.
	olderInvitations, err := r.Before()
	if err != nil {
		return err
	}
	if olderInvitations != 0 {
		return kit.Redirect(w, urls.Devices.Invitations(olderInvitations))
	}

	query := r.URL.Query()
	d := listData{Query: kit.Sanitize(strings.TrimSpace(query.Get("q")), certsearch.MaxLength)}
	if query.Has("from") {
		if d.From, err = ca.ParseNext(query.Get("from")); err != nil {
			return kit.ErrBadCursor
		}
	}

	provisioners, err := h.Devices.Provisioners(r.Context())
	if err != nil {
		return err
	}
	d.CanEnrol = len(provisioners) > 0

	v := r.View("devices", "nav.devices", nil)
	found, err := h.search(r, v, d, provisioners)
	if bad, is := errors.AsType[*certsearch.Error](err); is {
		d.Bad = certificates.SearchError(v, bad)
	} else if err != nil {
		return err
	}

	d.Next = found.Next
	for i, row := range certificates.Rows(v, found.Certificates) {
		c := found.Certificates[i]
		d.Rows = append(d.Rows, deviceRow{Row: row, LastRenewal: v.Timestamp(c.NotBefore), Acts: actsOn(v, c, string(row.Name))})
	}
	for _, f := range filters {
		d.Filters = append(d.Filters, kit.Tab{Text: v.Lang.Text(f.text), To: urls.Devices.Find(f.query, 0), Current: f.query == d.Query})
	}

	return h.show(w, r, v, "devices", d)
}

func (h *Handlers) search(r *kit.Request, v *kit.View, d listData, provisioners []*devices.Provisioner) (ca.Page, error) {
	terms, err := certsearch.Parse(d.Query, v.Now)
	if err != nil {
		return ca.Page{}, err
	}

	enrolled := &ca.Devices{}
	for _, p := range provisioners {
		if p.ServiceAccounts == nil {
			continue
		}
		for _, requester := range p.ServiceAccounts.Requesters {
			enrolled.Accounts = append(enrolled.Accounts, ca.EnrollingAccounts{Requester: requester, Profile: p.Profile})
		}
	}

	return h.Inventory.Certificates(r.Context(), ca.Query{
		Before: d.From, Limit: kit.PerPage, Terms: terms, At: v.Now, Within: ca.Readable(r.Session.Principal), Devices: enrolled,
	})
}

func actsOn(v *kit.View, c *ca.Certificate, name string) []kit.ActionLink {
	acts := []kit.ActionLink{{Text: v.Lang.Text("devices.history"), To: urls.Certificates.Search(`"`+name+`"`, 0)}}

	on := c.Resource()
	if c.Is(certsearch.Good, v.Now) && v.MayOn(rbac.RevokeCertificates, on) {
		revoke := urls.Certificates.Change("revoke", c.Serial)
		acts = append(acts, kit.ActionLink{Text: v.Lang.Text("revoke.button"), To: revoke, Danger: true})
	}
	return acts
}

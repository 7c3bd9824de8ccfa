package overview

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certsearch"
	"chancery/feature"
	"chancery/web/console/certificates"
	"chancery/web/console/kit"
	"chancery/web/console/officers"
	"chancery/web/console/urls"
)

// lapsedShown is how many expired certificates are named.
const lapsedShown = 3

// lapsedNotices counts the certificates that expired without a successor, until somebody dismisses them, and names the most recent.
func (h *Handlers) lapsedNotices(ctx context.Context, v *kit.View) ([]notice, error) {
	if !v.Session.Principal.MaySome(rbac.ReadCertificates) {
		return nil, nil
	}

	q := ca.Query{
		Limit:  lapsedShown,
		Terms:  []certsearch.Term{{Key: certsearch.ByState, Text: string(certsearch.Lapsed)}},
		At:     v.Now,
		Within: ca.Readable(v.Session.Principal),
	}

	latestFirst := func(ctx context.Context, q ca.Query) (ca.Page, error) {
		return h.Catalog.Sorted(ctx, q, catalog.EndsLast)
	}
	page, err := ca.FillPage(ctx, latestFirst, q)
	if err != nil {
		return nil, err
	}

	var names []string
	for _, row := range certificates.Rows(v, page.Certificates) {
		names = append(names, cmp.Or(row.Name, kit.Untrusted(row.Short)).String())
	}
	if names == nil {
		return nil, nil
	}

	count := strconv.Itoa(len(names))
	if page.Next != 0 {
		n, err := h.Catalog.Storage.Count(ctx, q)
		if err != nil {
			return nil, err
		}
		n.Number = max(n.Number, len(names)) // counting may stop before it has reached them
		count = certificates.CountText(n)
	}

	return []notice{{
		State:  v.Badge("warn", "notice.lapsed", count),
		Detail: kit.Untrusted(v.Lang.Text("notice.mostRecent", strings.Join(names, ", "))),
		To:     urls.Certificates.Search("state:lapsed", 0),
	}}, nil
}

// unsavedKeyNotices names the user's certificates whose key was never downloaded.
func (h *Handlers) unsavedKeyNotices(ctx context.Context, v *kit.View) (out []notice, err error) {
	if !v.Session.Principal.MaySome(rbac.IssueCertificates) {
		return nil, nil
	}
	found, err := h.Catalog.UnsavedKeys(ctx, v.Session.Principal.Requester(), v.Now)
	for _, row := range certificates.Rows(v, found) {
		out = append(out, notice{
			State: v.Badge("warn", "certificate.unsaved", row.Name), To: urls.Issue.Download(row.Serial), Button: "notice.download",
		})
	}
	return out, err
}

// enrolmentNotices names the users whose passkeys are not on the user list yet.
func (h *Handlers) enrolmentNotices(ctx context.Context, v *kit.View) (out []notice, err error) {
	if !v.MayOn(rbac.ReadOfficers, rbac.Resource{}) {
		return nil, nil
	}

	userLists, err := h.Approvals.UserLists(ctx)
	if err != nil {
		return nil, err
	}

	all, err := h.Enrolments.List(ctx)
	for _, e := range all {
		if officers.AwaitsUserList(e, userLists, v.Now) {
			out = append(out, notice{State: v.Badge("warn", "notice.enrolled", kit.Untrusted(e.Name)), To: urls.Officers.List()})
		}
	}

	return out, err
}

// maxCounted is how many items a notice counts; further items are "more".
const maxCounted = 99

func cappedCount(n int, more bool) string {
	if n > maxCounted || more {
		return strconv.Itoa(min(n, maxCounted)) + "+"
	}
	return strconv.Itoa(n)
}

// overdue finds the first certificates that are overdue for renewal.
func (h *Handlers) overdue(ctx context.Context, v *kit.View) (ca.Page, error) {
	terms := []certsearch.Term{{Key: certsearch.ByState, Text: string(certsearch.Overdue)}}
	q := ca.Query{Limit: maxCounted + 1, Terms: terms, At: v.Now, Within: ca.Readable(v.Session.Principal)}
	return ca.FillPage(ctx, h.Inventory.Certificates, q)
}

// overdueNotices counts the certificates that are overdue for renewal.
func (h *Handlers) overdueNotices(ctx context.Context, v *kit.View) ([]notice, error) {
	if !v.Session.Principal.MaySome(rbac.ReadCertificates) {
		return nil, nil
	}

	found, err := h.overdue(ctx, v)
	if err != nil {
		return nil, err
	}
	if len(found.Certificates) == 0 {
		return nil, nil
	}

	return []notice{
		{
			State: v.Badge("warn", "notice.overdue", cappedCount(len(found.Certificates), found.Next != 0)),
			To:    urls.Certificates.Search("state:overdue", 0),
		},
	}, nil
}

// failedOrderNotices counts the ACME orders that failed in the last day.
func (h *Handlers) failedOrderNotices(ctx context.Context, v *kit.View) ([]notice, error) {
	if !v.Site.Features.Has(feature.ACME) || !v.MayOn(rbac.ReadCertificates, rbac.Resource{}) {
		return nil, nil
	}

	n, err := h.Orders.FailedLately(ctx, v.Now, maxCounted+1)
	if err != nil {
		return nil, err
	}
	if n == 0 {
		return nil, nil
	}
	return []notice{{State: v.Badge("warn", "notice.orders", cappedCount(n, false)), To: urls.ACME.Orders("failed")}}, nil
}

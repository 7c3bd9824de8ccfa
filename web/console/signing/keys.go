package signing

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"chancery/admin"
	"chancery/signing"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
)

// signingKeyRow is a key that signs files.
type signingKeyRow struct {
	Name      string
	Purpose   string
	Algorithm kit.Untrusted
	Formats   []kit.Untrusted
	Rules     []kit.Row // its policy in words
	Approval  bool
	SPKI      string // SHA-256 in hex
	Signs     bool   // the user may sign with it
	Governed  bool   // officers have put a policy into force
}

// canSeeKey reports whether the user may see a key that signs.
func canSeeKey(v *kit.View, name string) bool {
	on := admin.Resource{Key: name}
	return v.MayOn(admin.ReadKeys, on) || v.MayOn(admin.SignDocuments, on)
}

func (pg *Pages) signingKeyRows(ctx context.Context, v *kit.View) (out []signingKeyRow, err error) {
	all, err := pg.Signer.List(ctx)
	if err != nil {
		return nil, err
	}
	set, err := pg.Policies(ctx)
	if err != nil {
		return nil, err
	}
	for _, k := range all {
		if !canSeeKey(v, k.Name) {
			continue
		}
		row := signingKeyRow{
			Name:      k.Name,
			Purpose:   v.Label("purpose.", k.Purpose.String()),
			Algorithm: kit.Untrusted(k.Algorithm),
			Rules:     signingRules(v, k.Policy),
			Signs:     v.MayOn(admin.SignDocuments, admin.Resource{Key: k.Name}),
		}
		sum := sha256.Sum256(k.SPKI)
		row.SPKI = hex.EncodeToString(sum[:])
		for _, f := range k.Formats {
			row.Formats = append(row.Formats, kit.Untrusted(f))
		}
		row.Approval = k.Policy != nil && k.Policy.Approval
		_, row.Governed = set.Find(signing.PolicyKind, k.Name)
		out = append(out, row)
	}
	return out, nil
}

// signingRules are a policy in words.
func signingRules(v *kit.View, p *signing.Policy) []kit.Row {
	if p == nil {
		return nil
	}
	var e kit.Explanation
	number := func(n uint64) string {
		if n == 0 {
			return ""
		}
		return kit.Thousands(n)
	}
	v.AddRows(&e, "rule.hashes", strings.Join(p.Hashes, ", "), "rule.requesters", strings.Join(p.Requesters, ", "),
		"rule.perHour", number(p.PerHour), "rule.total", number(p.Total))
	for _, name := range slices.Sorted(maps.Keys(p.Claims)) {
		e.Rows = append(e.Rows,
			kit.Row{Name: v.Lang.Text("signfile.claim", kit.Sanitize(name, 64)), Value: kit.Verbatim(strings.Join(p.Claims[name], ", "))})
	}
	if h := p.Hours; h != nil {
		v.AddRows(&e, "rule.hours", strings.TrimSpace(h.From+"–"+h.To+" UTC "+strings.Join(h.Days, ", ")))
	}
	if p.MaxSize > 0 {
		v.AddRows(&e, "rule.maxSize", v.Lang.Text("octets", kit.Thousands(uint64(p.MaxSize))))
	}
	if p.Stamp != "" {
		v.AddRows(&e, "signfile.stamp", v.Lang.Text("rule.stamp."+p.Stamp))
	}
	v.AddRows(&e, "rule.userID", p.UserID)
	if p.Approval {
		v.AddRows(&e, "rule.approval", v.Lang.Text("rule.approval.yes"))
	}
	for i := range e.Rows { // the policy page has the full values
		e.Rows[i].Value = kit.Verbatim(kit.Sanitize(string(e.Rows[i].Value), kit.MaxRunes))
	}
	return e.Rows
}

// signatureRow is a signature in the list.
type signatureRow struct {
	Done   uint64
	Key    string
	Format kit.Untrusted
	Digest string
	At     kit.Timestamp
}

// signingData is what the page shows.
type signingData struct {
	Keys    []signingKeyRow
	Waiting []approvals.Row // requests that officers decide about
	Made    []signatureRow
	Next    uint64
	Before  uint64
}

// list is GET /console/signing.
func (pg *Pages) list(w http.ResponseWriter, r *kit.Request) error {
	ctx := r.Context()
	v := r.View("signing", "signing.title", nil)
	var d signingData
	var err error
	if text := r.URL.Query().Get("before"); text != "" {
		if d.Before, err = strconv.ParseUint(text, 10, 63); err != nil {
			return kit.ErrBadCursor
		}
	}
	if d.Keys, err = pg.signingKeyRows(ctx, v); err != nil {
		return err
	}
	if d.Waiting, err = pg.signingRequests(ctx, v); err != nil {
		return err
	}
	made, next, err := pg.Signer.Newest(ctx, d.Before, kit.PerPage, func(key string) bool { return canSeeKey(v, key) })
	if err != nil {
		return err
	}
	d.Next = next
	for _, m := range made {
		d.Made = append(d.Made, signatureRow{m.Done, m.Key, kit.Untrusted(m.Format), hex.EncodeToString(m.Digest[:]), v.Timestamp(m.At)})
	}
	v.SetEquivalent("", "/api/v1/sign/requests")
	v.Data = d
	return bundle.Show(w, http.StatusOK, "signing", v)
}

// signingRequests lists signing requests, pending and closed: all for users who may read approvals, otherwise the user's own.
func (pg *Pages) signingRequests(ctx context.Context, v *kit.View) (out []approvals.Row, err error) {
	all, err := pg.Requests(ctx, "")
	for _, a := range all {
		if a.Asked.Action == admin.SignFile &&
			(v.MayOn(admin.ReadApprovals, admin.Resource{}) || a.Asked.Requester == v.Session.Principal.Requester()) {
			out = append(out, approvals.NewRow(v, a))
		}
	}
	return out, err
}

// signingKeyData is the page of one key.
type signingKeyData struct {
	signingKeyRow
	Lines []kit.Snippet // that sign with it
}

// signingKey is GET /console/signing/{name}.
func (pg *Pages) signingKey(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("signing", "signing.key", nil)
	all, err := pg.signingKeyRows(r.Context(), v)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(all, func(k signingKeyRow) bool { return k.Name == r.PathValue("name") })
	if at < 0 {
		return kit.ErrNotFound
	}
	d := signingKeyData{signingKeyRow: all[at]}
	line := "sign FILE --key " + kit.ShellQuote(d.Name)
	if d.Approval {
		line += " --wait-approval"
	}
	d.Lines = append(d.Lines, v.Site.Shell.SignClient(line))
	v.SetEquivalent("policy explain "+kit.ShellQuote(d.Name), "/api/v1/sign/keys/"+d.Name)
	v.Data = d
	return bundle.Show(w, http.StatusOK, "signingkey", v)
}

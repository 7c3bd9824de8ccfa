package ssh

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/api/rbac"
	"chancery/sshca"
	"chancery/sshca/sshapi"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

type listData struct {
	HasCAs       bool
	Filter       urls.SSHFilter
	Filtered     bool
	Chips        []kit.Tab
	Rows         []row
	Before, Next uint64
}

// row is a certificate in a list.
type row struct {
	Serial, Type        string
	Name                kit.Untrusted // its principals
	CA, Role, Requester kit.Untrusted
	State               kit.Badge
	From, Until         kit.Timestamp
	Acts                []kit.ActionLink
}

func newRow(v *kit.View, c sshca.Certificate) row {
	from, until := sshca.Validity(c.Certificate)
	out := row{
		Serial: serialOf(c), Type: v.Lang.Text("ssh.type." + string(sshca.TypeOf(c.Certificate))),
		Name: kit.Untrusted(strings.Join(c.ValidPrincipals, ", ")), CA: kit.Untrusted(c.CA), Role: kit.Untrusted(c.Role),
		Requester: v.Requester(c.Requester), From: v.Timestamp(from), Until: v.Timestamp(until), Acts: actsOn(v, c),
	}

	switch c.State(v.Now) {
	case sshca.Revoked:
		out.State = v.Badge("bad", "state.revoked")
		out.Until.Ago = ""
	case sshca.Expired:
		out.State = v.Badge("idle", "state.expired")
	case sshca.Untrusted:
		out.State = v.Badge("bad", "ssh.untrusted")
	default:
		out.State = v.Badge("ok", "state.valid")
	}

	return out
}

func serialOf(c sshca.Certificate) string { return sshca.Serial(c.Serial).String() }

// soonDays is less than the 15 days that a host's usual certificate has left when it is renewed.
const soonDays = 7

var types = []string{"", string(sshca.User), string(sshca.Host)}

func readFilter(query url.Values) (urls.SSHFilter, error) {
	f := urls.SSHFilter{
		Text: kit.Sanitize(strings.TrimSpace(query.Get("q")), kit.MaxRunes), Type: query.Get("type"),
		Soon: query.Get("soon") != "", Expired: query.Get("expired") != "",
	}
	if !slices.Contains(types, f.Type) {
		return f, kit.ErrBadCursor
	}
	return f, nil
}

func queryOf(f urls.SSHFilter, before uint64, now time.Time) sshca.Query {
	q := sshca.Query{Text: f.Text, Type: sshca.Type(f.Type), Before: before, Limit: kit.PerPage}
	if !f.Expired {
		q.EndsAfter = now
	}
	if f.Soon {
		q.EndsBefore = now.AddDate(0, 0, soonDays)
	}
	return q
}

// chips lead to the filters that differ from f in one respect.
func chips(v *kit.View, f urls.SSHFilter) (out []kit.Tab) {
	for _, t := range types {
		other := f
		other.Type = t
		out = append(out, kit.Tab{Text: v.Lang.Text("ssh.only." + cmp.Or(t, "all")), To: urls.SSH.Find(other, 0), Current: t == f.Type})
	}

	soon, expired := f, f
	soon.Soon = !f.Soon
	expired.Expired = !f.Expired
	return append(out,
		kit.Tab{Text: v.Lang.Text("ssh.soon", soonDays), To: urls.SSH.Find(soon, 0), Current: f.Soon},
		kit.Tab{Text: v.Lang.Text("ssh.withExpired"), To: urls.SSH.Find(expired, 0), Current: f.Expired})
}

// list is GET /console/ssh.
func (h *Handlers) list(w http.ResponseWriter, r *kit.Request) error {
	f, err := readFilter(r.URL.Query())
	if err != nil {
		return err
	}

	before, err := r.Before()
	if err != nil {
		return err
	}

	cas, err := h.SSH.CAs(r.Context())
	if err != nil {
		return err
	}

	v := r.View("ssh", "nav.ssh", nil)
	found, next, err := h.SSH.List(r.Context(), r.Session.Principal, queryOf(f, before, v.Now))
	if err != nil {
		return err
	}

	d := listData{
		HasCAs: len(cas) > 0, Filter: f, Filtered: f != urls.SSHFilter{} || before != 0, Chips: chips(v, f), Before: before, Next: next,
	}
	for _, c := range found {
		d.Rows = append(d.Rows, newRow(v, c))
	}

	setEquivalent(v, f)
	return h.show(w, r, v, "ssh", d)
}

func setEquivalent(v *kit.View, f urls.SSHFilter) {
	command, query := "ssh list", url.Values{}
	if f.Text != "" {
		query.Set("q", f.Text)
	}
	if f.Type != "" {
		command += " --type " + f.Type
		query.Set("type", f.Type)
	}

	if f.Soon {
		command += " --ends-within " + strconv.Itoa(soonDays) + "d"
		query.Set("ends_within", strconv.Itoa(soonDays*int(day/time.Second)))
	}
	if f.Expired {
		command += " --expired"
		query.Set("expired", "true")
	}

	path := url.URL{Path: sshapi.SignKey.Path, RawQuery: query.Encode()}
	v.SetEquivalent(command, path.String(), f.Text)
}

// find answers Ctrl-K. It reads a whole page, as the service then drops what the user's roles do not cover.
func (h *Handlers) find(ctx context.Context, v *kit.View, q string) (out []kit.Hit, _ error) {
	if !v.Session.Principal.MaySome(rbac.ReadCertificates) {
		return nil, nil
	}

	found, _, err := h.SSH.List(ctx, v.Session.Principal, sshca.Query{Text: q, Limit: kit.PerPage})
	if err != nil {
		return nil, err
	}

	for i, c := range found {
		if i == kit.MaxHits {
			return append(out, v.Hit("ssh.certificates", v.Lang.Text("jump.all"), urls.SSH.Search(q))), nil
		}
		one := newRow(v, c)
		out = append(out, v.Hit("ssh.certificate", string(one.Name)+" – "+one.State.Text+", "+one.Until.Day, urls.SSH.Show(one.Serial)))
	}

	return out, nil
}

package overview

import (
	"context"
	"strconv"
	"sync"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/hsmstore"
	"chancery/internal/ops/notices"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// notice is something that needs attention, with a link to where it is dealt with.
type notice struct {
	State kit.Badge
	To    urls.Path
	Cure  kit.Untrusted // what to do, if the place does not say it
}

// attention lists what needs the user's attention, worst first, from what the user may see on other pages.
func (pg *Pages) attention(
	ctx context.Context, v *kit.View, members []hsmstore.MemberStatus, keys []hsmstore.KeyInfo, waiting int,
) ([]notice, error) {
	var bad, warn []notice
	add := func(n notice) {
		if n.State.Tone == "bad" {
			bad = append(bad, n)
		} else {
			warn = append(warn, n)
		}
	}
	if v.MayOn(admin.ReadHSM, admin.Resource{}) {
		for _, n := range clusterNotices(v, members, keys) {
			add(n)
		}
		for _, t := range pg.troubles.get(ctx, v.Site, pg.Troubles) {
			if t.Event != notices.HSMMember { // already in clusterNotices
				add(troubleNotice(v, t))
			}
		}
	}
	if waiting > 0 {
		add(notice{State: v.Badge("warn", "notice.approvals", waiting), To: urls.Approvals.Inbox()})
	}
	for _, find := range []func(context.Context, *kit.View) ([]notice, error){
		pg.lapsedNotices, pg.unsavedKeyNotices, pg.enrolmentNotices, pg.overdueNotices, pg.failedOrderNotices,
	} {
		found, err := find(ctx, v)
		if err != nil {
			return nil, err
		}
		for _, n := range found {
			add(n)
		}
	}
	if len(v.Session.Officer.Passkeys) == 1 {
		add(notice{State: v.Badge("warn", "notice.onePasskey"), To: urls.Account.Page()})
	}
	return append(bad, warn...), nil
}

// troubleTime is how long the list of troubles is cached: computing it reads every CRL.
const troubleTime = 10 * time.Second

// troubleCache keeps the last answer.
type troubleCache struct {
	mu   sync.Mutex
	at   time.Time
	list []notices.Trouble
}

func (t *troubleCache) get(ctx context.Context, site *kit.Site, find func(context.Context) ([]notices.Trouble, error)) []notices.Trouble {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := site.Now(); t.at.IsZero() || now.Sub(t.at) >= troubleTime {
		// the answer serves others, even if this browser disconnects
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), kit.RequestTime)
		defer cancel()
		list, err := find(ctx)
		if err != nil {
			site.Log.Warn("not all troubles could be found out", "err", err)
		}
		t.at, t.list = now, list
	}
	return t.list
}

// troubleTones says which troubles are worse than others, and where each is looked after.
var troubleTones = map[notices.Event]struct {
	tone string
	to   func() urls.Path
}{
	notices.LedgerAlarm:     {"bad", urls.Ledger.List},
	notices.CRLOld:          {"bad", urls.CAs.List},
	notices.OCSPOld:         {"bad", urls.CAs.List},
	notices.BackupOld:       {"warn", urls.Backups.List},
	notices.MachineExpiring: {"warn", urls.Machines.List},
}

func troubleNotice(v *kit.View, t notices.Trouble) notice {
	t.Cure = string(v.Advice(admin.ManageHSM, t.Cure))
	kind, ok := troubleTones[t.Event]
	if key := "trouble." + string(t.Event); ok && v.Lang.Has(key) {
		return notice{State: v.Badge(kind.tone, key, kit.Untrusted(t.Subject)), To: kind.to(), Cure: kit.Untrusted(t.Cure)}
	}
	return notice{
		State: kit.Badge{Tone: "bad", Icon: "bad", Text: kit.Sanitize(v.Lang.Message(t.Text), kit.MaxRunes)},
		To:    urls.Overview.Page(),
		Cure:  kit.Untrusted(t.Cure),
	}
}

// maxCounted is how many things a notice counts; further ones are "more".
const maxCounted = 99

func cappedCount(n int, more bool) string {
	if n > maxCounted || more {
		return strconv.Itoa(min(n, maxCounted)) + "+"
	}
	return strconv.Itoa(n)
}

// overdueNotices counts the certificates that are overdue for renewal.
func (pg *Pages) overdueNotices(ctx context.Context, v *kit.View) ([]notice, error) {
	if !v.Session.Principal.MaySome(admin.ReadCertificates) {
		return nil, nil
	}
	const search = "state:overdue"
	terms, err := certsearch.Parse(search, v.Now)
	if err != nil {
		return nil, err
	}
	found, err := pg.Certificates.Certificates(ctx,
		ca.Query{Limit: maxCounted + 1, Terms: terms, At: v.Now, Within: ca.Readable(v.Session.Principal)})
	if err != nil || len(found.Certificates) == 0 {
		return nil, err
	}
	return []notice{
		{
			State: v.Badge("warn", "notice.overdue", cappedCount(len(found.Certificates), found.Next != 0)),
			To:    urls.Certificates.Search(search, 0),
		},
	}, nil
}

// failedOrderNotices counts the ACME orders that failed in the last day.
func (pg *Pages) failedOrderNotices(ctx context.Context, v *kit.View) ([]notice, error) {
	if !v.MayOn(admin.ReadCertificates, admin.Resource{}) {
		return nil, nil
	}
	found, err := pg.Orders(ctx, acme.OrderFilter{Status: acme.Invalid, Now: v.Now}, acme.Cursor{}, maxCounted+1)
	n := 0
	for _, o := range found {
		if v.Now.Sub(o.Created) < 24*time.Hour {
			n++
		}
	}
	if err != nil || n == 0 {
		return nil, err
	}
	return []notice{{State: v.Badge("warn", "notice.orders", cappedCount(n, false)), To: urls.ACME.Orders("failed")}}, nil
}

// clusterNotices lists what the HSM members and the keys need.
func clusterNotices(v *kit.View, members []hsmstore.MemberStatus, keys []hsmstore.KeyInfo) (out []notice) {
	add := func(tone, key string, to urls.Path, args ...any) {
		out = append(out, notice{State: v.Badge(tone, key, args...), To: to})
	}
	if len(members) == 0 {
		add("bad", "notice.noMembers", urls.Members.List())
	}
	for _, m := range members {
		switch m.State {
		case hsmstore.Up, hsmstore.Joining, hsmstore.Inactive:
		case hsmstore.Fenced:
			add("bad", "notice.fenced", urls.Members.List(), kit.Untrusted(m.Name))
		case hsmstore.Out:
			add("warn", "notice.drained", urls.Members.List(), kit.Untrusted(m.Name))
		case hsmstore.Starting:
			add("warn", "notice.starting", urls.Members.List(), kit.Untrusted(m.Name))
		default:
			add("bad", "notice.down", urls.Members.Show(m.Name), kit.Untrusted(m.Name))
			if m.Err != nil {
				out[len(out)-1].Cure = kit.Untrusted(m.Err.Error())
			}
		}
	}
	for _, k := range keys {
		switch {
		case k.State == hsmstore.KeyUnproved:
			add("warn", "notice.unproved", urls.Keys.List(), kit.Untrusted(k.Name))
		case k.State == hsmstore.KeyDestroyed || k.State == hsmstore.KeyDisabled: // intentional
		case k.State == hsmstore.KeyQuarantined:
			add("bad", "notice.quarantined", urls.Keys.List(), kit.Untrusted(k.Name))
		case k.Purpose == audit.PurposeProbe || k.Purpose == audit.PurposeCheckpoint && len(k.Members) == 1: // tied to its member
		case len(k.Ready) == 0:
			add("bad", "notice.keyAway", urls.Keys.List(), kit.Untrusted(k.Name))
		}
	}
	return out
}

package overview

import (
	"context"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/feature/healthcheck"
	"chancery/internal/doclink"
	"chancery/ops/health"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// notice is an item that needs attention, with a link to where it is dealt with.
type notice struct {
	State   kit.Badge
	To      urls.Path // "": there is no button
	Button  string    // key of its text; "": a general one
	Detail  kit.Untrusted
	Affects kit.Untrusted
	Remedy  kit.Untrusted
	Manual  urls.Path // "": there is no link
}

// toDo lists what waits for the user while the CA works. The user's own tasks come before the problems of clients.
func (h *Handlers) toDo(ctx context.Context, v *kit.View, report *health.Report, pending []*admin.Approval) ([]notice, error) {
	all := requestNotices(v, pending)
	for _, find := range []func(context.Context, *kit.View) ([]notice, error){
		h.unsavedKeyNotices, h.enrolmentNotices, h.lapsedNotices, h.overdueNotices, h.failedOrderNotices,
	} {
		found, err := find(ctx, v)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	all = append(all, endpointNotices(v, report)...)

	if len(v.Session.Officer.Passkeys) == 1 && !v.Site.Dev {
		all = append(all, notice{State: v.Badge("warn", "notice.onePasskey"), To: urls.Account.Page(), Button: "notice.addPasskey"})
	}

	return all, nil
}

// endpointNotices counts the watched servers whose clients fail.
func endpointNotices(v *kit.View, report *health.Report) []notice {
	if !v.MayOn(rbac.ReadSettings, rbac.Resource{}) {
		return nil
	}

	failing := slices.DeleteFunc(slices.Clone(report.Findings), concernsTheCA)
	if len(failing) == 0 {
		return nil
	}

	return []notice{{
		State:  v.Badge("warn", "notice.endpoints", len(failing)),
		Detail: kit.Untrusted(v.SayInFull(failing[0].Text)), To: urls.Endpoints.List(),
	}}
}

// requestNotices names the approved requests that cannot run yet, and counts the requests that await the user's vote.
func requestNotices(v *kit.View, pending []*admin.Approval) (out []notice) {
	waiting := 0
	for _, a := range pending {
		if approvals.HeldUp(v, a) {
			out = append(out, notice{
				State:  v.Badge("warn", "notice.heldUp", v.ListedTitle(a)),
				Remedy: v.Lang.WaitsFor(a), To: urls.Approvals.Show(a.ID),
			})
		}
		if approvals.AwaitsVote(v.Session, a, v.Now) {
			waiting++
		}
	}

	if waiting > 0 {
		out = append(out, notice{State: v.Badge("warn", "notice.approvals", waiting), To: urls.Approvals.Inbox(), Button: "notice.vote"})
	}

	return out
}

// healthNotices shows what the report has found about the CA itself, worst first.
func healthNotices(v *kit.View, report *health.Report) (out []notice) {
	if !v.MayOn(rbac.ReadSettings, rbac.Resource{}) {
		return nil
	}

	for _, f := range report.Causes() {
		if !concernsTheCA(f) {
			continue
		}

		tone := "warn"
		if f.Severity == healthcheck.Broken || f.Kind == health.HSMDown || f.Kind == health.LedgerAlarm { // these need someone now
			tone = "bad"
		}

		button := ""
		if f.Kind.Job == healthcheck.Restore {
			button = "notice.backUp"
		}

		out = append(out, notice{
			Button:  button,
			State:   kit.Badge{Tone: tone, Icon: tone, Text: kit.Sanitize(v.Lang.Phrase(f.Text), kit.MaxRunes)},
			To:      placeOf(v.Site, f),
			Affects: kit.Untrusted(strings.Join(f.Affects, ", ")),
			Remedy:  kit.Untrusted(v.Advice(rbac.Propose, f.Remedy)),
			Manual:  urls.Manual(doclink.Check(f.Kind.Name)),
		})
	}

	slices.SortStableFunc(out, func(a, b notice) int { return strings.Compare(a.State.Tone, b.State.Tone) }) // bad, then warn
	return out
}

// placeOf returns the page on which a finding is dealt with.
func placeOf(site *kit.Site, f healthcheck.Finding) urls.Path {
	if rest, disabled := strings.CutPrefix(f.Remedy.String(), "chancery key enable "); disabled { // whatever that key stops
		key, _, _ := strings.Cut(rest, " ")
		return urls.Keys.Show(key)
	}
	if f.Subject == "more" && f.Kind.Job == healthcheck.Keys {
		return urls.Keys.List()
	}
	if to := site.PlaceOf(f); to != "" {
		return to
	}

	switch f.Kind {
	case health.HSMDown, health.HSMBusy, health.HSMIdle, health.NoHSM, health.KeyDrift:
		return urls.HSMs.List()
	case health.LedgerAlarm, health.LedgerClosed:
		return urls.Ledger.List()
	case health.RouteBroken, health.DeviceRootEnds:
		return urls.Policies.Profiles()
	case healthcheck.KeyStopped, health.KeyUnavailable, health.QuotaSpent:
		return urls.Keys.Show(f.Subject)
	case health.CredentialEnds, health.Ownerless, health.AccountKey, health.Superseded:
		return urls.ServiceAccounts.List()
	}
	switch f.Kind.Job {
	case healthcheck.Certificates, healthcheck.Revocation:
		return urls.CAs.List()
	case healthcheck.Keys:
		return urls.Keys.List()
	case healthcheck.Restore:
		return urls.Backups.List()
	}
	return urls.Settings.Page()
}

package overview

import (
	"context"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/rbac"
	"chancery/feature/checkup"
	"chancery/ops/health"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// notice is something that needs attention, with a link to where it is dealt with.
type notice struct {
	State   kit.Badge
	To      urls.Path // "": there is no button
	Button  string    // key of its text; "": a general one
	Affects kit.Untrusted
	Cure    kit.Untrusted
}

// notices lists the findings of the report and what waits for the user, worst first.
func (pg *Pages) notices(ctx context.Context, v *kit.View, report *health.Report, pending []*admin.Approval) ([]notice, error) {
	all := append(healthNotices(v, report), requestNotices(v, pending)...)
	for _, find := range []func(context.Context, *kit.View) ([]notice, error){
		pg.lapsedNotices, pg.unsavedKeyNotices, pg.enrolmentNotices, pg.overdueNotices, pg.failedOrderNotices,
	} {
		found, err := find(ctx, v)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}

	if len(v.Session.Officer.Passkeys) == 1 && !v.Site.Dev {
		all = append(all, notice{State: v.Badge("warn", "notice.onePasskey"), To: urls.Account.Page(), Button: "notice.addPasskey"})
	}

	slices.SortStableFunc(all, func(a, b notice) int { return strings.Compare(a.State.Tone, b.State.Tone) }) // bad, then warn
	return all, nil
}

// requestNotices names the approved requests that cannot run yet, and counts those that await the user's vote.
func requestNotices(v *kit.View, pending []*admin.Approval) (out []notice) {
	waiting := 0
	for _, a := range pending {
		if approvals.HeldUp(v, a) {
			out = append(out, notice{
				State: v.Badge("warn", "notice.heldUp", v.ListedTitle(a)),
				Cure:  kit.Untrusted(a.WaitsFor), To: urls.Approvals.Show(a.ID),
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

// healthNotices shows the report. Someone who may not read it learns only that requests for certificates may fail.
func healthNotices(v *kit.View, report *health.Report) (out []notice) {
	if !v.MayOn(rbac.ReadSettings, rbac.Resource{}) {
		if report.State(checkup.Certificates) == checkup.Broken {
			out = append(out, notice{State: v.Badge("bad", "notice.cannotIssue")})
		}
		return out
	}

	for _, f := range report.Shown() {
		tone := "warn"
		if f.Severity == checkup.Broken || f.Kind == health.HSMDown || f.Kind == health.LedgerAlarm { // these need someone now
			tone = "bad"
		}

		button := ""
		if f.Kind.Job == checkup.Restore {
			button = "notice.backUp"
		}

		out = append(out, notice{
			Button:  button,
			State:   kit.Badge{Tone: tone, Icon: tone, Text: kit.Sanitize(v.Lang.Message(f.Text), kit.MaxRunes)},
			To:      placeOf(v.Site, f),
			Affects: kit.Untrusted(strings.Join(f.Affects, ", ")),
			Cure:    kit.Untrusted(v.Advice(rbac.Propose, f.Cure)),
		})
	}

	return out
}

// placeOf returns the page on which a finding is dealt with.
func placeOf(site *kit.Site, f checkup.Finding) urls.Path {
	if rest, disabled := strings.CutPrefix(f.Cure, "chancery key enable "); disabled { // whatever that key stops
		key, _, _ := strings.Cut(rest, " ")
		return urls.Keys.Show(key)
	}
	if f.Subject == "more" && f.Kind.Job == checkup.Keys {
		return urls.Keys.List()
	}
	if to := site.PlaceOf(f); to != "" {
		return to
	}

	switch f.Kind {
	case health.HSMDown, health.HSMIdle, health.NoHSM, health.KeyDrift:
		return urls.Members.List()
	case health.LedgerAlarm, health.LedgerClosed:
		return urls.Ledger.List()
	case health.RouteBroken, health.DeviceRootEnds:
		return urls.Policies.Profiles()
	case health.EndpointBroken:
		return urls.Endpoints.List()
	case checkup.KeyStopped, health.KeyAway, health.QuotaSpent:
		return urls.Keys.Show(f.Subject)
	case health.CredentialEnds, health.Ownerless, health.AccountKey, health.Superseded:
		return urls.Machines.List()
	}
	switch f.Kind.Job {
	case checkup.Certificates, checkup.Revocation:
		return urls.CAs.List()
	case checkup.Keys:
		return urls.Keys.List()
	case checkup.Restore:
		return urls.Backups.List()
	}
	return urls.Settings.Page()
}

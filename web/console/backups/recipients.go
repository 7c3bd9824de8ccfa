package backups

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/ops/health"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// recipientRow is a token that holds a backup.
type recipientRow struct {
	Name       kit.Untrusted
	Token      kit.Untrusted
	Serial     kit.Untrusted
	State      kit.Badge
	Keys       int
	Missing    []kit.Untrusted
	Wrapped    kit.Timestamp // the last key that it got
	Manifest   kit.Timestamp // the last manifest, which a restore requires
	Proved     kit.Timestamp // the last successful verification of a key
	Removed    bool
	Restorable bool
	Fails      bool      // a new manifest would not help
	To         urls.Path // makes a manifest
	Verify     urls.Path
	Ask        urls.Path // drafts the request to back up the missing keys
	Raw        string    // the name, for URLs
	Rehearse   kit.Snippet
}

// findingRow is something that would go wrong in a restore.
type findingRow struct{ Text, Remedy kit.Untrusted }

// leftOutRow is a key that no backup HSM has.
type leftOutRow struct {
	Name, Why kit.Untrusted
	Confirmed bool      // the vendor's backup has it
	To        urls.Path // confirms that; "": there is nothing to confirm
}

type backupsData struct {
	Answer     kit.Badge // to: could we restore today?
	Findings   []findingRow
	Recipients []recipientRow
	LeftOut    []leftOutRow
	Candidates []string      // configured, and not designated
	Unreadable kit.Untrusted // why the configuration cannot be read
	LedgerID   string
	Refused    *refusal
}

// list is GET /console/backups.
func (h *Handlers) list(w http.ResponseWriter, r *kit.Request) error {
	return h.show(w, r, http.StatusOK, nil)
}

func (h *Handlers) show(w http.ResponseWriter, r *kit.Request, status int, refused *refusal) error {
	ctx, cancel := r.Detach() // a token that does not answer may have used up the request's time
	defer cancel()

	all, err := h.Backups.RecipientStatuses(ctx)
	if err != nil {
		return kit.ClusterFailure(err)
	}

	report := h.Health.Report(ctx)
	facts := report.Facts
	v := r.View("backups", "backups.title", nil)
	d := backupsData{Answer: answer(v, facts), Refused: refused}
	for _, f := range report.Shown() {
		if f.Kind.Job == healthcheck.Restore {
			d.Findings = append(d.Findings, findingRow{
				kit.Untrusted(v.SayInFull(f.Text)), kit.Untrusted(v.Advice(rbac.ManageBackups, f.Remedy)),
			})
		}
	}

	for _, one := range all {
		rec := health.Recipient{RecipientStatus: one}
		if at := slices.IndexFunc(facts.Recipients, func(o health.Recipient) bool { return o.Name == rec.Name }); at >= 0 {
			rec = facts.Recipients[at]
		}
		row, err := h.recipientRow(ctx, v, rec, facts.BackupsOn(&rec))
		if err != nil {
			return err
		}
		d.Recipients = append(d.Recipients, row)
	}

	configured, err := h.Tokens.BackupNames()
	if err != nil { // the rest of the page is still true
		d.Unreadable = kit.Untrusted(v.Lang.Error(err))
	}
	d.Candidates = slices.DeleteFunc(configured, func(name string) bool {
		return slices.ContainsFunc(all, func(r hsmstore.RecipientStatus) bool { return r.Name == name && !r.Removed })
	})

	if len(facts.Recipients) == 0 && len(d.Candidates) > 0 { // the remedy is to configure a backup HSM; the button does the rest
		for i := range d.Findings {
			d.Findings[i].Remedy = ""
		}
	}

	id, err := h.Ledger.ID(ctx)
	if err != nil {
		return err
	}
	d.LedgerID = hex.EncodeToString(id[:])

	d.LeftOut = leftOut(v, facts)

	v.Data = d
	if r.Partial { // a download of the manifest does not reload the page
		return bundle.ShowBlock(w, http.StatusOK, "backups", "today", v)
	}

	return bundle.Show(w, status, "backups", v)
}

func leftOut(v *kit.View, facts *health.Facts) (rows []leftOutRow) {
	for _, name := range facts.KeysIn(health.KeyNotWrapped, health.KeyUnwrappable, health.KeyWithVendor) {
		row := leftOutRow{Name: kit.Untrusted(name), Why: kit.Untrusted(cmp.Or(facts.LeftOut[name], v.Lang.Text("backups.unsaved")))}
		switch facts.BackupOf(name) {
		case health.KeyWithVendor:
			row.Confirmed = true
		case health.KeyUnwrappable:
			row.To = urls.Backups.Confirm(name)
		}
		rows = append(rows, row)
	}
	return rows
}

// confirmVendorBackup is POST /console/backups/{name}/confirm, where the name is a key's.
func (h *Handlers) confirmVendorBackup(w http.ResponseWriter, r *kit.Request) error {
	if err := h.Manifests.ConfirmVendorBackup(r.Context(), r.PathValue("name"), r.Session.Principal.Requester()); err != nil {
		return kit.ClusterFailure(err)
	}
	return kit.Redirect(w, urls.Backups.List())
}

// answer says whether the CA could be restored today.
func answer(v *kit.View, facts *health.Facts) kit.Badge {
	switch ready := facts.Readiness(); {
	case ready.Ready() && ready.From != nil:
		return v.Badge("ok", "backups.yes", kit.Untrusted(ready.From.Name))
	case ready.Ready():
		return v.Badge("ok", "backups.vendor")
	case ready.Keys && facts.Dev:
		return v.Badge("idle", "backups.keysOnly")
	}
	return v.Badge("bad", "backups.no")
}

func (h *Handlers) recipientRow(ctx context.Context, v *kit.View, rec health.Recipient, state health.KeyBackup) (recipientRow, error) {
	id, err := h.Ledger.ID(ctx)
	if err != nil {
		return recipientRow{}, err
	}

	row := recipientRow{
		Name:       kit.Untrusted(rec.Name),
		Token:      kit.Untrusted(rec.Label),
		Serial:     kit.Untrusted(rec.Serial),
		Keys:       rec.Keys,
		Wrapped:    v.Timestamp(rec.Wrapped.At),
		Manifest:   v.Timestamp(rec.Manifest.At),
		Removed:    rec.Removed,
		Restorable: state == health.KeyRestorable,
		Fails:      rec.Failure != "",
		Verify:     urls.Backups.Verify(rec.Name),
		Ask:        urls.Backups.Request(rec.Name),
		Raw:        rec.Name,
		To:         urls.Backups.Manifest(rec.Name),
		Rehearse:   v.Site.Shell.Local(fmt.Sprintf("backup verify --manifest . --ledger %x --config site.yaml --out report.md", id[:])),
	}

	for _, name := range rec.Missing {
		row.Missing = append(row.Missing, kit.Untrusted(name))
	}

	proofs, err := h.AuditLog.FindQuickly(ctx, audit.NoIndex,
		audit.Filter{Op: audit.OpKeyProof, Actor: "backup:" + rec.Name, Outcome: audit.KindDone}, 1)
	if err != nil {
		return row, fmt.Errorf("looking for proofs of a backup: %w", err)
	}
	if len(proofs.Found) > 0 {
		row.Proved = v.Timestamp(proofs.Found[0].Leaf.Time)
	}

	switch {
	case rec.Removed:
		row.State = v.Badge("idle", "backup.removed")
	case row.Restorable:
		row.State = v.Badge("ok", "backup.whole")
	case len(rec.Missing) > 0:
		row.State = v.Badge("bad", "backup.missing", len(rec.Missing))
	case state == health.KeyFailsTest:
		row.State = v.Badge("bad", "backup.failed")
	case state == health.KeyOnSameDisk, state == health.KeyManifestLocal:
		row.State = v.Badge("warn", "backup.local")
	default:
		row.State = v.Badge("warn", "backup.noManifest")
	}

	return row, nil
}

// checkRow is the result of verifying one key of a backup.
type checkRow struct {
	Key    kit.Untrusted
	State  kit.Badge
	Why    kit.Untrusted
	Millis string
}

type checksData struct {
	Name  kit.Untrusted
	State kit.Badge
	Rows  []checkRow
}

// verifyBackup is POST /console/backups/{name}/verify.
func (h *Handlers) verifyBackup(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.DetachSlow(w)
	defer cancel()

	checks, err := h.Manifests.Verify(ctx, r.PathValue("name"))
	if err != nil {
		return h.tokenFailed(w, r, err)
	}

	all, err := h.Backups.RecipientStatuses(ctx)
	if err != nil {
		return kit.ClusterFailure(err)
	}

	v := r.View("backups", "checks.title", nil)
	for _, rec := range all {
		if rec.Name == r.PathValue("name") {
			for _, name := range rec.Missing {
				checks = append(checks, hsmstore.BackupCheck{Key: name, Why: v.Lang.Text("check.missing")})
			}
		}
	}

	d := checksData{Name: kit.Untrusted(r.PathValue("name"))}
	bad := 0
	for _, k := range checks {
		row := checkRow{
			Key:    kit.Untrusted(k.Key),
			State:  v.Badge("ok", "check.back"),
			Why:    kit.Untrusted(k.Why),
			Millis: kit.Thousands(uint64(k.Millis)) + " ms",
		}
		if !k.OK {
			bad++
			row.State = v.Badge("bad", "check.lost")
		}
		d.Rows = append(d.Rows, row)
	}

	switch {
	case bad > 0:
		d.State = v.Badge("bad", "checks.bad", bad, len(checks))
	case len(checks) == 0:
		d.State = v.Badge("warn", "checks.none")
	default:
		d.State = v.Badge("ok", "checks.all", len(checks))
	}

	v.Data = d
	return bundle.Show(w, http.StatusOK, "checks", v)
}

package backups

import (
	"fmt"
	"maps"
	"net/http"
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// recipientRow is a token that holds a backup.
type recipientRow struct {
	Name     kit.Untrusted
	Token    kit.Untrusted
	Serial   kit.Untrusted
	State    kit.Badge
	Keys     int
	Missing  []kit.Untrusted
	Wrapped  kit.Timestamp // the last key that it got
	Manifest kit.Timestamp // the last manifest, which a restore requires
	Proved   kit.Timestamp // the last successful verification of a key
	Removed  bool
	Verify   urls.Path
	Ask      urls.Path // drafts the request to back up the missing keys
	Rehearse kit.Snippet
}

type backupsData struct {
	Recipients []recipientRow
	LeftOut    []kit.Fact
}

// list is GET /console/backups.
func (pg *Pages) list(w http.ResponseWriter, r *kit.Request) error {
	ctx := r.Context()
	all, err := pg.Backups.RecipientStatuses(ctx)
	if err != nil {
		return kit.ClusterFailure(err)
	}
	newest, err := pg.Ledger.Find(ctx, audit.NoIndex, audit.Filter{Op: audit.OpBackup}, 1000)
	if err != nil {
		return fmt.Errorf("looking for backups: %w", err)
	}
	v := r.View("backups", "backups.title", nil)
	var d backupsData
	for _, rec := range all {
		id, err := pg.Ledger.ID(ctx)
		if err != nil {
			return err
		}
		row := recipientRow{
			Name:     kit.Untrusted(rec.Name),
			Token:    kit.Untrusted(rec.Label),
			Serial:   kit.Untrusted(rec.Serial),
			Keys:     rec.Keys,
			Removed:  rec.Removed,
			Verify:   urls.Backups.Verify(rec.Name),
			Ask:      urls.Backups.Request(rec.Name),
			Rehearse: v.Site.Shell.Local(fmt.Sprintf("hsm rehearse --manifest . --ledger %x --config site.yaml --out report.md", id[:])),
		}
		for _, name := range rec.Missing {
			row.Missing = append(row.Missing, kit.Untrusted(name))
		}
		for _, one := range slices.Backward(newest.Found) {
			if to, _ := one.Leaf.Get(audit.TagRecipient); string(to) != rec.Name {
				continue
			}
			if _, is := one.Leaf.Get(audit.TagManifest); is {
				row.Manifest = v.Timestamp(one.Leaf.Time)
			} else if _, is := one.Leaf.Get(audit.TagKey); is {
				row.Wrapped = v.Timestamp(one.Leaf.Time)
			}
		}
		proofs, err := pg.Ledger.Find(ctx, audit.NoIndex,
			audit.Filter{Op: audit.OpKeyProof, Actor: "backup:" + rec.Name, Outcome: audit.KindDone}, 1)
		if err != nil {
			return fmt.Errorf("looking for proofs of a backup: %w", err)
		}
		if len(proofs.Found) > 0 {
			row.Proved = v.Timestamp(proofs.Found[0].Leaf.Time)
		}
		switch {
		case rec.Removed:
			row.State = v.Badge("idle", "backup.removed")
		case len(rec.Missing) > 0:
			row.State = v.Badge("bad", "backup.missing", len(rec.Missing))
		case row.Manifest.ISO == "":
			row.State = v.Badge("warn", "backup.noManifest")
		default:
			row.State = v.Badge("ok", "backup.whole")
		}
		d.Recipients = append(d.Recipients, row)
	}
	left := pg.Backups.LeftOut()
	for _, name := range slices.Sorted(maps.Keys(left)) {
		d.LeftOut = append(d.LeftOut, kit.Fact{Label: kit.Sanitize(name, 64), Text: kit.Untrusted(left[name])})
	}
	v.Data = d
	return bundle.Show(w, http.StatusOK, "backups", v)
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
func (pg *Pages) verifyBackup(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.DetachSlow(w)
	defer cancel()
	checks, err := pg.Backups.VerifyBackup(ctx, r.PathValue("name"))
	if err != nil {
		return kit.ClusterFailure(err)
	}
	v := r.View("backups", "checks.title", nil)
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
	d.State = v.Badge("ok", "checks.all", len(checks))
	if bad > 0 {
		d.State = v.Badge("bad", "checks.bad", bad, len(checks))
	}
	v.Data = d
	return bundle.Show(w, http.StatusOK, "checks", v)
}

// askBackup is POST /console/backups/{name}/ask: it drafts the request to wrap what is missing.
func (pg *Pages) askBackup(w http.ResponseWriter, r *kit.Request) error {
	all, err := pg.Backups.RecipientStatuses(r.Context())
	if err != nil {
		return kit.ClusterFailure(err)
	}
	for _, rec := range all {
		if rec.Name == r.PathValue("name") && !rec.Removed {
			return pg.Drafts.Show(w, r, "backups", admin.Backup, admin.BackupParameters{Recipient: rec.Name, Serial: rec.Serial})
		}
	}
	return kit.ErrNotFound
}

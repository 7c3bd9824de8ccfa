package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/hsmstore"
	"chancery/internal/ops/backup"
	"chancery/internal/ops/notices"
)

// troubles returns what is wrong now, for notices. Subjects stay the same while a trouble lasts.
func (h *health) troubles(ctx context.Context) (out []notices.Trouble, err error) {
	for _, a := range h.sweeper.State().Alarms {
		t := notices.Trouble{
			Event:   notices.LedgerAlarm,
			Subject: a.Promise,
			Text:    "The ledger has an alarm: " + a.String(),
			Fatal:   a.Closed,
			Cure:    "See docs/troubleshooting.md; chancery audit verify gives details.",
		}
		if a.Index != audit.NoIndex {
			t.Subject = fmt.Sprintf("%s entry %d", a.Promise, a.Index)
		}
		if a.Closed {
			t.Text += ". The ledger is closed, nothing is signed."
		}
		out = append(out, t)
	}
	for _, m := range h.hsm.Members() {
		if slices.Contains([]hsmstore.State{hsmstore.Up, hsmstore.Out, hsmstore.Joining, hsmstore.Inactive}, m.State) {
			continue
		}
		t := notices.Trouble{
			Event:   notices.HSMMember,
			Subject: m.Name + " at " + h.cfg.NodeID,
			Text: fmt.Sprintf("The HSM member %s is %s for the server %s; the other members are still signing.",
				m.Name, m.State, h.cfg.NodeID),
			Cure: "Run chancery doctor --member " + m.Name + " on that server.",
		}
		if !h.hsm.Ready() {
			t.Text = fmt.Sprintf("The HSM member %s is %s for the server %s, and no member can sign.", m.Name, m.State, h.cfg.NodeID)
		}
		out = append(out, t)
	}
	for _, name := range h.hsm.Idle() {
		out = append(out, notices.Trouble{
			Event:   notices.HSMMember,
			Subject: "key " + name + " at " + h.cfg.NodeID,
			Text: fmt.Sprintf("No HSM member can sign with the key %s for the server %s; certificates are still being signed.",
				name, h.cfg.NodeID),
			Cure: "Run chancery key list and chancery doctor on that server.",
		})
	}
	replaced, unreplaced := h.authority.Publisher.FromFuture()
	if unreplaced != nil {
		replaced = append(replaced, unreplaced.Error())
	}
	for _, what := range replaced {
		out = append(out, notices.Trouble{
			Event:   notices.CRLOld,
			Subject: "clock of " + h.cfg.NodeID,
			Text:    "On the server " + h.cfg.NodeID + " " + what + ".",
			Cure:    "Find out what set the clock. Renew certificates whose notBefore is in the future.",
		})
	}
	waiting, err := h.waitingCRLs(ctx)
	if err != nil {
		return out, err
	}
	out = append(out, waiting...)
	err = eachCRL(ctx, h.db, func(i ca.IssuerRecord, c ca.CRLRecord) {
		if h.authority.Publisher.Waits(i.SPKI) {
			return
		}
		// CRLs are renewed when half of their validity has passed.
		if late := c.NextUpdate.Add(-c.NextUpdate.Sub(c.ThisUpdate) / 4); c.Number > 0 && time.Now().After(late) {
			out = append(out, notices.Trouble{Event: notices.CRLOld, Subject: ca.CRLPath(i.Name, c.Shard, false),
				Text: fmt.Sprintf(
					"The newest CRL %s is dated %s and expires at %s; its successor is overdue. "+
						"After that, clients reject its certificates.",
					ca.CRLPath(i.Name, c.Shard, false), c.ThisUpdate.Format(time.RFC3339), c.NextUpdate.Format(time.RFC3339)),
				Cure: "The server log says why none is signed (CRL not renewed); check the HSM members first."})
		}
	})
	if err != nil {
		return out, err
	}
	old, err := h.backupTroubles(ctx, time.Now())
	if err != nil {
		return out, err
	}
	live, err := h.db.Admin().LiveMachines(ctx, time.Now())
	if err != nil {
		return out, err
	}
	out = append(out, expiringOpeners(live, time.Now())...)
	more, err := h.ocspTroubles(ctx)
	return slices.Concat(out, old, more, copyTroubles(h.copies.States())), err
}

// backupTroubles are recipients whose daily manifest has been missing for two days.
func (h *health) backupTroubles(ctx context.Context, now time.Time) (out []notices.Trouble, err error) {
	if h.cfg.HSM.BackupDir == "" {
		return nil, nil
	}
	all, err := h.hsm.Backups.Recipients(ctx)
	for _, r := range all {
		if r.Removed {
			continue
		}
		files, err := backup.List(h.cfg.HSM.BackupDir, r.Name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return out, err
		}
		last := "was never written"
		if len(files) > 0 {
			info, err := os.Stat(files[len(files)-1])
			if err != nil || now.Sub(info.ModTime()) < 2*backup.Interval { // it may just have been replaced
				continue
			}
			last = "was written at " + info.ModTime().UTC().Format(time.RFC3339)
		} else if now.Sub(h.started) < 2*backup.CheckInterval {
			continue
		}
		out = append(out, notices.Trouble{
			Event:   notices.BackupOld,
			Subject: r.Name,
			Text:    fmt.Sprintf("The last manifest of the backups to %s %s.", r.Name, last),
			Cure:    "The server log says why (ALARM: backup failed); chancery hsm backup " + r.Name + " --verify tests its token.",
		})
	}
	return out, err
}

// waitingCRLs returns those that are due and need officers first: half of their validity has passed, or something was revoked
// since.
func (h *health) waitingCRLs(ctx context.Context) (out []notices.Trouble, err error) {
	due, err := h.db.CA().DueCRLs(ctx, time.Now())
	if err != nil {
		return nil, err
	}
	issuers, err := h.db.CA().Issuers(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range due {
		at := slices.IndexFunc(issuers, func(i ca.IssuerRecord) bool { return i.SPKI == c.Issuer })
		if at < 0 || !h.authority.Publisher.Waits(c.Issuer) {
			continue
		}
		name, member := ca.CRLPath(issuers[at].Name, c.Shard, false), h.offlineMember(c.Issuer)
		t := notices.Trouble{
			Event:   notices.CRLOld,
			Subject: name,
			Text: fmt.Sprintf(
				"A new CRL %s is due, and the key that signs it is on the offline HSM member %s. The newest one expires at %s; "+
					"after that, clients reject its certificates.", name, member, c.NextUpdate.Format(time.RFC3339)),
			Cure: "Have the officers activate the member: chancery hsm activate " + member + ". The CRL is then signed automatically.",
		}
		if time.Now().Before(c.Renew) {
			t.Text = fmt.Sprintf(
				"A certificate of %s was revoked, and its CRL cannot list it until officers activate the offline HSM member "+
					"%s, which has the key.", issuers[at].Name, member)
		}
		out = append(out, t)
	}
	return out, nil
}

// offlineMember returns the offline member that holds a key, by the SHA-256 of its SPKI; "": none.
func (h *health) offlineMember(spki [32]byte) string {
	for _, info := range h.hsm.Keys() {
		if sha256.Sum256(info.SPKI) != spki {
			continue
		}
		if k, err := h.hsm.Key(info.Name); err == nil {
			member, _ := k.Offline()
			return member
		}
	}
	return ""
}

// ocspTroubles are responders that have stopped answering or soon will.
func (h *health) ocspTroubles(ctx context.Context) (out []notices.Trouble, err error) {
	issuers, err := h.authority.Registry.Issuers(ctx)
	for _, i := range issuers {
		if i.OCSP == "" || i.Revoked {
			continue
		}
		t := notices.Trouble{
			Event:   notices.OCSPOld,
			Subject: i.Name,
			Cure:    "The server log says why it is not renewed; check the HSM members and the key " + i.OCSP + ".",
		}
		switch c, err := h.authority.Responder(ctx, i.Name); {
		case err != nil:
			t.Text = fmt.Sprintf("The OCSP responder of %s has no certificate, and does not answer.", i.Name)
		case time.Until(c.NotAfter) < c.NotAfter.Sub(c.NotBefore)/4:
			t.Text = fmt.Sprintf(
				"The certificate of the OCSP responder of %s expires at %s; its successor is overdue. After that, nothing is answered.",
				i.Name, c.NotAfter.Format(time.RFC3339))
		default:
			continue
		}
		out = append(out, t)
	}
	return out, err
}

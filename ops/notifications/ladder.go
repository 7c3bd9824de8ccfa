package notifications

import (
	"context"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/internal/event"
)

// Reminder is one rung of the ladder: how long before a certificate expires a notification is sent.
type Reminder struct {
	Name    string
	Event   event.Type
	MaxLead time.Duration // before expiry, and no more than
	Share   Share         // of the certificate's lifetime
	ACME    bool          // only what an ACME client ordered, which should renew automatically
	// Next is the reminder after this one: when its time has come too, this reminder is skipped.
	Next *Reminder
}

// Share is a fraction.
type Share struct{ Num, Den int64 }

const (
	day = 24 * time.Hour
	// shortest is the lifetime below which certificates get no reminders: there would be no time to act, and their clients
	// show at once that they do not renew.
	shortest = 12 * time.Hour
)

// ladder reminds 30, 14, 7 and 1 days before a certificate valid for a year or longer expires, and proportionally for shorter
// ones. For 90 days that is: 7, 3 ½, 2 and ¼ days.
var ladder = func() []*Reminder {
	last := &Reminder{Name: "1", Event: event.Expiring, MaxLead: day, Share: Share{1, 365}}
	week := &Reminder{Name: "7", Event: event.Expiring, MaxLead: 7 * day, Share: Share{7, 365}, Next: last}
	two := &Reminder{Name: "14", Event: event.Expiring, MaxLead: 14 * day, Share: Share{14, 365}, Next: week}
	month := &Reminder{Name: "30", Event: event.Expiring, MaxLead: 30 * day, Share: Share{30, 365}, Next: two}
	// ACME clients renew with a third of the time left; a quarter is late.
	overdue := &Reminder{Name: "overdue", Event: event.Overdue, MaxLead: 30 * day, Share: Share{1, 4}, ACME: true}
	expired := &Reminder{Name: "expired", Event: event.Expired, Share: Share{0, 1}}
	return []*Reminder{overdue, month, two, week, last, expired}
}()

// Lead returns how long before expiry a certificate with that lifetime gets the reminder.
func (r *Reminder) Lead(lifetime time.Duration) time.Duration {
	return min(r.MaxLead, lifetime/time.Second*time.Duration(r.Share.Num)/time.Duration(r.Share.Den)*time.Second)
}

// every returns how often certificates are examined for the reminder: it is on time to within a few thousandths.
func (r *Reminder) every() time.Duration { return max(time.Minute, r.MaxLead/720) }

// ReminderQuery asks for certificates whose time for a reminder came in (From, To].
type ReminderQuery struct {
	MaxLead  time.Duration
	Share    Share // see Reminder
	Shortest time.Duration
	ACME     bool
	From, To time.Time
}

// remind sends the reminders that have fallen due since any node last checked. Job keys are unique, so it does not matter if
// two nodes check at once, or one checks twice.
func (s *Service) remind(ctx context.Context, r *Reminder) error {
	now := s.cfg.Now()
	last, err := s.cfg.Storage.LastReminderScan(ctx, r.Name)
	if err != nil {
		return err
	}
	if last.After(now.Add(ScanSkew)) { // by a clock that had run ahead
		last = time.Time{}
	}

	if now.Sub(last) < r.every() {
		return nil
	}
	if last.IsZero() {
		last = now.Add(-r.MaxLead) // include certificates already within the period
	}

	var found []ca.StoredCertificate
	err = s.cfg.Storage.DueForReminder(ctx,
		ReminderQuery{MaxLead: r.MaxLead, Share: r.Share, Shortest: shortest, ACME: r.ACME, From: last, To: now},
		func(c ca.StoredCertificate) error {
			left := c.NotAfter.Sub(now)
			if left <= 0 && r.Event != event.Expired || r.Next != nil && left <= r.Next.Lead(c.NotAfter.Sub(c.NotBefore)) {
				return nil // too late to renew; or the next reminder covers it
			}
			found = append(found, c)
			return nil
		})
	if err != nil {
		return fmt.Errorf("looking for expiring certificates: %w", err)
	}

	const batch = 100
	var write []audit.RowChange
	for _, c := range found {
		write = append(write, s.expiryNotification(c, r, now)...)
		if len(write) >= batch {
			if err := s.cfg.Ledger.Write(ctx, write...); err != nil {
				return err
			}
			write = nil
		}
	}

	return s.cfg.Ledger.Write(ctx, append(write, PutReminderScan{Reminder: r.Name, At: now})...)
}

// expiryNotification returns a certificate's reminder, for all who should have it.
func (s *Service) expiryNotification(c ca.StoredCertificate, r *Reminder, now time.Time) []audit.RowChange {
	serial := fmt.Sprintf("%x", c.Serial)
	name := nameOf(c.PutCertificate)
	n := Notification{Type: r.Event, Time: now, Data: Data{Subject: name,
		Text: fmt.Sprintf("The certificate %s for %s expires at %s, in %s, and there is no newer certificate for the same names.",
			serial, name, c.NotAfter.UTC().Format(time.RFC3339), roughDuration(c.NotAfter.Sub(now))),
		Remedy: "Renew it, or revoke it if it is no longer needed."}}
	if r.Event == event.Expired {
		n.Data.Text = fmt.Sprintf("The certificate %s for %s expired at %s, and there is no newer certificate for the same names.",
			serial, name, c.NotAfter.UTC().Format(time.RFC3339))
		n.Data.Remedy = "Clients now reject it. Renew it, or dismiss it in the console if it is no longer needed."
	}

	if r.Event == event.Overdue {
		n.Data.Text = fmt.Sprintf("The ACME client of %s should have renewed the certificate %s by now: it expires at %s, in %s.",
			name, serial, c.NotAfter.UTC().Format(time.RFC3339), roughDuration(c.NotAfter.Sub(now)))
		n.Data.Remedy = "Check the client's log on that host (certbot: certbot renew --dry-run); its timer may be off, " +
			"or validation may be failing."
	}

	return s.toCertificate(s.targetsOf(r.Event, c.PutCertificate), n, c.PutCertificate, "ending/"+r.Name)
}

// roughDuration formats an approximate duration.
func roughDuration(d time.Duration) string {
	switch {
	case d >= 2*day:
		return fmt.Sprintf("%d days", d/day)
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d hours", d/time.Hour)
	}
	return fmt.Sprintf("%d minutes", max(d/time.Minute, 1))
}

package notifications

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/internal/event"
	"chancery/ops/jobs"
)

const (
	// reportAfter is how long trouble that may clear up on its own must last before it is reported.
	reportAfter = time.Minute
	// touch is how often a node says that it still sees a trouble; after forgotten without
	// that, another node that does not see it may say that it is over.
	touch, forgotten = 5 * time.Minute, 15 * time.Minute
	// farewell is how long a server that stops because of a trouble tries to say so.
	farewell = 5 * time.Second
)

func (t Trouble) key() string { return string(t.Event) + "/" + t.Subject }

// troubles checks what is wrong now against what was reported.
func (s *Service) troubles(ctx context.Context) error {
	now := s.cfg.Now()
	wrong, err := s.cfg.Troubles(ctx)
	list, serr := s.cfg.Storage.StoredTroubles(ctx)
	err = errors.Join(err, serr)
	noted := map[string]StoredTrouble{}
	for _, st := range list {
		noted[string(st.Event)+"/"+st.Subject] = st
	}

	stands := map[string]bool{}
	for _, t := range wrong {
		stands[t.key()] = true

		// A consequence may outlast its cause by a moment, so its waiting time begins only then.
		if _, known := s.first[t.key()]; !known || s.isCoveredByCause(t) {
			s.first[t.key()] = now
		}

		if st, ok := noted[t.key()]; ok {
			if now.Sub(st.Seen) >= touch {
				err = errors.Join(err, s.cfg.Ledger.Write(ctx, TouchTrouble{Event: t.Event, Subject: t.Subject, Node: s.cfg.Node, At: now}))
			}
			continue
		}

		if t.Fatal || now.Sub(s.first[t.key()]) >= reportAfter {
			err = errors.Join(err, s.reportTrouble(ctx, t, now))
		}
	}

	for key := range s.first {
		if !stands[key] {
			delete(s.first, key)
		}
	}
	if err != nil {
		return err // a trouble that could not be checked is not resolved
	}

	for key, t := range s.direct {
		if !stands[key] {
			delete(s.direct, key)
			err = errors.Join(err, s.cfg.Ledger.Write(ctx,
				s.jobsFor(s.subscribed(t.Event), resolvedNotification(t.Event, t.Subject, t.Text, t.At, now),
					"", fmt.Sprintf("%s/over/%d", t.Subject, now.Unix()))...))
		}
	}

	for key, st := range noted {
		if stands[key] || st.Node != s.cfg.Node && now.Sub(st.Seen) < forgotten {
			continue
		}
		n := resolvedNotification(st.Event, st.Subject, st.Text, st.Since, now)
		err = errors.Join(err, s.cfg.Ledger.Write(ctx, EndTrouble{
			Event:   st.Event,
			Subject: st.Subject,
			Then:    s.jobsFor(s.subscribed(st.Event), n, "", fmt.Sprintf("%s/over/%d", st.Subject, st.Since.UnixMicro())),
		}))
	}

	return err
}

// isCoveredByCause reports whether every target that would be notified of a trouble is notified of its cause. Otherwise the trouble is
// reported as usual, so that a target which subscribes to few events misses nothing.
func (s *Service) isCoveredByCause(t Trouble) bool {
	missesCause := func(target Target) bool {
		return slices.Contains(target.Events, t.Event) && !slices.Contains(target.Events, t.Cause)
	}
	return t.Cause != "" && !slices.ContainsFunc(s.cfg.Targets, missesCause)
}

func resolvedNotification(e event.Type, subject, text string, since, now time.Time) Notification {
	n := Notification{Type: e, Time: now, Data: Data{Subject: subject, Text: "Resolved: " + text, Over: true}}
	if !since.IsZero() {
		n.Data.Since = &since
	}
	return n
}

func (t Trouble) notification(now time.Time) Notification {
	return Notification{Type: t.Event, Time: now, Data: Data{Subject: t.Subject, Text: t.Text, Remedy: t.Remedy, Help: t.Help, Since: &now}}
}

// reportTrouble records a trouble with its notifications. While the audit log accepts no writes, because it is closed or its database is
// unavailable, its own alarms and the problems of the server are sent directly, by each node that sees them.
func (s *Service) reportTrouble(ctx context.Context, t Trouble, now time.Time) error {
	if _, told := s.direct[t.key()]; told {
		return nil
	}

	n := t.notification(now)
	err := s.cfg.Ledger.Write(ctx, PutTrouble{Event: t.Event, Subject: t.Subject, Text: t.Text, Node: s.cfg.Node, At: now,
		Then: s.jobsFor(s.subscribed(t.Event), n, "", fmt.Sprintf("%s/%d", t.Subject, now.UnixMicro()))})
	if t.Event != event.LedgerAlarm && t.Event != event.ServerProblem || !errors.Is(err, audit.ErrUnavailable) {
		return err
	}

	s.direct[t.key()] = PutTrouble{Event: t.Event, Subject: t.Subject, Text: t.Text, At: now}
	s.sendDirect(ctx, n, t.key())
	return nil
}

// sendDirect sends a notification directly, bypassing the database, with a few attempts.
func (s *Service) sendDirect(ctx context.Context, n Notification, key string) {
	for _, name := range s.subscribed(n.Type) {
		t, err := s.target(name)
		if err != nil {
			continue
		}

		s.wait.Go(func() {
			for attempt := 1; attempt <= 8; attempt++ {
				err := t.Sender.Send(ctx, idOf(name+"/"+key+n.Time.String()), n)
				if err == nil {
					return
				}

				s.cfg.Log.Warn("a notification that could not be queued was not sent",
					"target", name, "event", n.Type, "attempt", attempt, "err", err)

				select {
				case <-ctx.Done():
					return
				case <-time.After(jobs.Backoff(attempt)):
				}
			}
		})
	}
}

// reportAtExit reports fatal trouble that stops the server before it could be reported normally.
func (s *Service) reportAtExit(ctx context.Context) {
	wrong, _ := s.cfg.Troubles(ctx)
	for _, t := range wrong {
		if _, known := s.first[t.key()]; t.Fatal && !known {
			s.sendDirect(ctx, t.notification(s.cfg.Now()), t.key())
		}
	}
	s.wait.Wait()
}

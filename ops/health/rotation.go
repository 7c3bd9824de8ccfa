package health

import (
	"context"

	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/internal/event"
	"chancery/internal/phrase"
)

// RotationDue reports that a scheduled key rotation is due within 30 days, and no new version of the key has been prepared. See
// docs/operating/keys.md.
var RotationDue = &healthcheck.Kind{
	Name: "rotation-due", Job: healthcheck.Keys, Event: event.KeyExpiring, NotificationSubject: "versions of {subject}",
}

// Rotated is a key with a schedule.
type Rotated struct {
	Name string
	versions.Schedule
}

func (p *Parts) readSchedules(ctx context.Context, s *Stored) error {
	set, err := p.Policies.InForce(ctx)
	if err != nil {
		return err
	}

	for _, d := range set.Kind(versions.PolicyKind) {
		schedule, err := versions.InForce(set, d.Name)
		if err != nil {
			return err
		}
		s.Rotated = append(s.Rotated, Rotated{d.Name, schedule})
	}

	return nil
}

// versionsOf returns the number of a key's current version, and of its last version.
func (e *evaluation) versionsOf(r Rotated) (current, last int) {
	for number := 1; number <= r.Versions; number++ {
		if k := e.keyByName[versions.Name(r.Name, number)]; k == nil || k.State == hsmstore.KeyUnproved {
			continue
		}
		last = number
		if !r.Waits(number, e.Now) {
			current = number
		}
	}
	return current, last
}

// resting returns the versions that are not current, each with whether it is retired.
func (e *evaluation) resting() map[string]bool {
	out := map[string]bool{}
	for _, r := range e.Rotated {
		current, _ := e.versionsOf(r)
		for number := 1; number <= r.Versions; number++ {
			if number != current {
				out[versions.Name(r.Name, number)] = number < r.Oldest
			}
		}
	}
	return out
}

// rotations reports the schedules that cannot be kept without a vote. The key goes on working meanwhile.
func (e keyChecks) rotations() {
	for _, r := range e.Rotated {
		current, last := e.versionsOf(r)
		k, due := e.keyByName[versions.Name(r.Name, current)], r.Start(max(last+1, r.Next))
		if r.EveryDays == 0 || k == nil || k.State != hsmstore.KeyUsable || current < last || !e.within(healthcheck.Horizon, due) {
			continue
		}
		if e.Off.owns(k) {
			continue
		}

		e.add(healthcheck.Finding{
			Kind: RotationDue, Severity: healthcheck.Warning, Subject: r.Name, Ends: due,
			Remedy: phrase.Literal("chancery key rotate " + r.Name + " --ahead 4"),
			Text:   phrase.Of("The key %s has no prepared version for its rotation at %s", r.Name, healthcheck.Date(due)),
		})
	}
}

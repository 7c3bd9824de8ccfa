package successors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/feature"
	"chancery/internal/refusal"
)

// Fixes is where the service finds the fixes that a CA needs, and remembers those that officers have declined.
type Fixes struct {
	List    func(ctx context.Context) ([]feature.Fix, error) // nil: there are none
	Setting func(ctx context.Context, name string) ([]byte, error)
	Write   func(ctx context.Context, rows ...audit.RowChange) error
}

const (
	// maxPendingFixes leaves room for successors among the few requests that one requester may have pending.
	maxPendingFixes = 6
	// replanAfter spaces the attempts at a request that was refused, because its plan may read every certificate.
	replanAfter = 10 * time.Minute
)

// refusedFix is why the request for a fix could not be made.
type refusedFix struct {
	why string
	at  time.Time
}

func declinedSetting(f *feature.Fix) string { return "declined " + f.Kind.Name + " " + f.Subject }

// outlasts reports whether a weakness is still reported after its request has ended in a state. One user can cancel a request, so that
// only keeps the server from asking again.
func outlasts(f *feature.Fix, ending admin.State) bool { return f.Lasting || ending != admin.Rejected }

// findFixes lists the fixes that are not decided, and those that last after a decision.
func (s *Service) findFixes(ctx context.Context) (needs []Need, _ error) {
	if s.fixes.List == nil {
		return nil, nil
	}
	all, err := s.fixes.List(ctx)
	if err != nil {
		return nil, err
	}

	for _, f := range all {
		ending, err := s.fixes.Setting(ctx, declinedSetting(&f))
		switch {
		case errors.Is(err, audit.ErrNotFound):
			needs = append(needs, Need{Fix: &f, action: f.Action})
		case err != nil:
			return nil, fmt.Errorf("reading whether a request was declined: %w", err)
		case outlasts(&f, admin.State(ending)):
			needs = append(needs, Need{Fix: &f})
		}
	}
	return needs, nil
}

// isFixIn reports whether a request is for the need's fix. Its parameters may differ from today's plan, so that it keeps its votes.
func (n Need) isFixIn(a *admin.Approval) bool {
	var why admin.Why
	return a.Asked.Action == n.action && json.Unmarshal(a.Parameters, &why) == nil && strings.HasPrefix(why.Reason, n.Fix.Reason)
}

// isOutdated reports whether the pending request for a fix would undo a later change of its policy.
func (s *Service) isOutdated(ctx context.Context, n Need, a *admin.Approval) bool {
	if n.Fix == nil {
		return false
	}
	shown, err := s.approvals.Show(ctx, a.ID)
	return err == nil && !shown.Obsolete.IsZero()
}

// whyWithdrawn returns the reason with which the server cancels its own request. Without one, a fix would count as declined.
func whyWithdrawn(a *admin.Approval) string {
	if a.Asked.Action == admin.RotateIssuer || a.Asked.Action == admin.RenewServiceAccounts {
		return ""
	}
	return "it is outdated, or no longer needed"
}

// askForFixes makes the missing requests, and returns the needs without the fixes that officers have just rejected.
func (s *Service) askForFixes(ctx context.Context, needs []Need) ([]Need, error) {
	pending := 0
	for _, n := range needs {
		if n.Fix != nil && n.Request != "" {
			pending++
		}
	}

	var left []Need
	for _, n := range needs {
		if n.Fix == nil || n.action == "" || n.Request != "" {
			left = append(left, n)
			continue
		}

		ending, err := s.noteDeclined(ctx, n)
		if err != nil {
			return nil, err
		}
		if ending == "" && s.isRunning && pending < maxPendingFixes {
			if err := s.askForFix(ctx, &n); err != nil {
				return nil, err
			}
		}

		if n.Request != "" {
			pending++
		}
		if outlasts(n.Fix, ending) {
			left = append(left, n)
		}
	}
	return left, nil
}

// noteDeclined returns the state of a request that users have rejected or cancelled, or "". It stores the state, because lists have only
// recent requests.
func (s *Service) noteDeclined(ctx context.Context, n Need) (admin.State, error) {
	for _, state := range []admin.State{admin.Rejected, admin.Cancelled} {
		ended, err := s.own(ctx, state)
		if err != nil {
			return "", err
		}
		at := slices.IndexFunc(ended, func(a *admin.Approval) bool { return a.WasDeclined() && n.isFixIn(a) })
		if at < 0 {
			continue
		}

		err = s.fixes.Write(ctx, ca.PutSetting{Name: declinedSetting(n.Fix), Value: []byte(state)})
		if err != nil && !errors.Is(err, audit.ErrExists) {
			return "", fmt.Errorf("noting that request %s was declined: %w", ended[at].ID, err)
		}
		return state, nil
	}
	return "", nil
}

func (s *Service) askForFix(ctx context.Context, n *Need) error {
	if last, has := s.refused[n.Fix.Reason]; has && time.Since(last.at) < replanAfter {
		n.Obstacle = last.why
		return nil
	}

	plan, details, err := n.Fix.Plan(ctx)
	if err != nil {
		return err
	}
	parameters, err := canonical(plan)
	if err != nil {
		return err
	}
	if parameters, err = admin.WithReason(parameters, clip(strings.TrimSpace(n.Fix.Reason+" "+details))); err != nil {
		return err
	}

	a, err := s.propose(ctx, n.action, parameters)
	if r := refusal.As(err); r != nil {
		n.Obstacle = r.Detail
		s.refused[n.Fix.Reason] = refusedFix{r.Detail, time.Now()}
		return nil
	}
	if err != nil {
		return err
	}

	n.Request = a.ID
	n.Obstacle = a.WaitsFor.String()
	s.log.Warn("a request for a fix is waiting for the officers", "check", n.Fix.Kind.Name, "what", n.Fix.Subject, "id", a.ID)
	return nil
}

// clip shortens a reason to what a request can hold.
func clip(reason string) string {
	const more = " ..."
	if len(reason) <= admin.MaxReason {
		return reason
	}
	return strings.ToValidUTF8(reason[:admin.MaxReason-len(more)], "") + more
}

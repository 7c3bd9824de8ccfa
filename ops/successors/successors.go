// Package successors prepares the requests that keep a CA alive (P13): for the successor of an issuer or root that nears its end,
// and for the renewal of the credentials of programs. It also requests each [feature.Fix]. Officers only vote on them.
//
// What is wanted follows from the issuers, service accounts and policies, and is compared with the pending requests of
// [Requester]: a missing request is made, and a request that is outdated or that two nodes made at once is cancelled. A request that
// expires is made again at once; a request that was rejected or cancelled, when it would have expired. The request
// for a fix is never made again once officers have declined it, which is all that this package stores.
package successors

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/feature"
	"chancery/internal/refusal"
	"chancery/ops/cas"
)

// Requester is the requester of the requests that this package prepares. No person or service account can have that name.
const Requester = "server"

// Need is something that expires, or a fix, and how far its request has come.
type Need struct {
	Fix             *feature.Fix // nil: something expires
	Issuer          string       // name; "": service accounts, or a fix
	ServiceAccounts []string     // names
	Ends            time.Time    // of the first that does
	Request         string       // ID of the request that waits for the officers; "": there is none
	Obstacle        string       // why there is none, or what it waits for besides votes
	Approved        bool         // the request has its votes
	Failure         string       // why the previous request failed, if it did within its lifetime

	action     string
	parameters []byte // canonical; nil: it cannot be planned
}

// Service prepares requests. [Service.Run] must run.
type Service struct {
	planner         cas.Planner
	approvals       *admin.Approvals
	serviceAccounts *admin.ServiceAccounts
	fixes           Fixes
	log             *slog.Logger

	isRunning bool                  // fixes are not planned during the server's start, which they could delay
	refused   map[string]refusedFix // by reason

	needs atomic.Pointer[[]Need]
	wake  chan struct{}
}

// New returns the service for an approvals service.
func New(planner cas.Planner, approvals *admin.Approvals, serviceAccounts *admin.ServiceAccounts, fixes Fixes, log *slog.Logger) *Service {
	return &Service{
		planner: planner, approvals: approvals, serviceAccounts: serviceAccounts, fixes: fixes, log: log,
		refused: map[string]refusedFix{}, wake: make(chan struct{}, 1),
	}
}

// Needs returns what the last check found.
func (s *Service) Needs() []Need {
	if needs := s.needs.Load(); needs != nil {
		return *needs
	}
	return nil
}

// Wake has the next check come at once, as after a decision.
func (s *Service) Wake() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

const (
	// checkEvery is short enough for officers who have activated an offline root, and wait for the request.
	checkEvery = 15 * time.Second
	busyPause  = 250 * time.Millisecond
)

// errBusy means that an approved request is being carried out, so that nothing can be planned.
var errBusy = errors.New("an approved request is being carried out")

// Run checks until ctx is done.
func (s *Service) Run(ctx context.Context) error {
	s.isRunning = true
	for {
		pause := checkEvery
		err := s.Check(ctx)
		if errors.Is(err, errBusy) {
			pause = busyPause
		} else if err != nil && ctx.Err() == nil {
			s.log.Warn("requests for successors could not be prepared", "err", err)
		}

		select {
		case <-ctx.Done():
			return nil
		case <-s.wake:
			time.Sleep(busyPause) // the decision is about to be committed
			clear(s.refused)
		case <-time.After(pause):
		}
	}
}

// Check brings the pending requests in line with what is needed. It is not for concurrent use.
func (s *Service) Check(ctx context.Context) error {
	pending, err := s.own(ctx, admin.Pending)
	if err != nil {
		return err
	}

	needs, err := s.find(ctx)
	if err != nil {
		return err
	}

	fixes, err := s.findFixes(ctx)
	if err != nil {
		return err
	}
	needs = append(needs, fixes...)

	if len(pending)+len(needs) > 0 {
		running, err := s.own(ctx, admin.Approved)
		if err != nil {
			return err
		}
		if len(running) > 0 {
			return errBusy
		}
	}

	for _, a := range slices.Backward(pending) { // the oldest first: it may have votes
		if time.Until(a.Asked.Expires) <= 0 { // the approvals service closes the request
			continue
		}

		at := slices.IndexFunc(needs, func(n Need) bool { return n.Request == "" && n.isMetBy(a) })
		if at >= 0 && !s.isOutdated(ctx, needs[at], a) {
			needs[at].Request = a.ID
			needs[at].Obstacle = a.WaitsFor.String()
			needs[at].Approved = approvals(a) >= a.Quorum
		} else if _, err := s.approvals.Cancel(ctx, a.ID, whyWithdrawn(a)); err != nil && !refusal.Is(err, refusal.Closed) {
			return err
		}
	}

	for i := range needs {
		if needs[i].Request == "" && needs[i].parameters != nil {
			if err := s.ask(ctx, &needs[i]); err != nil {
				return err
			}
		}
	}

	if needs, err = s.askForFixes(ctx, needs); err != nil {
		return err
	}
	if err := s.noteFailures(ctx, needs); err != nil {
		return err
	}

	s.needs.Store(&needs)
	return nil
}

func approvals(a *admin.Approval) (n int) {
	for _, v := range a.Votes {
		if v.Decision == quorum.Approve {
			n++
		}
	}
	return n
}

// noteFailures says why the same request failed before, so that officers fix the cause before they vote again.
func (s *Service) noteFailures(ctx context.Context, needs []Need) error {
	if !slices.ContainsFunc(needs, func(n Need) bool { return n.action != "" }) {
		return nil
	}
	failed, err := s.own(ctx, admin.Failed)
	for i, n := range needs {
		if at := slices.IndexFunc(failed, n.isMetBy); at >= 0 {
			needs[i].Failure = failed[at].Reason
		}
	}
	return err
}

// isMetBy reports whether a request does what is needed. A request for service accounts stays while more of them become due, so that it
// keeps its votes; the next request has those accounts.
func (n Need) isMetBy(a *admin.Approval) bool {
	if a.Asked.Action != n.action || !isCurrent(a) {
		return false
	}
	if n.Fix != nil {
		return n.isFixIn(a)
	}
	return n.action == admin.RenewServiceAccounts || bytes.Equal(approvalterms.Without(a.Parameters), n.parameters)
}

// own lists the requests that this package has made, in a state and newest first. The server also asks for signing limits.
func (s *Service) own(ctx context.Context, state admin.State) ([]*admin.Approval, error) {
	all, err := s.approvals.List(ctx, state)
	isOfOthers := func(a *admin.Approval) bool {
		return a.Asked.Requester != Requester || a.Asked.Action == admin.SetSigningLimits
	}
	return slices.DeleteFunc(all, isOfOthers), err
}

// isCurrent reports whether a request has neither run out, nor been made by a clock that had run ahead.
func isCurrent(a *admin.Approval) bool {
	return time.Until(a.Asked.NotBefore) < time.Hour && time.Until(a.Asked.Expires) > 0
}

// find lists what needs a request.
func (s *Service) find(ctx context.Context) (needs []Need, err error) {
	due, err := s.planner.Due(ctx)
	if err != nil {
		return nil, err
	}

	for _, d := range due {
		n := Need{Issuer: d.Name, Ends: d.Ends, action: admin.RotateIssuer}
		if d.Obstacle != nil {
			n.Obstacle = d.Obstacle.Error()
		} else if n.parameters, err = canonical(d.Request); err != nil {
			return nil, err
		}
		needs = append(needs, n)
	}

	serviceAccounts, err := s.serviceAccounts.DueForRenewal(ctx)
	if err != nil {
		return needs, err
	}
	if len(serviceAccounts) == 0 {
		return needs, nil
	}

	n := Need{Ends: serviceAccounts[0].End(), action: admin.RenewServiceAccounts}
	p := admin.RenewServiceAccountsParameters{Until: time.Now().UTC().Truncate(time.Second).AddDate(0, 0, 365)}
	for _, m := range serviceAccounts[:min(len(serviceAccounts), admin.MaxRenewed)] {
		n.ServiceAccounts = append(n.ServiceAccounts, m.Name)
		p.ServiceAccounts = append(p.ServiceAccounts, m.Renewed())
	}

	p.Reason = fmt.Sprintf("The access of these programs ends, the first on %s. They keep their credentials and roles for another year. "+
		"Revoke any that should end: it is then left out.", n.Ends.Format(time.DateOnly))
	n.parameters, err = canonical(p)
	return append(needs, n), err
}

func canonical(parameters any) ([]byte, error) {
	j, err := json.Marshal(parameters)
	if err != nil {
		return nil, err
	}
	return quorum.CanonicalParameters(j)
}

// ask makes the request for a need, or notes the obstacle.
func (s *Service) ask(ctx context.Context, n *Need) error {
	for _, state := range []admin.State{admin.Rejected, admin.Cancelled} {
		ended, err := s.own(ctx, state)
		if err != nil {
			return err
		}

		at := slices.IndexFunc(ended, func(a *admin.Approval) bool { return a.WasDeclined() && n.wasDeclinedIn(a) })
		if at >= 0 {
			n.Obstacle = fmt.Sprintf("request %s was %s; the next one is made on %s",
				ended[at].ID, state, ended[at].Asked.Expires.Format(time.DateOnly))
			return nil
		}
	}

	a, err := s.propose(ctx, n.action, n.parameters)
	if r := refusal.As(err); r != nil {
		n.Obstacle = r.Detail
		return nil
	}
	if err != nil {
		return err
	}

	n.Request = a.ID
	n.Obstacle = a.WaitsFor.String()
	s.log.Warn("a certificate or credential expires soon; a request to replace it is waiting for the officers",
		"what", n.Issuer+strings.Join(n.ServiceAccounts, ", "), "ends", n.Ends, "id", a.ID)
	return nil
}

func (s *Service) propose(ctx context.Context, action string, parameters []byte) (*admin.Approval, error) {
	return s.approvals.Propose(ctx, admin.Ask{Action: action, Parameters: parameters, Lifetime: quorum.MaxLifetime, Requester: Requester})
}

// wasDeclinedIn reports whether a request that was not approved asked for all that is needed now.
func (n Need) wasDeclinedIn(a *admin.Approval) bool {
	if !n.isMetBy(a) || n.action != admin.RenewServiceAccounts {
		return n.isMetBy(a)
	}
	var p admin.RenewServiceAccountsParameters
	if json.Unmarshal(a.Parameters, &p) != nil {
		return false
	}
	return !slices.ContainsFunc(n.ServiceAccounts, func(name string) bool {
		return !slices.ContainsFunc(p.ServiceAccounts, func(m admin.RenewedServiceAccount) bool { return m.Name == name })
	})
}

package rest

import (
	"context"
	"encoding/hex"
	"slices"
	"time"

	"chancery/admin"
	"chancery/api"
	"chancery/hsmstore"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/hsmapi"
	"chancery/web"
	"chancery/web/problem"
)

// HSMHandlers has the routes for HSMs.
type HSMHandlers struct {
	Cluster    Cluster
	Membership Membership
	Custody    Custody
	Drift      Drift
	Tokens     Tokens
}

// Routes implements [web.Handlers].
func (s *HSMHandlers) Routes(web.Site) []web.Route {
	return []web.Route{
		web.Query(hsmapi.ListHSMs, s.listHSMs),
		web.Query(hsmapi.ShowHSM, s.showHSM),
		web.Action(hsmapi.ActivateHSM, s.activateHSM),
		web.Command(hsmapi.DeactivateHSM, s.deactivate),
		web.Command(hsmapi.DrainHSM, s.drainHSM),
		web.Command(hsmapi.FenceHSM, s.fence),
		web.Command(hsmapi.AdmitHSM, s.admit),
		web.Action(hsmapi.DiagnoseHSM, s.doctor),
		web.Query(hsmapi.ListCandidates, s.candidates),
		web.Query(hsmapi.ShowCandidate, s.candidate),
		web.Action(hsmapi.VerifyKeys, s.verifyKeys),
		web.Query(hsmapi.ListCeremonies, s.ceremonies),
		web.Command(hsmapi.GiveShare, s.giveShare),
	}
}

// Cluster reports the current state of the HSM cluster.
type Cluster interface {
	HSMs() []hsmstore.HSMStatus
	Stats() hsmstore.Stats
	Keys() []hsmstore.KeyInfo
}

// Membership takes HSMs out of service and back. A change is in the audit log when its method returns nil.
type Membership interface {
	Drain(ctx context.Context, name, reason string, force bool) error
	Fence(ctx context.Context, name, reason string) error
	Admit(ctx context.Context, name, reason string) error
}

// Custody collects the officers' shares of PINs and activates offline HSMs.
type Custody interface {
	Activate(ctx context.Context, name, reason string, lasts time.Duration) (hsmstore.Collection, error)
	Deactivate(ctx context.Context, name, reason string) error
	Collecting() []hsmstore.Collection
	GiveShare(ctx context.Context, id, officer, set string, box []byte) error
}

// Tokens are the HSM tokens that the configuration names. Errors are the errors of hsmstore.
type Tokens interface {
	// Candidates returns the HSMs that the configuration names and the cluster does not have.
	Candidates(ctx context.Context) ([]string, error)
	// Doctor diagnoses an HSM, call by call.
	Doctor(ctx context.Context, name string) (doctor.Diagnosis, error)
	// Candidate inspects the token of an HSM that is configured but not yet in the cluster.
	Candidate(ctx context.Context, name string) (admin.HSMParameters, error)
	// BackupCandidate inspects a token that hsm.backups names.
	BackupCandidate(ctx context.Context, name string) (admin.RecipientParameters, error)
}

// Drift checks every key on every HSM.
type Drift interface {
	Verify(ctx context.Context) (hsmstore.Drift, error)
}

// hsms returns the HSMs with that name; "" is all.
func (s *HSMHandlers) hsms(name string) (out []hsmapi.HSM) {
	out = []hsmapi.HSM{}
	keys := s.Cluster.Keys()
	counted := map[string]hsmstore.HSMStats{}
	for _, m := range s.Cluster.Stats().HSMs {
		counted[m.Name] = m.HSMStats
	}

	for _, m := range s.Cluster.HSMs() {
		if name != "" && m.Name != name {
			continue
		}

		v := hsmapi.HSM{
			Name:        m.Name,
			State:       m.State,
			Since:       m.Since.UTC(),
			Until:       m.Until,
			Serial:      m.Serial,
			Label:       m.Label,
			Replication: m.Replication,
			Role:        m.Role,
			Sessions:    m.Sessions,
			InFlight:    m.Outstanding,
			Signatures:  m.Calls,
			Starts:      m.Starts,
			Bad:         []string{},
			Standing:    m.Standing,
			Model:       m.Model,
			Remedy:      m.Remedy.String(),
			Replacement: m.Replacement,
			Profile:     m.Profile,
		}

		_, set := m.KeySet(keys)
		did := counted[m.Name]
		v.KeySet, v.Failures, v.Deadlines = hex.EncodeToString(set[:]), did.Failures, did.Deadlines
		v.P50, v.P99 = did.Quantile(.5).Seconds()*1000, did.Quantile(.99).Seconds()*1000
		if m.Err != nil && m.State != hsmstore.Up {
			v.Why = m.Err.Error()
		}

		for _, k := range keys {
			if slices.Contains(k.Members, m.Name) && k.State != hsmstore.KeyDestroyed {
				v.Keys++
			}
			if slices.Contains(k.Ready, m.Name) {
				v.Ready++
			}
			if why := m.Bad[k.ID]; why != "" {
				v.Bad = append(v.Bad, k.Name+": "+why)
			}
		}

		out = append(out, v)
	}

	return out
}

func (s *HSMHandlers) listHSMs(_ context.Context, _ web.Context) (hsmapi.HSMList, error) {
	return hsmapi.HSMList{HSMs: s.hsms("")}, nil
}

func (s *HSMHandlers) showHSM(_ context.Context, c web.Context) (hsmapi.HSM, error) {
	name := c.Param("name")
	one := s.hsms(name)
	if len(one) != 1 {
		return hsmapi.HSM{}, problem.New(problem.NotFound, "HSM %s does not exist; chancery hsm list shows the HSMs",
			problem.Quote(name)).
			At("", "name")
	}
	return one[0], nil
}

func (s *HSMHandlers) drainHSM(ctx context.Context, c web.Context, body hsmapi.DrainRequest) error {
	return problem.ForHSM(s.Membership.Drain(ctx, c.Param("name"), web.ReasonOf(c, body.Reason), body.Force))
}

// activateHSM handles [hsmapi.ActivateHSM]: it answers when officers can give their shares.
func (s *HSMHandlers) activateHSM(ctx context.Context, c web.Context, body hsmapi.ActivateRequest) (hsmstore.Collection, error) {
	if limit := int(hsmstore.MaxActivation / time.Minute); body.Minutes < 0 || body.Minutes > limit {
		return hsmstore.Collection{}, problem.New(problem.MalformedRequest, "minutes is %d; allowed: 1 to %d, or 0 for %d",
			body.Minutes, limit, int(hsmstore.DefaultActivation/time.Minute)).At("/minutes", "")
	}

	waits, err := s.Custody.Activate(ctx, c.Param("name"), web.ReasonOf(c, body.Reason),
		time.Duration(body.Minutes)*time.Minute)
	if err != nil {
		return hsmstore.Collection{}, problem.ForHSM(err)
	}

	return waits, nil
}

// candidate handles [hsmapi.ShowCandidate]: the token of an HSM that the server's configuration names and the cluster does not have, as the
// parameters of an add-member proposal.
func (s *HSMHandlers) candidate(ctx context.Context, c web.Context) (admin.HSMParameters, error) {
	p, err := s.Tokens.Candidate(ctx, c.Param("name"))
	if err != nil {
		return admin.HSMParameters{}, problem.ForHSM(err)
	}
	return p, nil
}

func (s *HSMHandlers) candidates(ctx context.Context, _ web.Context) (hsmapi.CandidateList, error) {
	names, err := s.Tokens.Candidates(ctx)
	if err != nil {
		return hsmapi.CandidateList{}, problem.ForHSM(err)
	}
	return hsmapi.CandidateList{Candidates: names}, nil
}

// doctor handles [hsmapi.DiagnoseHSM], for HSMs and candidates.
func (s *HSMHandlers) doctor(ctx context.Context, c web.Context, _ api.Empty) (doctor.Diagnosis, error) {
	d, err := s.Tokens.Doctor(ctx, c.Param("name"))
	if err != nil {
		return doctor.Diagnosis{}, problem.ForHSM(err)
	}

	return d, nil
}

func (s *HSMHandlers) verifyKeys(ctx context.Context, _ web.Context, _ api.Empty) (hsmstore.Drift, error) {
	d, err := s.Drift.Verify(ctx)
	if err != nil {
		return hsmstore.Drift{}, problem.ForHSM(err)
	}
	return d, nil
}

func (s *HSMHandlers) ceremonies(_ context.Context, _ web.Context) (hsmapi.Ceremonies, error) {
	return hsmapi.Ceremonies{Ceremonies: s.Custody.Collecting()}, nil
}

func (s *HSMHandlers) giveShare(ctx context.Context, c web.Context, body hsmapi.ShareRequest) error {
	return problem.ForHSM(s.Custody.GiveShare(ctx, c.Param("id"), body.Officer, body.Set, body.Box))
}

func (s *HSMHandlers) deactivate(ctx context.Context, c web.Context, body api.ReasonRequest) error {
	return problem.ForHSM(s.Custody.Deactivate(ctx, c.Param("name"), web.ReasonOf(c, body.Reason)))
}

func (s *HSMHandlers) fence(ctx context.Context, c web.Context, body api.ReasonRequest) error {
	return problem.ForHSM(s.Membership.Fence(ctx, c.Param("name"), web.ReasonOf(c, body.Reason)))
}

func (s *HSMHandlers) admit(ctx context.Context, c web.Context, body api.ReasonRequest) error {
	return problem.ForHSM(s.Membership.Admit(ctx, c.Param("name"), web.ReasonOf(c, body.Reason)))
}

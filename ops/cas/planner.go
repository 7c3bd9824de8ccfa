package cas

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/api"
	"chancery/ca"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/ops/requests"
)

// Planner plans rotations inside the server, from the same facts that the command line reads through the API.
type Planner struct {
	Authority *ca.Authority
	HSM       *hsmstore.Store
	Policies  *policy.Book
	Requests  admin.Storage
}

// Rotation returns what chancery ca rotate ISSUER --plan shows.
func (c Planner) Rotation(ctx context.Context, issuer string) (out []RotationStep, err error) {
	h, now, err := c.state(ctx)
	if err != nil {
		return nil, err
	}
	r, err := PlanRotation(h, now, issuer, "", "", nil)
	if err != nil {
		return nil, asRefusal(err)
	}
	return r.publicSteps(h), nil
}

// DueIssuer is an issuer that needs a successor.
type DueIssuer struct {
	Name     string
	Ends     time.Time
	Request  requests.RotationParameters
	Obstacle error // why there is no request
}

// Due lists the issuers that need a successor now. While none is near its end, it reads nothing.
func (c Planner) Due(ctx context.Context) (out []DueIssuer, err error) {
	now := time.Now()
	near := slices.DeleteFunc(c.Authority.Registry.Loaded(), func(i ca.LoadedIssuer) bool {
		replaced := len(c.Authority.Registry.Successors(i.Name)) > 0
		return replaced || !IsDue(i.Certificate.NotBefore, i.Ends, now)
	})
	if len(near) == 0 {
		return nil, nil
	}

	h, policies, err := c.state(ctx)
	if err != nil {
		return nil, err
	}

	for _, i := range near {
		if old, ok := h.Issuer(i.Name); ok && h.NeedsSuccessor(old, policies, now) {
			d := DueIssuer{Name: i.Name, Ends: i.Ends}
			d.Request, d.Obstacle = PlanSuccession(h, policies, i.Name, "", "")
			out = append(out, d)
		}
	}

	return out, nil
}

// HandOver returns the changes that the policies in force need for a rotation in one vote, and refuses a rotation that does not fit the
// issuers as they are now.
func (c Planner) HandOver(ctx context.Context, p requests.RotationParameters) ([]policy.Change, error) {
	h, policies, err := c.state(ctx)
	if err != nil {
		return nil, err
	}

	old, _, err := h.replaceable(p.Name)
	if err != nil {
		return nil, err
	}
	if err := h.checkSuccessor(old, p); err != nil {
		return nil, err
	}

	return succession(policies, old, p.Successor)
}

func (c Planner) state(ctx context.Context) (*Snapshot, []adminapi.Policy, error) {
	h, err := c.snapshot(ctx)
	if err != nil {
		return nil, nil, err
	}
	policies, err := c.policies(ctx)
	return h, policies, err
}

// policies returns all policies in force, including built-in ones.
func (c Planner) policies(ctx context.Context) (now []adminapi.Policy, err error) {
	set, err := c.Policies.InForce(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range ca.WithBuiltinProfiles(set.All()) {
		now = append(now, adminapi.Policy{Kind: d.Kind, Name: d.Name, State: d.State, Document: json.RawMessage(d.JSON)})
	}
	return now, nil
}

// snapshot returns the current issuers, keys and HSMs, and the rotations that have failed.
func (c Planner) snapshot(ctx context.Context) (*Snapshot, error) {
	issuers, err := c.Authority.Registry.Issuers(ctx)
	if err != nil {
		return nil, err
	}

	failed, err := c.failedRotations(ctx)
	if err != nil {
		return nil, err
	}

	h := &Snapshot{Failed: failed}
	for _, i := range issuers {
		cert, err := certfile.Parse(i.DER)
		if err != nil {
			return nil, fmt.Errorf("reading the certificate of issuer %s: %w", i.Name, err)
		}

		one := api.Issuer{
			NotBefore:   cert.NotBefore,
			NotAfter:    cert.NotAfter,
			Name:        i.Name,
			Parent:      i.Parent,
			Key:         i.Key,
			Entry:       i.Entry,
			Default:     i.Default,
			Revoked:     i.Revoked,
			Halted:      i.Halted,
			Lost:        i.Lost,
			Closed:      i.Closed,
			LastEnds:    i.LastEnds,
			Profile:     i.Profile,
			Successor:   i.Successor,
			Last:        i.Last,
			Unusable:    i.Unusable,
			OCSPKey:     i.OCSP,
			Certificate: string(certfile.PEM(i.DER)),
		}

		one.ExternalParent = i.ExternalParent
		for _, x := range i.Cross {
			one.Cross = append(one.Cross, api.CrossCertificate{By: x.By, Certificate: string(certfile.PEM(x.DER))})
		}
		h.Issuers = append(h.Issuers, one)
	}

	for _, k := range c.HSM.Keys() {
		h.Keys = append(h.Keys,
			hsmapi.Key{Name: k.Name, Purpose: k.Purpose.String(), Algorithm: k.Algorithm, State: k.State, HSMs: k.Members})
	}

	for _, m := range c.HSM.HSMs() {
		h.HSMs = append(h.HSMs, hsmapi.HSM{Name: m.Name, State: m.State, Role: m.Role})
	}

	return h, nil
}

// publicSteps returns the steps as the console shows them.
func (r *Rotation) publicSteps(h *Snapshot) (out []RotationStep) {
	for _, step := range r.Steps {
		one := RotationStep{
			What:       step.What,
			State:      step.State,
			Waves:      step.Waves,
			Action:     step.Act.Action,
			Parameters: step.Act.ParametersFor(h),
		}
		if step.When != nil {
			one.When = *step.When
		}
		out = append(out, one)
	}

	return out
}

// asRefusal turns an error of PlanRotation into a refusal. Planning only reads existing state, so the error describes what is
// wrong with that.
func asRefusal(err error) error {
	if err == nil || refusal.As(err) != nil {
		return err
	}
	return refusal.New(refusal.BadProfile, "issuer", "%s", err)
}

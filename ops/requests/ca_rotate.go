package requests

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// rotateIssuer replaces a CA with a successor.
var rotateIssuer = kind[RotationParameters]{
	Name:       admin.RotateIssuer,
	Read:       readRotation,
	Acts:       rotationActs,
	Describe:   describeRotation,
	Effect:     rotationEffect,
	CheckTerms: checkParties(rotationParties),
	handle: func(s Services) request.Handler[RotationParameters] {
		a := s.Rotations
		return request.Handler[RotationParameters]{
			Check: a.check, Execute: a.rotate, Obstacle: a.ready, Terms: certifying(rotationParties, a.content),
		}
	},
}

func rotationEffect(p RotationParameters) (e request.Effect, err error) {
	if !p.Exists {
		e, err = issuerEffect(*p.Issuer)
	}
	e.Policies = p.Changes
	return e, err
}

func describeRotation(p RotationParameters) request.Description {
	d := request.Reversible(phrase.Of("replace the CA %s with %s", p.Name, p.Successor))
	d.Policies = p.Changes
	if !p.Exists {
		d.Consequences = append(d.Consequences, phrase.Of("The CA %s is created with a new key.", p.Successor))
	}
	if p.CrossSign {
		d.Consequences = append(d.Consequences, trustPasses(p.Name, p.Successor))
	}

	policies := phrase.Count(len(p.Changes), "%s policy", "%s policies")
	d.Consequences = append(d.Consequences, phrase.Of("Certificates issued by %s remain valid. This updates %s.", p.Name, policies))
	return d
}

// RotationParameters are the parameters of [admin.RotateIssuer]: all that puts a successor in an issuer's place, in one vote.
type RotationParameters struct {
	admin.Why
	Name      string                  `json:"name"` // of the issuer that is replaced
	Successor string                  `json:"successor"`
	Issuer    *admin.IssuerParameters `json:"issuer"`              // describes the successor
	Exists    bool                    `json:"exists,omitzero"`     // an earlier decision created it
	CrossSign bool                    `json:"cross_sign,omitzero"` // the old root certifies the new root
	Changes   []policy.Change         `json:"changes"`
}

// Rotations replaces issuers.
type Rotations struct {
	Issuers  Issuers
	Policies Policies
	// HandOver returns the changes that the policies in force need for a rotation, and refuses a rotation that does not fit the issuers.
	HandOver func(ctx context.Context, p RotationParameters) ([]policy.Change, error)
}

func readRotation(parameters []byte) (RotationParameters, error) {
	p, err := admin.DecodeParameters[RotationParameters](parameters)
	if err != nil {
		return p, err
	}
	if p.Issuer == nil || p.Issuer.Name != p.Successor || p.Successor == p.Name {
		return p, errors.New("issuer must describe the successor, which needs a name of its own")
	}
	return p, nil
}

func rotationActs(p RotationParameters) (list []string, err error) {
	if !p.Exists {
		if list, err = issuerActs(*p.Issuer); err != nil {
			return nil, err
		}
	}

	if p.CrossSign {
		list = append(list, quorum.CrossSignAct(p.Name, p.Successor))
	}

	for _, c := range p.Changes {
		list = append(list, c.Act())
	}

	return list, nil
}

// check refuses a request that is bound to fail, before any officer is asked.
func (a Rotations) check(ctx context.Context, p RotationParameters) error {
	if err := bounded(a.checkCurrent)(ctx, p); err != nil {
		return err
	}
	for _, c := range p.Changes {
		if _, err := a.Policies.Book.Canonical(c.Kind, c.Name, c.Document); err != nil {
			return fmt.Errorf("%s %s: %w", c.Kind, c.Name, err)
		}
	}

	if p.Exists {
		return nil
	}
	return a.Issuers.mayMake(ctx, *p.Issuer)
}

// ready returns what an approved rotation waits for.
func (a Rotations) ready(ctx context.Context, effort admin.Effort, p RotationParameters) error {
	if p.CrossSign {
		if err := a.Issuers.readyToSign(ctx, p.Name); err != nil {
			return err
		}
	}

	if p.Exists {
		return nil
	}

	return a.Issuers.readyToMake(ctx, effort, *p.Issuer)
}

// checkCurrent refuses a rotation that was planned for another state. It carries whole policies, and would undo what officers
// have decided since.
func (a Rotations) checkCurrent(ctx context.Context, p RotationParameters) error {
	if p.Exists != a.Policies.CA.Registry.HasIssuer(p.Successor) {
		return fmt.Errorf("the issuers have changed since the rotation was planned; ask again: chancery ca rotate %s", p.Name)
	}

	needed, err := a.HandOver(ctx, p)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(needed, p.Changes) {
		return fmt.Errorf("the policies have changed since the rotation was planned; ask again: chancery ca rotate %s", p.Name)
	}

	return nil
}

// rotate creates the successor and hands over to it. Wherever it is interrupted, the old issuer still works, and a request
// for the same successor continues from there.
func (a Rotations) rotate(ctx context.Context, g *admin.Grant, p RotationParameters) (_ any, err error) {
	if err := a.checkCurrent(ctx, p); err != nil {
		return nil, err
	}

	result := map[string]any{"successor": p.Successor}
	if !p.Exists {
		if result["certificate"], err = a.Issuers.makeIssuer(ctx, g, *p.Issuer); err != nil {
			return nil, err
		}
	}

	if p.CrossSign {
		if result["cross_certificate"], err = a.crossSign(ctx, g, p.Name, *p.Issuer); err != nil {
			return nil, unfinishedRotation(p, err)
		}
	}

	if err := a.checkCurrent(ctx, withSuccessor(p)); err != nil { // a ceremony may have waited for shares
		return nil, unfinishedRotation(p, err)
	}

	if err := a.Policies.Book.Activate(ctx, g, p.Changes, "officers"); err != nil {
		return nil, unfinishedRotation(p, err)
	}
	return result, nil
}

// unfinishedRotation says how to continue with a successor that exists.
func unfinishedRotation(p RotationParameters, cause error) error {
	return fmt.Errorf("%s exists but has not taken over, so continue with chancery ca rotate %s --one-vote: %w", p.Successor, p.Name, cause)
}

// withSuccessor returns the parameters as they are once the successor exists.
func withSuccessor(p RotationParameters) RotationParameters {
	p.Exists = true
	return p
}

func (a Rotations) crossSign(ctx context.Context, g *admin.Grant, old string, issuer admin.IssuerParameters) (any, error) {
	_, spec, err := issuerPlan(issuer)
	if err != nil {
		return nil, err
	}
	prepared, err := a.Issuers.Authority.Hierarchy.PrepareRollover(ctx, g, old, spec)
	if err != nil {
		return nil, err
	}
	return a.Issuers.issueCA(ctx, prepared)
}

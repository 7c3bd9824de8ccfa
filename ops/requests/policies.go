package requests

import (
	"context"
	jsonv1 "encoding/json"
	"errors"
	"slices"

	"chancery/acme"
	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/enrol/devices"
	"chancery/enrol/mounts"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/signing"
	"chancery/sshca"
)

// Policies puts policy documents into force.
type Policies struct {
	Book        *policy.Book
	HasIssuer   func(name string) bool
	Route       func(p *certprofile.Profile, issuer string) (ca.Route, error)
	Try         func(ctx context.Context, p *certprofile.Profile) error // see [ca.Authority.TryProfile]
	Sealing     *kms.Service
	Keys        func() []hsmstore.KeyInfo
	BriefCAs    func(ca.StandingApproval) error // see [ca.Hierarchy.MaySignBriefCAs]
	Write       func(ctx context.Context, rows ...audit.Projection) error
	Dev         bool
	ESTListener bool       // this node has one that asks for client certificates
	ACMENames   acme.Names // of the default provisioner, until officers define it
	// Requests lists the newest requests in a state.
	Requests func(ctx context.Context, state admin.State, limit int) ([]admin.Record, error)
}

// Actions implements [Group].
func (a Policies) Actions() map[string]admin.Action {
	return map[string]admin.Action{
		admin.ChangePolicy: {Acts: a.checkChange, Execute: a.changePolicy, Overtaken: a.overtaken},
	}
}

// Plan refuses changes as a request for them would be refused, and otherwise says whom they affect. It stores nothing.
func (a Policies) Plan(ctx context.Context, by admin.Principal, changes []policy.Change) (warnings []string, err error) {
	parameters, err := jsonv1.Marshal(policy.Parameters{Changes: changes}) // v2 would leave a document that is {} out
	if err != nil {
		return nil, err
	}
	if _, err := a.checkChange(parameters); err != nil {
		return nil, refusal.New(refusal.BadProposal, "", "%v", err)
	}
	for _, c := range changes {
		more, err := a.Sealing.Warnings(ctx, by, c)
		if err != nil {
			return nil, err
		}
		warnings = append(warnings, more...)
	}
	now, err := a.Book.InForce(ctx)
	if err != nil {
		return nil, err
	}
	programs := a.programWarnings(now, changes)
	warnings = slices.Concat(warnings, a.admittedDevices(now, changes), a.deviceWarnings(now, changes), a.sshWarnings(now, changes))
	warnings = slices.Concat(warnings, a.escapedConstraints(now, changes), a.defaultsToMLDSA(now, changes))
	return slices.Concat(warnings, a.stoppedProvisioners(now, changes), a.droppedNames(now, changes), programs), nil
}

func (a Policies) changePolicy(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	p, err := policy.ReadParameters(parameters)
	if err != nil {
		return nil, err
	}
	done := []string{}
	for _, c := range p.Changes {
		done = append(done, c.Kind+" "+c.Name)
	}
	before, err := a.Book.InForce(ctx)
	if err != nil {
		return nil, err
	}
	err = a.Book.Activate(ctx, g, p.Changes, "officers")
	return map[string]any{"changed": done}, errors.Join(err, a.endTokens(ctx, before)) // some may be in force despite an error
}

// PolicyKinds are what officers can put into force, and how each is read.
var PolicyKinds = map[string]policy.Check{
	ca.ProfilePolicy:    ca.CheckProfile,
	ca.IssuerPolicy:     ca.CheckSettings,
	ca.ServerPolicy:     ca.CheckServer,
	signing.PolicyKind:  func(_ string, json []byte) error { _, err := signing.ReadPolicy(json); return err },
	kms.PolicyKind:      func(_ string, json []byte) error { _, err := kms.ReadPolicy(json); return err },
	versions.PolicyKind: func(_ string, json []byte) error { _, err := versions.Read(json); return err },
	kms.StoreKind:       func(name string, json []byte) error { _, err := kms.ReadStore(name, json); return err },
	workload.PolicyKind: func(name string, json []byte) error { _, err := workload.ReadLogin(name, json); return err },
	mounts.PolicyKind:   func(name string, json []byte) error { _, err := mounts.ReadMount(name, json); return err },
	devices.PolicyKind:  func(name string, json []byte) error { _, err := devices.Read(name, json); return err },
	sshca.PolicyKind:    func(name string, json []byte) error { _, err := sshca.Read(name, json); return err },
	ProvisionerPolicy:   func(name string, json []byte) error { _, err := acme.ReadProvisioner(name, json); return err },
}

// ProvisionerPolicy is the kind of policy that says what ACME clients get.
const ProvisionerPolicy = "provisioner"

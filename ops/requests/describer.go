package requests

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/feature"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/phrase"
	"chancery/ops/keys"
)

// Sources holds the stores that a [Describer] reads.
type Sources struct {
	Features feature.List
	// OfFeatures assesses the requests that the features declare, by their actions.
	OfFeatures map[string]request.Assessor

	Keys        keys.Service
	UserLists   func(context.Context) (admin.History, error)
	Requests    func(context.Context, admin.State) ([]*admin.Approval, error)
	Accounts    func(context.Context) ([]admin.ServiceAccount, error)
	Issuers     func(context.Context) ([]ca.IssuerInfo, error)
	Certificate func(ctx context.Context, serial string) (*ca.Certificate, error)
	Report      func(ctx context.Context, entry uint64) (*ca.ReportRecord, error)
	InUse       func(ctx context.Context, issuer string) (certificates int, err error)
	HSMs        func() []hsmstore.HSMStatus
	Recipients  func(context.Context) ([]hsmstore.RecipientRecord, error)
	// WhyNoBackup is [hsmstore.Lifecycle.WhyNoBackup]; it may be nil.
	WhyNoBackup func(context.Context, hsmstore.KeySpec) string
	// Plan is [Policies.Plan].
	Plan func(ctx context.Context, by admin.Principal, changes []policy.Change) (warnings []phrase.Phrase, err error)
	// Approvers returns the keys whose policies name each person as an approver.
	Approvers func(context.Context) (map[string][]string, error)
	Log       *slog.Logger
}

// Describer implements [request.Describer].
type Describer struct {
	Sources
	declared  request.List
	assessors map[string]request.Assessor

	// known saves a list from reading all user lists for each of its rows. User lists are only ever added.
	known atomic.Pointer[[]quorum.UserList]
}

// NewDescriber returns the describer of a server.
func NewDescriber(s Sources) *Describer {
	d := &Describer{Sources: s, declared: Declared(s.Features)}
	d.assessors = map[string]request.Assessor{}
	for _, k := range kinds(d.Features) {
		k.addAssessor(d.assessors, d)
	}
	maps.Copy(d.assessors, d.OfFeatures)
	return d
}

// Describe is the function [Describe] with all user lists that this CA has had.
func (d *Describer) Describe(ctx context.Context, action string, parameters []byte) request.Description {
	if action != quorum.ChangeUserList {
		return d.declared.Describe(action, parameters)
	}

	if known := d.known.Load(); known != nil {
		if description, told := userListChange(*known, action, parameters); told {
			return description
		}
	}

	history, err := d.UserLists(ctx)
	if err != nil {
		d.Log.Warn("a change of users is shown without its difference", "err", err)
		return d.declared.Describe(action, parameters)
	}

	known := []quorum.UserList{history.Base}
	for _, change := range history.Changes {
		known = append(known, change.UserList)
	}
	d.known.Store(&known)
	return Describe(d.declared, known, action, parameters)
}

// Assess returns what the state of the server adds to the description of a request. After a failure it has a warning that says so.
func (d *Describer) Assess(ctx context.Context, v request.Viewer, action string, parameters []byte) request.Assessment {
	assess, known := d.assessors[action]
	if !known {
		return request.Assessment{}
	}

	a, assessErr := assess(ctx, v, parameters)
	rivals, rivalsErr := d.rivals(ctx, v, action, parameters)
	a.Figures = append(a.Figures, rivals...)
	a.Warnings = slices.Concat(d.hsmsWithoutCopy(v, action, parameters), d.withoutBackup(ctx, v, action, parameters), a.Warnings)

	if err := errors.Join(assessErr, rivalsErr); err != nil {
		d.Log.Warn("a request is shown without its full assessment", "action", action, "err", err)
		a.Warnings = append(a.Warnings, phrase.Of("The server could not find out how much this affects."))
	}
	return a
}

// seesFigures reports whether a viewer is told how much a request would affect. Anybody may draft a change of their own passkeys,
// and must not learn from that what else is pending.
func seesFigures(v request.Viewer) bool {
	return !v.Decided && v.May(rbac.ReadApprovals, rbac.Resource{})
}

// rivals names the keys of a request that another pending request creates too.
func (d *Describer) rivals(ctx context.Context, v request.Viewer, action string, parameters []byte) (figures []phrase.Phrase, _ error) {
	own, _ := d.declared.Effect(action, parameters)
	if len(own.Keys) == 0 || !seesFigures(v) {
		return nil, nil
	}

	pending, err := d.Requests(ctx, admin.Pending)
	if err != nil {
		return nil, err
	}

	for _, key := range own.Keys {
		// This request is among the pending ones, unless it is still a draft.
		rivals := slices.DeleteFunc(slices.Clone(pending), func(other *admin.Approval) bool {
			effect, _ := d.declared.Effect(other.Asked.Action, other.Parameters)
			return !slices.ContainsFunc(effect.Keys, func(k request.Key) bool { return k.Name == key.Name })
		})
		isOwn := func(other *admin.Approval) bool { return bytes.Equal(other.Parameters, parameters) }
		if len(rivals) > 1 || len(rivals) == 1 && !isOwn(rivals[0]) {
			figures = append(figures,
				phrase.Of("Another pending request also creates a key named %s. Only the first one approved will succeed.", key.Name))
		}
	}
	return figures, nil
}

// hsmsWithoutCopy names the HSMs that get no copy of a request's new ML-DSA key.
func (d *Describer) hsmsWithoutCopy(v request.Viewer, action string, parameters []byte) []phrase.Phrase {
	if !keys.MakesMLDSA(action, parameters) || !v.MaySome(rbac.ReadHSM) {
		return nil
	}

	var cluster hsmapi.HSMList
	for _, m := range d.HSMs() {
		cluster.HSMs = append(cluster.HSMs, hsmapi.HSM{Name: m.Name, Role: m.Role, Profile: m.Profile})
	}
	return keys.PassedOver(action, parameters, cluster)
}

// withoutBackup warns of a new key that no backup HSM could hold.
func (d *Describer) withoutBackup(ctx context.Context, v request.Viewer, action string, parameters []byte) []phrase.Phrase {
	if v.Decided || d.WhyNoBackup == nil {
		return nil
	}

	specs := []hsmstore.KeySpec{keys.NewKeyIn(action, parameters)}
	if action == admin.ConnectProgram {
		effect, _ := d.declared.Effect(action, parameters) // the description reports parameters that cannot be read
		for _, k := range effect.Keys {
			specs = append(specs, hsmstore.KeySpec{Purpose: k.Purpose, Algorithm: k.Algorithm})
		}
	}

	why := ""
	if action == admin.AdoptKey {
		why = "it was adopted: its maker has it"
	}
	for _, spec := range specs {
		if why == "" && spec.Algorithm != "" {
			why = d.WhyNoBackup(ctx, spec)
		}
	}

	if why == "" {
		return nil
	}
	return []phrase.Phrase{
		phrase.Of("No backup HSM can hold the new key (%s). Without a backup by the HSM's vendor, it is lost with its HSM",
			phrase.Message(why)),
	}
}

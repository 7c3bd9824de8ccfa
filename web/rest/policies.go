package rest

import (
	"context"
	"errors"
	"regexp"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/feature"
	"chancery/internal/phrase"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
	"chancery/ops/ra"
	"chancery/web"
	"chancery/web/problem"
)

// PolicyPlanner checks changes as a request for them would be checked, and says whom they affect.
type PolicyPlanner interface {
	Plan(ctx context.Context, by admin.Principal, changes []policy.Change) (warnings []phrase.Phrase, err error)
}

// ACMENames returns the document of the ACME provisioner that exists without a policy, or nil if there is none.
type ACMENames interface {
	ImpliedProvisioner(inForce *policy.Set) ([]byte, error)
}

// PolicyHandlers has the routes for policies and profiles.
type PolicyHandlers struct {
	RA            *ra.Service
	ACMENames     ACMENames
	Policies      Policies
	PolicyPlanner PolicyPlanner
	Features      feature.List // all that are declared, whether on or off

	site     web.Site
	withheld map[string]error // the built-in profiles of the features that are off
}

// Routes implements [web.Handlers].
func (s *PolicyHandlers) Routes(site web.Site) []web.Route {
	s.site = site
	s.withheld = s.Features.WithheldProfiles(site.Features)
	return []web.Route{
		web.Query(adminapi.ListPolicies, s.policies),
		web.Action(adminapi.PlanPolicies, s.planPolicies),
		web.Query(adminapi.ShowPolicy, s.policyVersions),
		web.Action(adminapi.DraftPolicy, s.draftPolicy),
		web.Action(adminapi.PreviewProfile, s.previewProfile),
		web.Action(adminapi.ShadowProfile, s.shadow),
	}
}

// Policies keeps policy documents and their drafts. Only the officers put one into force.
type Policies interface {
	InForce(ctx context.Context) (*policy.Set, error)
	// Versions lists the versions of one document, newest first; with name "", the newest of each.
	Versions(ctx context.Context, kind, name string) ([]policy.Document, error)
	// Write stores a draft. Errors: *refusal.Error.
	Write(ctx context.Context, kind, name string, json []byte, author string) (policy.Document, error)
}

func documentOf(d policy.Document) adminapi.Policy {
	out := adminapi.Policy{Kind: d.Kind, Name: d.Name, Version: d.Version, State: d.State, Author: d.Author, Leaf: d.Leaf, Document: d.JSON}
	if d.Version > 0 { // not built in
		out.Made = &d.Made
	}
	return out
}

// policies handles [adminapi.ListPolicies]: all policies in force, including built-in ones.
func (s *PolicyHandlers) policies(ctx context.Context, _ web.Context) (adminapi.PolicyList, error) {
	set, err := s.Policies.InForce(ctx)
	if err != nil {
		return adminapi.PolicyList{}, err
	}

	out := adminapi.PolicyList{Policies: []adminapi.Policy{}}
	for _, d := range ca.WithBuiltinProfiles(set.All()) {
		if !feature.IsWithheld(s.withheld, d) {
			out.Policies = append(out.Policies, documentOf(d))
		}
	}

	if s.site.Features.Has(feature.ACME) {
		if out.DefaultProvisioner, err = s.ACMENames.ImpliedProvisioner(set); err != nil {
			return adminapi.PolicyList{}, err
		}
	}

	return out, nil
}

func (s *PolicyHandlers) policyVersions(ctx context.Context, c web.Context) (none adminapi.PolicyList, _ error) {
	kind, name := c.Param("kind"), c.Param("name")
	found, err := s.Policies.Versions(ctx, kind, name)
	if err != nil {
		return none, policyProblem(err)
	}

	out := adminapi.PolicyList{Policies: []adminapi.Policy{}}
	for _, d := range found {
		out.Policies = append(out.Policies, documentOf(d))
	}

	set, err := s.Policies.InForce(ctx)
	if err != nil {
		return none, err
	}

	for _, d := range ca.BuiltinProfiles(set.All()) {
		if kind == d.Kind && name == d.Name && !feature.IsWithheld(s.withheld, d) {
			out.Policies = append(out.Policies, documentOf(d))
			if len(found) > 0 && found[0].State != policy.Retired {
				out.Policies[len(found)].State = policy.Replaced
			}
		}
	}

	if off := s.withheld[name]; len(out.Policies) == 0 && kind == ca.ProfilePolicy && off != nil {
		return none, off
	}
	if len(out.Policies) == 0 {
		return none, problem.New(problem.NotFound, "there is no %s %s; chancery policy list shows them", asWord(kind), problem.Quote(name))
	}

	return out, nil
}

var plainWord = regexp.MustCompile(`^[a-z]{1,32}$`)

// asWord puts a kind of policy into a sentence. It comes from the client, so anything but a plain word is quoted.
func asWord(kind string) string {
	if plainWord.MatchString(kind) {
		return kind
	}
	return problem.Quote(kind)
}

// draftPolicy handles [adminapi.DraftPolicy]: it puts nothing into force.
func (s *PolicyHandlers) draftPolicy(ctx context.Context, c web.Context, body adminapi.DraftRequest) (adminapi.Policy, error) {
	d, err := s.Policies.Write(ctx, c.Param("kind"), c.Param("name"), body.Document, web.Principal(c).Requester())
	if err != nil {
		return adminapi.Policy{}, policyProblem(err)
	}

	return documentOf(d), nil
}

// planPolicies handles [adminapi.PlanPolicies]: nothing is stored.
func (s *PolicyHandlers) planPolicies(ctx context.Context, c web.Context, body adminapi.PlanRequest) (adminapi.PolicyPlan, error) {
	warnings, err := s.PolicyPlanner.Plan(ctx, web.Principal(c), body.Changes)
	if err != nil {
		return adminapi.PolicyPlan{}, err
	}
	return adminapi.PolicyPlan{Warnings: phrase.Strings(warnings)}, nil
}

// previewProfile handles [adminapi.PreviewProfile]: nothing is signed or stored.
func (s *PolicyHandlers) previewProfile(ctx context.Context, c web.Context, body adminapi.PreviewRequest) (none adminapi.Preview, _ error) {
	previewer, err := s.RA.NewPreviewer(web.Principal(c), c.Param("name"), body.Document)
	if err != nil {
		return none, err
	}

	csr, err := web.ReadCSR(body.CSR)
	if err != nil {
		return none, err
	}

	p, err := previewer.Preview(ctx, csr, body.Issuer)
	if err != nil {
		return none, err
	}

	out := adminapi.Preview{Certificate: web.PEMText(p.DER), Issuer: p.Issuer, Notices: p.Notices}
	out.LeftOut = certprofile.LeftOut(csr, p.DER).Texts()
	if out.Notices == nil {
		out.Notices = []string{}
	}

	return out, nil
}

// policyProblem translates what the book of policies refuses.
func policyProblem(err error) error {
	var r *refusal.Error
	if !errors.As(err, &r) {
		return err
	}
	p := problem.New(problem.BadPolicy, "%s", plaintext.Clip(r.Error(), 1200))
	if r.Field == "document" {
		return p.At("/document", "")
	}
	return p.At("", r.Field)
}

// shadow handles [adminapi.ShadowProfile]: what a profile would make of requests that another CA answered. Nothing
// is signed or stored.
func (s *PolicyHandlers) shadow(ctx context.Context, c web.Context, body adminapi.ShadowRequest) (none adminapi.ShadowResults, _ error) {
	previewer, err := s.RA.NewPreviewer(web.Principal(c), c.Param("name"), body.Document)
	if err != nil {
		return none, err
	}
	if n := len(body.Certificates); n == 0 || n > maxShadows {
		return none, problem.New(problem.BadParameter, "give 1 to %d certificates", maxShadows).At("/certificates", "")
	}

	out := adminapi.ShadowResults{Results: []adminapi.ShadowResult{}}
	for _, der := range body.Certificates {
		found, err := previewer.Shadow(ctx, der, body.Issuer)
		if err != nil {
			return none, err
		}
		out.Results = append(out.Results, shadowOf(found))
	}

	return out, nil
}

func shadowOf(found ca.Shadow) adminapi.ShadowResult {
	out := adminapi.ShadowResult{Differs: []adminapi.ShadowDifference{}}
	if found.Refused != nil {
		out.Refused = problem.For(found.Refused).Detail
	}

	for _, d := range found.Differs {
		out.Differs = append(out.Differs, adminapi.ShadowDifference{Member: d.Member, Was: d.Was, Would: d.Would})
	}

	return out
}

// maxShadows bounds the certificates of one request: each is linted.
const maxShadows = 50

package setup

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/ca"
	"chancery/feature/connect"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/internal/refusal"
	"chancery/ops/keys"
)

// The days for which a credential is valid.
const (
	tokenDays = 365 // unless the options say otherwise
	MaxDays   = int(admin.MaxServiceAccountLifetime / (24 * time.Hour))
)

// Plan returns the request that fulfils the options, or refuses options that cannot work. Errors: *refusal.Error, whose field is a member
// of the options unless their feature is off, and errors from the storage.
func (s *Service) Plan(ctx context.Context, requester string, w connect.Options) (connect.Parameters, error) {
	p, err := s.newPlan(ctx, requester, w)
	if err != nil {
		return connect.Parameters{}, err
	}
	if err := planNames(p, w.Domains); err != nil {
		return p.Parameters, err
	}

	switch {
	case p.Template.Gives != connect.NoCredential && p.Provisioner != nil:
		err = connect.Refuse("use", "a provisioner is for devices only")
	case p.NamesJobs() && p.Template.Gives != connect.Login:
		err = connect.Refuse("use",
			"a repository, its issuer, tags and branches, and no-timestamps are for the uses github and gitlab only")
	case (p.Many || p.Exclusive != nil) && p.Template.Gives != connect.Secret:
		err = connect.Refuse("use", "many and exclusive are for ACME clients only")
	case p.Namespace+p.Cluster != "" && p.Template.Gives != connect.PodLogin:
		err = connect.Refuse("use", "a namespace and a cluster are for the use kubernetes only")
	case p.Users != nil:
		err = connect.Refuse("use", "users are for the use ssh only, and not beside a whole provisioner")
	case p.Approval && !p.Template.TakesApproval:
		err = connect.Refuse("use", "approval is for signing only")
	case p.Template.IsForKey():
		err = s.planKey(ctx, p)
	default:
		err = s.handler(p.Use).Plan(ctx, p)
	}

	if err == nil && p.Template.GivesSecret() {
		err = s.checkNeverUsed(ctx, p)
	}
	return p.Parameters, err
}

// planNames adds to the policy server/names the domains and networks that it lacks. Malformed entries are left to the feature.
func planNames(p *connect.Plan, domains []string) error {
	if !p.Template.CertifiesDomains {
		return nil
	}

	limits := ca.NameLimitsIn(p.InForce)
	outside := slices.DeleteFunc(connect.Domains(domains...), func(entry string) bool {
		wider, err := limits.With([]string{entry})
		return limits.Covers(entry) || err != nil || !wider.Covers(entry)
	})
	if len(outside) == 0 {
		return nil
	}

	// The request for a whole provisioner does not keep its domains, so it could not be planned again before it runs.
	if p.Template.Outline != nil {
		return connect.Refuse("domains", "the policy server/names does not allow %s; first run %s",
			strings.Join(outside, ", "), ca.AddNamesCommand+" "+strings.Join(outside, " "))
	}

	wider, err := limits.With(outside)
	if err != nil {
		return err
	}
	text, err := json.Marshal(wider)
	if err != nil {
		return err
	}

	p.Added = outside
	p.Names, err = p.Server.Canonical(ca.ServerPolicy, ca.NamesDocument, text)
	return err
}

// checkNeverUsed refuses the name of a retired provisioner. Its accounts are still stored, and would get the access of the new one.
func (s *Service) checkNeverUsed(ctx context.Context, p *connect.Plan) error {
	earlier, err := s.Policies.Book.Versions(ctx, p.Template.PolicyKind, p.Name)
	if slices.ContainsFunc(earlier, func(d policy.Document) bool { return d.Leaf != 0 }) {
		return connect.Refuse("name",
			"the name %s was used before; choose another, or reactivate that provisioner to give its clients access again", p.Name)
	}
	return err
}

// newPlan checks and fills in what all uses have in common.
func (s *Service) newPlan(ctx context.Context, requester string, w connect.Options) (*connect.Plan, error) {
	template, err := s.Declared.Templates().Find(w.Use)
	if err != nil {
		return nil, err
	}
	if err := s.On.Require(s.Declared.Offering(template.Use)); err != nil {
		return nil, err
	}

	if w.Days < 0 || w.Days > MaxDays {
		return nil, connect.Refuse("days", "a credential lasts 1 to %d days", MaxDays)
	}

	w.Use = template.Use
	w.Name = strings.TrimSpace(w.Name)
	if w.Name == "" && template.DefaultName != nil {
		w.Name = template.DefaultName(w)
	}
	if template.Gives != connect.NoCredential { // otherwise it may be the name of a policy in force
		w.Name = strings.ToLower(w.Name)
	}

	w.Approval = w.Approval || len(w.Approvers) > 0
	if w, err = expandOutline(template, w); err != nil {
		return nil, err
	}

	set, err := s.Policies.Book.InForce(ctx)
	if err != nil {
		return nil, err
	}

	server := connect.Server{
		Dev:       s.Dev,
		Canonical: s.Policies.Book.Canonical, Key: s.Policies.KeyNamed, HasBackupToken: s.HasBackupToken,
		CheckKey: s.Keys.CheckGenerate, CheckPolicy: s.Policies.Check,
	}
	return &connect.Plan{
		Options: w, Owner: requester, Template: template, InForce: set, Server: server,
	}, nil
}

// expandOutline replaces the domains and the users of the options with the provisioner that they describe.
func expandOutline(template connect.Template, w connect.Options) (connect.Options, error) {
	if len(w.Users) == 0 {
		w.Users = nil
	}
	if template.Outline == nil || w.Provisioner != nil {
		return w, nil
	}

	document, err := template.Outline(w)
	if err != nil {
		return w, err
	}

	w.Provisioner = document
	w.Domains = nil
	w.Users = nil
	w.Profile = ""
	return w, nil
}

// KeyName returns the key of which a key of the cluster is a version.
func KeyName(version string) string {
	key, _ := versions.Split(version)
	return key
}

// checkCredential refuses a service account or a login that could not be made.
func (s *Service) checkCredential(ctx context.Context, p *connect.Plan) error {
	if p.Template.Gives == connect.Token {
		p.Days = cmp.Or(p.Days, tokenDays)
		return s.ServiceAccounts.MayCreate(ctx, p.Template.ServiceAccount(p.Parameters))
	}

	switch {
	case p.Days != 0 || p.TokenDigest != "" || p.AWS:
		return connect.Refuse("use", "the jobs of a CI system get no API token, so days and aws do not apply")
	case !loginName.MatchString(p.Name):
		return connect.Refuse("name", "the name must have 1 to 63 letters, digits, hyphens, underscores and dots")
	}
	return nil
}

var loginName = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,62}$`)

// planKey plans the credential and its key, and leaves the key's policy to the feature.
func (s *Service) planKey(ctx context.Context, p *connect.Plan) error {
	if len(p.Domains) > 0 || p.Profile != "" {
		return connect.Refuse("use", "domains and a profile are for ACME clients only")
	}

	p.Key = cmp.Or(strings.ToLower(strings.TrimSpace(p.Key)), p.Name)
	if err := s.checkCredential(ctx, p); err != nil {
		return err
	}

	if KeyName(p.Key) != p.Key {
		return connect.Refuse("key", "%s is the name of a version; programs use the name of the key", p.Key)
	}
	if err := s.findOrGenerate(p); err != nil {
		return err
	}

	if k, err := s.Keys.KeyService.Find(ctx, p.Key); err == nil && k.State == keys.Disabled {
		return connect.Refuse("key", "key %s is disabled; enable it first", p.Key)
	}

	isPepper := func(k hsmstore.KeyInfo) bool { return k.Name == connect.AWSKey && k.State != hsmstore.KeyUnproved }
	if p.AWS && !s.Dev && !slices.ContainsFunc(s.Keys.HSM.Keys(), isPepper) {
		p.Generate = append(p.Generate, connect.AWSKey)
	}
	if err := p.CheckNewKeys(ctx); err != nil {
		return err
	}

	if err := s.handler(p.Use).Plan(ctx, p); err != nil {
		return err
	}
	return p.CheckPolicy(ctx, "key")
}

// findOrGenerate sets purpose and algorithm: the values of the key, or of the key to generate.
func (s *Service) findOrGenerate(p *connect.Plan) error {
	purposes := p.Template.Purposes
	if p.Purpose != "" && !slices.Contains(purposes, p.Purpose) {
		return connect.Refuse("purpose", "a key with the purpose %s cannot be connected for %s", refusal.Clip(p.Purpose), p.Use)
	}

	existing := slices.DeleteFunc(s.Keys.HSM.Keys(), func(k hsmstore.KeyInfo) bool {
		return KeyName(k.Name) != p.Key || k.State == hsmstore.KeyUnproved
	})
	if len(existing) == 0 {
		if p.Template.ExistingKey {
			return connect.Refuse("key", "there is no key %s, so there is nothing to decrypt; check the name", refusal.Clip(p.Key))
		}
		p.Purpose = cmp.Or(p.Purpose, purposes[0])
		p.Algorithm = cmp.Or(p.Algorithm, p.Template.Algorithm, s.Declared.Purposes().Named(p.Purpose).DefaultAlgorithm())
		p.Generate = []string{p.Key}
		return nil
	}

	at := slices.IndexFunc(existing, func(k hsmstore.KeyInfo) bool { return k.State != hsmstore.KeyDestroyed })
	if at < 0 {
		return connect.Refuse("key", "key %s is destroyed; choose another name", p.Key)
	}

	purpose, actual := existing[at].Purpose.String(), existing[at].Algorithm
	if !slices.Contains(purposes, purpose) || cmp.Or(p.Purpose, purpose) != purpose || cmp.Or(p.Algorithm, actual) != actual {
		return connect.Refuse("key", "key %s exists with the purpose %s and the algorithm %s; choose another name", p.Key, purpose, actual)
	}

	p.Purpose, p.Algorithm = purpose, actual
	return nil
}

// HasBackupToken reports whether new keys are backed up.
func (s *Service) HasBackupToken(ctx context.Context) (bool, error) {
	tokens, err := s.Keys.HSM.Backups.Recipients(ctx)
	return slices.ContainsFunc(tokens, func(r hsmstore.RecipientRecord) bool { return !r.Removed }), err
}

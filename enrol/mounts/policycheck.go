package mounts

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/patterns"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/feature"
	"chancery/internal/phrase"
)

// policyKinds declares logins and mounts.
func policyKinds() []feature.PolicyKind {
	login := feature.PolicyKind{
		Name:          workload.PolicyKind,
		Called:        phrase.Form("the workload login %s"),
		AdmitsClients: true,
		Folder:        "logins",
		Feature:       feature.Logins,
		Read:          feature.Reads(workload.ReadLogin),
		Mistakes:      feature.MistakesOf(workload.ReadLogin),
		Activated:     workload.Ended, // short tokens end for good when their roles change
		ForeignIssuer: true,           // the member issuer names the issuer that signs tokens
		Example: `{"method": "kubernetes", "issuer": "https://cluster.example", "roles": {"web": ` +
			`{"namespaces": ["shop"], "service_accounts": ["*"], "grants": ["enroller"], "ttl": "1h"}}}`,
		Form: []feature.Field{
			{Path: "method", Control: feature.Menu, Values: "kubernetes jwt approle cert"},
			{Path: "issuer", Control: feature.OneLine, Values: "https://cluster.example"},
			{Path: "roles.*.namespaces", Control: feature.Lines, Values: "shop"},
			{Path: "roles.*.service_accounts", Control: feature.Lines, Values: "api"},
			{Path: "roles.*.claims", Control: feature.Pairs, Values: "repository=acme/app"},
			{Path: "roles.*.grants", Control: feature.Lines, Values: "enroller,profile=workload", Templates: feature.GrantedRoles},
			{Path: "roles.*.ttl", Control: feature.OneLine, Values: "1h"},
			{Path: "audiences", Control: feature.Lines, Values: "chancery", Folded: true},
			{Path: "keys_url", Control: feature.OneLine, Values: "https://cluster.example/openid/v1/jwks", Folded: true},
			{Path: "path", Control: feature.OneLine, Values: "k8s/prod", Folded: true},
		},
	}

	mount := feature.PolicyKind{
		Name:          PolicyKind,
		Called:        phrase.Form("the PKI mount %s"),
		AdmitsClients: true,
		Folder:        "mounts",
		Read:          feature.Reads(ReadMount),
		Requesters:    feature.ListsOf(ReadMount),
		Mistakes:      feature.MistakesOf(ReadMount),
		Example: `{"roles": {"web": {"profile": "workload", "requesters": ["login:k8s/web/*"], ` +
			`"names": ["dns:*.{namespace}.svc"], "max_ttl": "30d"}}}`,
		Form: []feature.Field{
			{Path: "roles.*.requesters", Control: feature.Lines, Values: "login:k8s/web/*", Templates: feature.RequesterNames},
			{Path: "roles.*.names", Control: feature.Lines, Values: "dns:*.{namespace}.svc"},
			{Path: "roles.*.profile", Control: feature.OneLine, Values: DefaultProfile, Templates: feature.ProfileNames},
			{Path: "roles.*.max_ttl", Control: feature.OneLine, Values: "30d"},
			{Path: "roles.*.generate_key", Control: feature.Menu, Values: strings.Join(GeneratedKeys(), " ")},
			{Path: "issuer", Control: feature.OneLine, Values: "issuing", Templates: feature.IssuerNames, Folded: true},
			{Path: "path", Control: feature.OneLine, Values: "pki/prod", Folded: true},
		},
	}

	return []feature.PolicyKind{login, mount}
}

// Mistakes returns the limits of a mount's CAs that match nothing.
func (m *Mount) Mistakes() []patterns.Mistake {
	if m.Intermediate == nil {
		return nil
	}
	limits, _ := certprofile.ParseConstraints(m.Intermediate.Permit, m.Intermediate.Deny) // ReadMount has checked them
	return limits.MistakesIn("intermediate")
}

// checkPolicies refuses a login or a mount that could never serve a request.
func (s *Service) checkPolicies(ctx context.Context, r *feature.Review) error {
	logins := workload.LoginsOf(r.After)
	for _, l := range logins {
		if !r.Changed(workload.PolicyKind, l.Name) {
			continue
		}
		if err := checkServed(r, l); err != nil {
			return err
		}
		if at := slices.IndexFunc(logins, func(o *workload.Login) bool { return o != l && o.Path == l.Path }); at >= 0 {
			return fmt.Errorf("login %s: login %s has the path %s; choose another", l.Name, logins[at].Name, l.Path)
		}
		if err := l.Check(s.cfg.Dev); err != nil && l.Method.TakesJWT() {
			return fmt.Errorf("login %s: %w", l.Name, err)
		}
	}

	all := MountsOf(r.After, false)
	for _, m := range all {
		if !r.Changed(PolicyKind, m.Name) {
			continue
		}
		if at := slices.IndexFunc(all, func(o *Mount) bool { return o != m && Overlap(o.Path, m.Path) }); at >= 0 {
			return fmt.Errorf("mount %s: its path overlaps %s, that of mount %s; choose another", m.Name, all[at].Path, all[at].Name)
		}
		if err := s.checkMount(ctx, r, m); err != nil {
			return fmt.Errorf("mount %s: %w", m.Name, err)
		}
	}
	return nil
}

// checkServed refuses to set up a login that only Vault's API could serve, while that is off.
func checkServed(r *feature.Review, l *workload.Login) error {
	before, _ := r.Before.Find(workload.PolicyKind, l.Name)
	after, defined := r.After.Find(workload.PolicyKind, l.Name)
	if !defined || bytes.Equal(before.JSON, after.JSON) || l.IsForSigningJobs() {
		return nil
	}
	return r.On.Require(feature.Vault)
}

func (s *Service) checkMount(ctx context.Context, r *feature.Review, m *Mount) error {
	if key := s.cfg.KeyAt(ctx, m.Path); key != "" {
		return fmt.Errorf("the key %s has that path; choose another", key)
	}

	for _, name := range m.RoleNames() {
		err := checkRole(r, r.After, m, m.Roles[name])
		staysStopped := errors.Is(err, ca.ErrNoNameLeft) && isStoppedByNameList(r, m.Name, name)
		if err != nil && !staysStopped {
			return fmt.Errorf("roles.%s: %w", name, err)
		}
	}

	if m.Intermediate == nil {
		return nil
	}
	if err := s.cfg.CA.Hierarchy.MaySignBriefCAs(m.Intermediate.Approval()); err != nil {
		return fmt.Errorf("intermediate: %w", feature.WithoutCode(err))
	}
	return nil
}

// isStoppedByNameList reports whether server/names already stops a role. Such a role must not prevent changes to the other roles.
func isStoppedByNameList(r *feature.Review, mount, role string) bool {
	for _, m := range MountsOf(r.Before, false) {
		if m.Name == mount && m.Roles[role] != nil {
			return errors.Is(checkRole(r, r.Before, m, m.Roles[role]), ca.ErrNoNameLeft)
		}
	}
	return false
}

// checkRole returns why a role would issue nothing under a set of policies.
func checkRole(r *feature.Review, set *policy.Set, m *Mount, role *Role) error {
	return r.CheckRoute(set, role.Profile, m.Issuer, role.CheckProfile)
}

// warnOfPolicies says whom a change affects, among the programs that log in or ask a mount.
func warnOfPolicies(_ context.Context, r *feature.Review, _ admin.Principal) (feature.Warnings, error) {
	var warnings []phrase.Phrase
	logins := workload.LoginsOf(r.After)
	for _, old := range workload.LoginsOf(r.Before) {
		for _, role := range old.EndedBy(logins) {
			warnings = append(warnings, phrase.Of("the tokens of role %s of login %s would become invalid at once", role, old.Name))
		}
	}

	for _, l := range logins {
		if r.Changed(workload.PolicyKind, l.Name) {
			warnings = append(warnings, l.Warnings()...)
		}
	}

	for _, m := range MountsOf(r.After, false) {
		changed := r.Changed(PolicyKind, m.Name)
		for _, name := range m.RoleNames() {
			role := m.Roles[name]
			if err := checkRole(r, r.After, m, role); err != nil && checkRole(r, r.Before, m, role) == nil {
				warnings = append(warnings, phrase.Of("role %s of mount %s would refuse every request: %v", name, m.Name, err))
			}
			if why := unreachable(role, logins); why != "" && (changed || unreachable(role, workload.LoginsOf(r.Before)) == "") {
				warnings = append(warnings, phrase.Of("role %s of mount %s: %s", name, m.Name, why))
			}
		}

		if i := m.Intermediate; i != nil && changed {
			warnings = append(warnings, phrase.Of(
				"mount %s gives CAs for %s to %s without a vote; what they sign is not in the audit log",
				m.Name, strings.Join(i.Permit, ", "), strings.Join(i.Requesters, ", ")))
		}
	}
	return feature.Warnings{Stopped: warnings}, nil
}

// unreachable says why a login that a role names could not use it, or returns "".
func unreachable(role *Role, logins []*workload.Login) string {
	for _, pattern := range role.Requesters {
		parts := strings.Split(pattern, "/")
		name, isLogin := strings.CutPrefix(parts[0], "login:")
		if !isLogin || len(parts) == 1 {
			continue
		}

		at := slices.IndexFunc(logins, func(l *workload.Login) bool { return l.Name == name })
		if at < 0 || !logins[at].Method.TakesJWT() {
			return fmt.Sprintf("%s matches nobody, as there is no login %s with roles; a service account is machine:NAME/*", pattern, name)
		}

		enrols := func(roleName string) bool {
			who := admin.Principal{Kind: admin.ByLogin, Assignments: logins[at].Roles[roleName].Assignments()}
			return workload.Matches(parts[1:2], roleName) && who.MaySome(rbac.EnrolCertificates)
		}
		if !slices.ContainsFunc(slices.Collect(maps.Keys(logins[at].Roles)), enrols) {
			return fmt.Sprintf("%s matches nobody, as login %s has no such role that grants %s", pattern, name, rbac.Enroller)
		}

		for _, variable := range role.Variables() {
			if logins[at].Method == workload.Kubernetes && !slices.Contains(workload.PodClaims(), variable) {
				return fmt.Sprintf("pods have no {%s}, only %s", variable, strings.Join(workload.PodClaims(), ", "))
			}
		}
	}

	return ""
}

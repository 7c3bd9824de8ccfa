package requests

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/enrol/mounts"
	"chancery/internal/refusal"
)

func isChanged(changes []policy.Change, kind, name string) bool {
	return slices.ContainsFunc(changes, func(c policy.Change) bool { return c.Kind == kind && c.Name == name })
}

// endTokens ends for good the short tokens whose roles have changed since some policies were in force.
func (a Policies) endTokens(ctx context.Context, before *policy.Set) error {
	now, err := a.Book.InForce(ctx)
	if err != nil {
		return err
	}
	rows := workload.Ended(before, now)
	if rows == nil {
		return nil
	}
	return a.Write(ctx, rows...)
}

// checkPrograms refuses a login or a mount that could never serve a request.
func (a Policies) checkPrograms(now *policy.Set, changes []policy.Change) error {
	after := applied(now, changes)
	logins := workload.LoginsOf(after)
	for _, l := range logins {
		if !isChanged(changes, workload.PolicyKind, l.Name) {
			continue
		}
		if at := slices.IndexFunc(logins, func(o *workload.Login) bool { return o != l && o.Path == l.Path }); at >= 0 {
			return fmt.Errorf("login %s: login %s has the path %s; choose another", l.Name, logins[at].Name, l.Path)
		}
		if err := l.Check(a.Dev); err != nil && l.Method.TakesJWT() {
			return fmt.Errorf("login %s: %w", l.Name, err)
		}
	}
	all := mounts.MountsOf(after, false)
	for _, m := range all {
		if !isChanged(changes, mounts.PolicyKind, m.Name) {
			continue
		}
		if at := slices.IndexFunc(all, func(o *mounts.Mount) bool { return o != m && mounts.Overlap(o.Path, m.Path) }); at >= 0 {
			return fmt.Errorf("mount %s: its path overlaps %s, that of mount %s; choose another", m.Name, all[at].Path, all[at].Name)
		}
		if err := a.checkMount(after, m); err != nil {
			return fmt.Errorf("mount %s: %w", m.Name, err)
		}
	}
	return nil
}

func (a Policies) checkMount(set *policy.Set, m *mounts.Mount) error {
	key, _ := a.Sealing.Key(context.Background(), admin.Principal{Kind: admin.ByAdminToken}, m.Path)
	if key != nil {
		return fmt.Errorf("the key %s has that path; choose another", key.Name)
	}
	for _, name := range m.RoleNames() {
		if err := a.checkRole(set, m, m.Roles[name]); err != nil {
			return fmt.Errorf("roles.%s: %w", name, err)
		}
	}
	if m.Intermediate == nil {
		return nil
	}
	if err := a.BriefCAs(m.Intermediate.Approval()); err != nil {
		return fmt.Errorf("intermediate: %w", withoutCode(err))
	}
	return nil
}

func withoutCode(err error) error {
	if refused := refusal.As(err); refused != nil {
		return errors.New(refused.Detail)
	}
	return err
}

// checkRole returns why a role would issue nothing under a set of policies.
func (a Policies) checkRole(set *policy.Set, m *mounts.Mount, r *mounts.Role) error {
	return a.checkRoute(set, r.Profile, m.Issuer, r.CheckProfile)
}

// checkRoute returns why a profile that must fit a policy would issue nothing, by an issuer, under a set of policies.
func (a Policies) checkRoute(set *policy.Set, name, issuer string, fits func(*certprofile.Profile) error) error {
	profiles := ca.WithBuiltinProfiles(set.Kind(ca.ProfilePolicy))
	at := slices.IndexFunc(profiles, func(d policy.Document) bool { return d.Name == name })
	if at < 0 {
		return fmt.Errorf("there is no profile %q; activate it first, or in the same request", refusal.Clip(name))
	}
	profile, err := certprofile.Read(name, profiles[at].JSON)
	if err != nil {
		return err
	}
	if err := fits(profile); err != nil {
		return err
	}
	route, err := a.Route(profile, issuer)
	if err != nil {
		return withoutCode(err)
	}
	var settings ca.IssuerSettings
	d, _ := set.Find(ca.IssuerPolicy, route.Issuer)
	if json.Unmarshal(d.JSON, &settings) == nil && settings.Closed && settings.Successor == "" {
		return fmt.Errorf("issuer %s is closed; leave the issuer out, or name another one", route.Issuer)
	}
	return nil
}

// programWarnings says whom a change affects, among the programs that log in or ask a mount.
func (a Policies) programWarnings(now *policy.Set, changes []policy.Change) (warnings []string) {
	after := applied(now, changes)
	logins := workload.LoginsOf(after)
	for _, old := range workload.LoginsOf(now) {
		for _, role := range old.EndedBy(logins) {
			warnings = append(warnings, fmt.Sprintf("the tokens of role %s of login %s would end at once", role, old.Name))
		}
	}
	for _, m := range mounts.MountsOf(after, false) {
		changed := isChanged(changes, mounts.PolicyKind, m.Name)
		for _, name := range m.RoleNames() {
			r := m.Roles[name]
			if err := a.checkRole(after, m, r); err != nil && a.checkRole(now, m, r) == nil {
				warnings = append(warnings, fmt.Sprintf("role %s of mount %s would refuse every request: %v", name, m.Name, err))
			}
			if why := unreachable(r, logins); why != "" && (changed || unreachable(r, workload.LoginsOf(now)) == "") {
				warnings = append(warnings, fmt.Sprintf("role %s of mount %s: %s", name, m.Name, why))
			}
		}
		if i := m.Intermediate; i != nil && changed {
			warnings = append(warnings, fmt.Sprintf(
				"mount %s gives CAs for %s to %s without a vote; what they sign is not in the audit log",
				m.Name, strings.Join(i.Permit, ", "), strings.Join(i.Requesters, ", ")))
		}
	}
	return warnings
}

// unreachable says why a login that a role names could not use it, or returns "".
func unreachable(r *mounts.Role, logins []*workload.Login) string {
	for _, pattern := range r.Requesters {
		parts := strings.Split(pattern, "/")
		name, isLogin := strings.CutPrefix(parts[0], "login:")
		if !isLogin || len(parts) == 1 {
			continue
		}
		at := slices.IndexFunc(logins, func(l *workload.Login) bool { return l.Name == name })
		if at < 0 || !logins[at].Method.TakesJWT() {
			return fmt.Sprintf("%s matches nobody, as there is no login %s with roles; a service account is machine:NAME/*", pattern, name)
		}
		enrols := func(role string) bool {
			who := admin.Principal{Kind: admin.ByLogin, Assignments: logins[at].Roles[role].Assignments()}
			return workload.Matches(parts[1:2], role) && who.MaySome(admin.EnrolCertificates)
		}
		if !slices.ContainsFunc(slices.Collect(maps.Keys(logins[at].Roles)), enrols) {
			return fmt.Sprintf("%s matches nobody, as login %s has no such role that grants %s", pattern, name, admin.Enroller)
		}
		for _, variable := range r.Variables() {
			if logins[at].Method == workload.Kubernetes && !slices.Contains(workload.PodClaims(), variable) {
				return fmt.Sprintf("pods have no {%s}, only %s", variable, strings.Join(workload.PodClaims(), ", "))
			}
		}
	}
	return ""
}

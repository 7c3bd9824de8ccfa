package requests

import (
	"context"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/feature"
	"chancery/feature/healthcheck"
	"chancery/internal/phrase"
)

// NamesUnrestricted reports that the CA certifies the names of other organizations: any name, or a whole top-level domain. If it never had
// the policy `server/names`, the server requests a list that it derives from the valid certificates. See docs/operating/signer.md.
var NamesUnrestricted = &healthcheck.Kind{Name: "names-unrestricted", Job: healthcheck.Security}

// NameFixes implements [feature.Fixes] for the policy server/names.
func (a Policies) NameFixes(ctx context.Context, set *policy.Set) ([]feature.Fix, error) {
	limits := ca.NameLimitsIn(set)
	if rule, has := limits.SharedRule(); has {
		return []feature.Fix{{
			Kind: NamesUnrestricted, Subject: "server/names", Lasting: true,
			Text:   phrase.Of("This CA certifies every name under %s, which many organizations share", rule.Value),
			Remedy: phrase.Literal("chancery names remove " + rule.String()),
		}}, nil
	}
	if len(limits.Permit) > 0 {
		return nil, nil
	}

	fix := feature.Fix{
		Kind: NamesUnrestricted, Subject: "server/names", Lasting: true,
		Text:   phrase.Of("This CA certifies any name, including the names of other organizations"),
		Remedy: phrase.Literal(ca.AddNamesCommand + " DOMAIN"),
	}

	versions, err := a.Book.Versions(ctx, ca.ServerPolicy, ca.NamesDocument)
	if err != nil {
		return nil, err
	}
	wasChosen := slices.ContainsFunc(versions, func(d policy.Document) bool { return d.State != policy.Draft })
	if !wasChosen {
		fix.Action = admin.ChangePolicy
		fix.Plan = a.deriveNames
		fix.Reason = "This CA certifies any name. This list allows the domains of its valid certificates, and the private networks."
	}
	return []feature.Fix{fix}, nil
}

// deriveNames returns the request for a list under which every valid certificate can be renewed.
func (a Policies) deriveNames(ctx context.Context) (parameters any, details string, _ error) {
	r, err := a.review(ctx, nil)
	if err != nil {
		return nil, "", err
	}
	profiles := readNameRules(r, r.Before).profiles

	var limits ca.NameLimits
	for _, n := range a.OwnNames {
		limits.Admit(n)
	}

	query := ca.Query{Limit: 500, Terms: []certsearch.Term{{Key: certsearch.ByState, Text: string(certsearch.Good)}}}
	for more := true; more; more = query.Before != 0 {
		page, err := r.Certificates(ctx, query)
		if err != nil {
			return nil, "", fmt.Errorf("reading the valid certificates: %w", err)
		}
		query.Before = page.Next

		for _, c := range page.Certificates {
			if profile := profiles[c.Profile]; profile != nil && profile.HasSensitiveUsage() { // the list does not apply
				continue
			}
			for _, n := range c.Names {
				limits.Admit(n)
			}
		}
	}

	change, err := policy.Change{Kind: ca.ServerPolicy, Name: ca.NamesDocument, Document: []byte("{}")}.With("permit", limits.Permit)
	details = "If it has a domain that is not yours, reject it, and request your own list with " + ca.AddNamesCommand + "."
	return policy.Parameters{Changes: []policy.Change{change}}, details, err
}

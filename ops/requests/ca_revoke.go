package requests

import (
	"context"
	"slices"

	"chancery/admin"
	"chancery/ca"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// revokeIssuer revokes a CA, or certificates of a CA whose key is elsewhere.
var revokeIssuer = kind[admin.RevokeIssuerParameters]{
	Name:     admin.RevokeIssuer,
	Acts:     func(p admin.RevokeIssuerParameters) ([]string, error) { return p.Acts(), nil },
	Describe: describeIssuerRevocation,
	figures:  (*Describer).certificatesThatFail,
	handle: func(s Services) request.Handler[admin.RevokeIssuerParameters] {
		return request.Handler[admin.RevokeIssuerParameters]{Check: s.Issuers.checkRevokeIssuer, Execute: s.Issuers.revokeIssuer}
	},
}

func describeIssuerRevocation(p admin.RevokeIssuerParameters) request.Description {
	if len(p.Serials) > 0 {
		return request.Irreversible(phrase.Of("revoke %s of the external CA %s", countCertificates(len(p.Serials)), p.Name),
			phrase.Of("Unless this CA has another valid certificate, all certificates it issued stop working. Their number is unknown."))
	}
	return request.Irreversible(phrase.Of("revoke the CA %s", p.Name),
		phrase.Of("The CA stops issuing, and clients that check revocation will reject all of its certificates."))
}

// certificatesThatFail counts the certificates of a CA that is to be revoked, and of the CAs below it.
func (d *Describer) certificatesThatFail(ctx context.Context, p admin.RevokeIssuerParameters) ([]phrase.Phrase, error) {
	if len(p.Serials) > 0 { // its key is elsewhere, and so are its certificates
		return nil, nil
	}

	all, err := d.Issuers(ctx)
	if err != nil {
		return nil, err
	}
	here, elsewhere := issuersFrom(all, p.Name)
	inUse, err := d.countInUse(ctx, here)
	if err != nil {
		return nil, err
	}

	// A certificate that has been renewed is not counted, although its holder may not have installed the new certificate yet.
	figures := []phrase.Phrase{
		phrase.Count(inUse, "At least %s active certificate will stop working.", "At least %s active certificates will stop working."),
	}
	if len(here) > 1 {
		figures = append(figures, phrase.Of("This includes certificates issued by its subordinate CAs: %s.", phrase.List(here[1:])))
	}
	if len(elsewhere) > 0 {
		figures = append(figures,
			phrase.Of("Certificates from these external CAs will also stop working, but are not counted: %s.", phrase.List(elsewhere)))
	}

	cameFromElsewhere := func(i ca.IssuerInfo) bool { return slices.Contains(here, i.Name) && (i.Adopted || i.Entry == 0) }
	if slices.ContainsFunc(all, cameFromElsewhere) {
		figures = append(figures, phrase.Of("The count may omit certificates issued before an adoption or a restore."))
	}
	return figures, nil
}

// issuersFrom returns a CA and all CAs below it that are not revoked yet: CAs with their keys here, and CAs with their keys elsewhere.
func issuersFrom(all []ca.IssuerInfo, top string) (here, elsewhere []string) {
	here = []string{top}
	for next := 0; next < len(here); next++ {
		for _, issuer := range all {
			if issuer.Parent == here[next] && !issuer.Revoked && !slices.Contains(here, issuer.Name) {
				here = append(here, issuer.Name)
			}
			if issuer.Name != here[next] {
				continue
			}
			for _, below := range issuer.Subordinates {
				elsewhere = append(elsewhere, below.Name)
			}
		}
	}

	slices.Sort(elsewhere)
	return here, slices.Compact(elsewhere)
}

func (d *Describer) countInUse(ctx context.Context, issuers []string) (sum int, err error) {
	for _, issuer := range issuers {
		n, err := d.InUse(ctx, issuer)
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

// checkRevokeIssuer refuses a request that is bound to fail, before any officer is asked.
func (a Issuers) checkRevokeIssuer(ctx context.Context, p admin.RevokeIssuerParameters) error {
	if len(p.Serials) > 0 {
		return lacksOnlyGrant(nil, a.Revoker.RevokeSubordinate(ctx, nil, p))
	}
	return a.Revoker.MayRevokeIssuer(ctx, p.Name, p.Cause)
}

func (a Issuers) revokeIssuer(ctx context.Context, g *admin.Grant, p admin.RevokeIssuerParameters) (any, error) {
	if len(p.Serials) > 0 {
		return map[string]string{"revoked": p.Name}, a.Revoker.RevokeSubordinate(ctx, g, p)
	}
	return map[string]string{"revoked": p.Name}, a.Revoker.RevokeIssuer(ctx, g, p.Name, p.Cause)
}

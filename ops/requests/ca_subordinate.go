package requests

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"

	"cmp"

	"chancery/admin"
	"chancery/ca"
	"chancery/ca/certpath"
	"chancery/ca/certprofile"
	"chancery/feature/request"
	"chancery/internal/certfile"
	"chancery/internal/phrase"
)

// signSubordinate certifies a CA whose key is elsewhere.
var signSubordinate = kind[admin.SubordinateParameters]{
	Name:       admin.SignSubordinate,
	Acts:       oneAct(admin.SubordinateParameters.Act),
	Describe:   describeSubordinate,
	CheckTerms: checkParties(subordinateParties),
	assess:     (*Describer).assessSubordinate,
	handle: func(s Services) request.Handler[admin.SubordinateParameters] {
		return request.Handler[admin.SubordinateParameters]{
			Check: s.Issuers.checkSubordinate, Execute: s.Issuers.signSubordinate, Obstacle: s.Issuers.readyToSignSubordinate,
			Terms: certifying(subordinateParties, s.Issuers.subordinateContent),
		}
	},
}

// describeSubordinate shows who the CA is, and what it will be able to sign.
func describeSubordinate(p admin.SubordinateParameters) request.Description {
	d := request.Reversible(phrase.Of("issue a certificate to the external CA %s", p.Name),
		trustPasses(p.Issuer, p.Name), namesOfCA(p.Permit),
		phrase.Of("Its key is held outside Chancery, so its signatures will not appear in the audit log."))
	d.Heading = phrase.Of("External CA (signatures are not recorded in the audit log)")

	asked, namesErr := certprofile.RequestedNames(p.CSR)
	csr, csrErr := certfile.ParseRequest(p.CSR)
	if err := cmp.Or(namesErr, csrErr); err != nil {
		d.Unreadable = fmt.Errorf("its request cannot be read: %w", err)
		return d
	}

	permitted := joinOr(p.Permit, phrase.Of("ANY NAME that its profile and the CAs above it allow"))
	d.Rows = []request.Row{
		request.Fact("Name", p.Name),
		request.Fact("Subject", phrase.Of("%s", strings.Join(asked, "; "))),
		request.Fact("Public key", certfile.KeyType(csr.PublicKey)),
		request.Fact("Key fingerprint", fmt.Sprintf("SHA-256 %x", sha256.Sum256(csr.RawSubjectPublicKeyInfo))),
		request.Fact("Issuer", p.Issuer),
		request.Fact("Profile", p.Profile),
		request.Fact("Validity", p.Validity),
		request.Fact("Path length constraint", p.PathLen),
		request.Fact("Permitted names", permitted),
		request.Fact("Excluded names", joinOr(p.Deny, phrase.Of("none"))),
	}
	return d
}

// joinOr lists all items, since officers decide on them.
func joinOr(items []string, ifEmpty phrase.Phrase) phrase.Phrase {
	if len(items) == 0 {
		return ifEmpty
	}
	return phrase.Of("%s", strings.Join(items, ", "))
}

// assessSubordinate tells what a renewal allows beyond the last certificate of the CA.
func (d *Describer) assessSubordinate(ctx context.Context, _ request.Viewer, p admin.SubordinateParameters) (request.Assessment, error) {
	issuers, err := d.Issuers(ctx)
	if err != nil {
		return request.Assessment{}, err
	}
	earlier := ca.SubordinatesNamed(issuers, p.Name)
	if len(earlier) == 0 {
		return request.Assessment{}, nil
	}

	last := ca.LastSigned(earlier)
	before := certprofile.Limits{PathLen: last.Cert.MaxPathLen}
	before.Permit, before.Deny = certprofile.WithoutImplied(certpath.Rules(last.Cert))
	wider := certprofile.Limits{PathLen: p.PathLen, Permit: p.Permit, Deny: p.Deny}.Beyond(before)

	var a request.Assessment
	warn := func(how phrase.Phrase) {
		a.Warnings = append(a.Warnings, phrase.Of("wider than the last certificate of %s: %s", p.Name, how))
	}
	if wider.AnyName {
		warn(phrase.Of("no longer limited to %s", strings.Join(before.Permit, ", ")))
	}
	if len(wider.Names) > 0 {
		warn(phrase.Of("more names in %s", strings.Join(wider.Names, ", ")))
	}
	if wider.Levels {
		warn(phrase.Of("path length %s instead of %s", p.PathLen, strconv.Itoa(before.PathLen)))
	}
	return a, nil
}

// checkSubordinate lets the request wait for an offline parent.
func (a Issuers) checkSubordinate(ctx context.Context, p admin.SubordinateParameters) error {
	if err := checkLimitsMatch(p.Permit, p.Deny); err != nil {
		return err
	}
	if err := lacksOnlyGrant(a.Authority.Hierarchy.PrepareSubordinate(ctx, nil, p)); err != nil {
		return err
	}
	return a.Authority.Hierarchy.CheckConstrained(ctx, p)
}

func (a Issuers) readyToSignSubordinate(ctx context.Context, _ admin.Effort, p admin.SubordinateParameters) error {
	return a.readyToSign(ctx, p.Issuer)
}

func (a Issuers) signSubordinate(ctx context.Context, g *admin.Grant, p admin.SubordinateParameters) (any, error) {
	prepared, err := a.Authority.Hierarchy.PrepareSubordinate(ctx, g, p)
	if err != nil {
		return nil, err
	}
	result, err := a.issueCA(ctx, prepared)
	if err != nil {
		return nil, err
	}
	result["certificate"] = a.PublicURL + "/api/v1/certificates/" + prepared.Serial()
	return result, nil
}

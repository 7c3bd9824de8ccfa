package rest

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"time"

	"chancery/api"
	"chancery/ca"
	"chancery/ca/compromise"
	"chancery/ca/revocation"
	"chancery/ops/ra"
	"chancery/web"
	"chancery/web/problem"
)

// defaultListed is how many signatures a preview lists if the request does not say.
const defaultListed = 100

// readSince returns the date of a compromise, or the zero time if none is given.
func readSince(since *time.Time, reason ca.Reason) (time.Time, error) {
	if since == nil {
		return time.Time{}, nil
	}
	if since.IsZero() {
		return time.Time{}, problem.New(problem.BadParameter, "since is the zero time; leave it out if the date is not known").
			At("/since", "")
	}
	return *since, revocation.CheckSince(reason, *since, time.Now())
}

// preview handles [api.PreviewCompromise], which changes nothing.
func (s *CertificateHandlers) preview(_ context.Context, c web.Context, body api.CompromiseRequest) (api.CompromiseImpact, error) {
	if err := checkSelection(body); err != nil {
		return api.CompromiseImpact{}, err
	}
	if body.Limit < 0 || body.Limit > compromise.MaxListed {
		return api.CompromiseImpact{}, problem.New(problem.BadParameter, "limit must be 1 to %d", compromise.MaxListed).At("/limit", "")
	}

	since, err := readSince(body.Since, ca.KeyCompromise)
	if err != nil {
		return api.CompromiseImpact{}, err
	}

	ctx, stop := web.UntilHangUp(c)
	defer stop()

	found, err := s.RA.PreviewCompromise(ctx, web.Principal(c), ra.Compromise{
		Serials: body.Serials, PublicKeys: body.Keys,
		KeyName: body.KeyName, Except: body.Except, Since: since, Limit: cmp.Or(body.Limit, defaultListed),
	})
	if errors.Is(err, compromise.ErrName) {
		return api.CompromiseImpact{}, problem.New(problem.BadParameter, "%s", err.Error()).At("/key_name", "")
	}
	if err != nil {
		return api.CompromiseImpact{}, err
	}

	out := compromiseOf(found.Preview)
	out.Since = since.UTC()
	out.SignedHidden = found.SignaturesHidden
	for _, v := range found.Versions {
		switch {
		case body.KeyName != "":
			out.Versions = append(out.Versions, versionOf(v))
		case v.IsLeftOut():
			out.OtherVersions = append(out.OtherVersions, versionOf(v))
		}
	}
	return out, nil
}

// checkSelection checks that a preview names its keys in one way.
func checkSelection(body api.CompromiseRequest) error {
	n := len(body.Serials) + len(body.Keys)
	byName := body.KeyName != ""
	switch {
	case byName == (n > 0), n > web.MaxSerials:
		return problem.New(problem.BadParameter, "give 1 to %d serials and keys, or key_name", web.MaxSerials).At("/serials", "")
	case !byName && len(body.Except) > 0:
		return problem.New(problem.BadParameter, "except requires key_name").At("/except", "")
	}
	return nil
}

func versionOf(v compromise.Version) api.CompromiseVersion {
	return api.CompromiseVersion{
		KeyName: v.KeyName, Name: v.Name, Key: hex.EncodeToString(v.Key[:]),
		Signatures: v.Signatures, Unsearched: v.Unsearched, Covered: v.Covered, Serials: v.Serials,
	}
}

func compromiseOf(p *compromise.Preview) api.CompromiseImpact {
	out := api.CompromiseImpact{Certificates: []api.Summary{}, MoreCertificates: p.MoreCertificates, KeysElsewhere: p.KeysElsewhere}
	for _, c := range p.Certificates {
		out.Certificates = append(out.Certificates, summaryOf(c))
	}
	if p.Signed == nil {
		return out
	}

	out.Signed = &api.KeySigned{
		Total: p.Signed.Total, Requesters: []api.RequesterCount{}, Newest: []api.KeyUse{}, Unsearched: p.Signed.Unsearched,
	}
	for _, r := range p.Signed.Requesters {
		out.Signed.Requesters = append(out.Signed.Requesters, api.RequesterCount{Requester: r.Name, Signatures: r.Signatures})
	}
	for _, one := range p.Signed.Newest {
		out.Signed.Newest = append(out.Signed.Newest, api.KeyUse{
			Entry:     one.Entry,
			At:        one.At.UTC(),
			Op:        one.Op.String(),
			Requester: one.Requester,
			File:      one.File,
			SHA256:    hex.EncodeToString(one.Digest),
		})
	}
	return out
}

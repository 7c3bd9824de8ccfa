package requests

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"path"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/feature/request"
	"chancery/internal/certfile"
	"chancery/internal/phrase"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
)

// revokeMany revokes more certificates than one person may.
var revokeMany = kind[admin.RevokeManyParameters]{
	Name:     admin.RevokeMany,
	Acts:     revokeManyActs,
	Describe: describeBulkRevocation,
	assess:   (*Describer).assessBulkRevocation,
	handle: func(s Services) request.Handler[admin.RevokeManyParameters] {
		return request.Handler[admin.RevokeManyParameters]{
			Check: s.Certificates.checkRevokeCertificates, Execute: s.Certificates.revokeCertificates,
		}
	},
}

func revokeManyActs(p admin.RevokeManyParameters) ([]string, error) {
	digest, ok := quorum.ParseHash(p.Digest)
	if !ok || p.Number < 1 {
		return nil, errors.New(
			"number and digest must be those of the certificates that the search found; submit the request in the console, " +
				"or with chancery cert revoke --search")
	}
	return []string{quorum.RevokeManyAct(p.Number, digest, p.Cause)}, nil
}

func describeBulkRevocation(p admin.RevokeManyParameters) request.Description {
	d := request.Irreversible(phrase.Of("revoke %s", countCertificates(p.Number)),
		phrase.Of("Clients that check revocation will reject these certificates. Their holders will need new certificates."))
	d.Heading = phrase.Count(p.Number, "%s certificate to revoke", "%s certificates to revoke")
	d.Rows = []request.Row{request.Fact("Search", p.Search).Stated(), request.Fact("Reason", p.Cause)}

	switch p.Cause {
	case ca.Superseded.String():
	case ca.KeyCompromise.String():
		d.Rows = append(d.Rows, request.Fact("Also revoked", phrase.Of("all certificates with the same keys, and all renewal chains")))
	default:
		d.Rows = append(d.Rows, request.Fact("Also revoked", phrase.Of("their renewal chains")))
	}
	return d
}

func countCertificates(n int) phrase.Phrase {
	return phrase.Count(n, "%s certificate", "%s certificates")
}

// assessBulkRevocation shows the first certificates of the stored list, and where to find the full list.
func (d *Describer) assessBulkRevocation(ctx context.Context, _ request.Viewer, p admin.RevokeManyParameters) (request.Assessment, error) {
	const shown = 10
	mismatch := phrase.Of(
		"The certificate list is missing or does not match the request. Nothing will be revoked, even if the request is approved.")

	var a request.Assessment
	list, err := d.certificateList(ctx, p.List)
	if refusal.As(err) != nil {
		return request.Assessment{Warnings: []phrase.Phrase{mismatch}}, nil
	}
	if err != nil {
		return a, err
	}
	if digest := list.Digest(); hex.EncodeToString(digest[:]) != p.Digest {
		a.Warnings = []phrase.Phrase{mismatch}
	}

	for _, place := range list.Certificates[:min(len(list.Certificates), shown)] {
		a.Rows = append(a.Rows, request.Fact("Certificate", d.nameAndSerial(ctx, path.Base(place))))
	}
	if more := len(list.Certificates) - shown; more > 0 {
		a.Rows = append(a.Rows, request.Fact("Not shown", more))
	}

	a.Rows = append(a.Rows, request.Fact("Full list", fmt.Sprintf("/console/reports/%d/report.json", p.List)))
	return a, nil
}

func (d *Describer) certificateList(ctx context.Context, entry uint64) (revocation.ChosenList, error) {
	stored, err := d.Report(ctx, entry)
	if err != nil {
		return revocation.ChosenList{}, err
	}
	return revocation.ReadChosen(stored)
}

// nameAndSerial returns the serial alone for a certificate that cannot be read.
func (d *Describer) nameAndSerial(ctx context.Context, serial string) string {
	const maxName = 100

	c, err := d.Certificate(ctx, serial)
	if err != nil {
		return serial
	}

	name := certfile.CommonName(c.DER)
	if len(c.Names) > 0 {
		name = c.Names[0].Value
	}
	return plaintext.Clip(name, maxName) + " " + serial
}

// checkRevokeCertificates refuses a request that is bound to fail, before any officer is asked.
func (a Certificates) checkRevokeCertificates(_ context.Context, p admin.RevokeManyParameters) error {
	return revocation.MayRevokeFor(p.Cause)
}

func (a Certificates) revokeCertificates(ctx context.Context, g *admin.Grant, p admin.RevokeManyParameters) (any, error) {
	res, err := a.Revoker.RevokeChosen(ctx, g, p)
	if err == nil && len(res.Failed) > 0 {
		err = phrase.Errorf("%d of %d certificates were not revoked, the first is %s: %w",
			len(res.Failed), p.Number, res.Failed[0].Serial, res.Failed[0].Err)
	}
	if err == nil && len(res.Unpublished) > 0 {
		err = errors.New(strings.Join(res.Unpublished, "; "))
	}
	return revokedOf(res), warnOfSameKey(err, res.SameKey)
}

// warnOfSameKey adds what stays valid to the error of an operation, because a failed operation keeps no result. The recorded reason is cut
// at 500 bytes, so the warning is short and comes first.
func warnOfSameKey(err error, others []*ca.Certificate) error {
	if err == nil || len(others) == 0 {
		return err
	}
	return fmt.Errorf("%d others are still valid with a compromised key, including %s; %w", len(others), searchFirst(others, 3), err)
}

// Revoked is the result of [admin.RevokeMany].
type Revoked struct {
	Already int `json:"already"`
	Revoked int `json:"revoked"`
	// SameKey counts the certificates that stay valid with a compromised key, and Search finds the first of them.
	SameKey int    `json:"still_valid_with_same_key,omitzero"`
	Search  string `json:"search,omitzero"`
}

func revokedOf(res revocation.BulkResult) Revoked {
	return Revoked{Already: res.Already, Revoked: res.Revoked, SameKey: len(res.SameKey), Search: searchFirst(res.SameKey, 20)}
}

// searchFirst returns a search for the first n certificates; "" if there are none.
func searchFirst(all []*ca.Certificate, n int) string {
	if len(all) == 0 {
		return ""
	}
	var serials []string
	for _, c := range all[:min(n, len(all))] {
		serials = append(serials, c.Serial)
	}
	return "serial:0x" + strings.Join(serials, ",")
}

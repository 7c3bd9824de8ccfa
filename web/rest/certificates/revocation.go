package certificates

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ca/recall"
	"chancery/ca/revocation"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/internal/serial"
	"chancery/web"
	"chancery/web/problem"
)

// Revocation revokes certificates, one or many, and releases them from hold.
type Revocation struct {
	Inventory   Inventory
	Revoker     Revoker
	Selections  Selections
	Board       Board
	RevokeAlone int // certificates of a search that one person may revoke at once; officers decide on more; 0: any number
	Preview     func(context.Context, recall.Request) (*recall.Preview, error)

	site web.Site
}

// Routes implements [web.Face].
func (s *Revocation) Routes(site web.Site) []web.Route {
	s.site = site
	return []web.Route{
		web.Post("/api/v1/certificates/{serial}/revoke", rbac.RevokeCertificates, s.revoke),
		web.Post("/api/v1/certificates/{serial}/release", rbac.RevokeCertificates, s.release),
		web.Post("/api/v1/revocations", rbac.RevokeCertificates, s.revokeMany),
		web.Post("/api/v1/revocations/preview", rbac.RevokeCertificates, s.preview),
	}
}

// revoke handles POST /api/v1/certificates/{serial}/revoke. A second revocation answers with the first one's date and reason,
// so that a client may repeat a request whose response it lost.
func (s *Revocation) revoke(c web.Context) error {
	if err := s.refuseBySerial(c); err != nil {
		return err
	}

	var body api.RevokeRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	reason, err := readReason(body.Reason)
	if err != nil {
		return err
	}
	if body.SameKey && reason != ca.KeyCompromise {
		return problem.New(problem.BadParameter, "same_key requires the reason keyCompromise").At("/same_key", "")
	}

	since, err := readSince(body.Since, reason)
	if err != nil {
		return err
	}
	wholeKey := body.SameKey || !since.IsZero()

	ctx, cancel := web.Detach(c)
	defer cancel()

	found, shown, err := s.revocable(ctx, c, web.Param(c, "serial", ""), body.Certificate)
	if err == nil {
		err = web.Require(c, rbac.RevokeCertificates, resourceOf(found))
	}
	if err != nil {
		return err
	}
	if err := requireEndEntity(found); err != nil {
		return err
	}

	ask := revocation.Request{
		Issuer:    found.Issuer,
		Serial:    found.Serial,
		Reason:    reason,
		Requester: web.Requester(c),
		Client:    web.ClientAddress(c),
		Since:     since,
	}
	if found.Predecessor {
		ask.Certificate = found.DER
	}
	if wholeKey {
		ask.Others = s.mayRevoke(c)
	}

	outcome := s.Revoker.Revoke(ctx, ask)
	if outcome != nil && !refusal.Is(outcome, refusal.AlreadyRevoked, refusal.Unpublished) {
		return outcome
	}

	others, err := s.sameKey(ctx, c, found, reason, wholeKey)
	if err != nil {
		return withSameKey(err, others)
	}
	if refusal.Is(outcome, refusal.Unpublished) {
		p := *problem.For(outcome)
		p.SameKey, p.Already = others, revocation.WasRevoked(outcome)
		return fmt.Errorf("%w: %w", &p, outcome)
	}

	// A certificate from before a restore gets the same response when the request is repeated, although its serial is known
	// by then.
	if found.Predecessor && (shown || body.Certificate != "" && !found.Adopted) {
		return web.WriteJSON(c, http.StatusAccepted, struct {
			SameKey []api.Summary `json:"same_key,omitempty"`
		}{others})
	}
	if found, err = s.Inventory.Certificate(ctx, found.HexSerial()); err != nil {
		return withSameKey(fmt.Errorf("reading certificate after its revocation: %w", err), others)
	}

	result := api.RevokeResult{CertificateDetail: certificateOf(found), SameKey: others, Already: revocation.WasRevoked(outcome)}
	return web.WriteJSON(c, http.StatusOK, result)
}

// mayRevoke returns the check of whether the caller may revoke a certificate. One that it may not read seems not to exist.
func (s *Revocation) mayRevoke(c web.Context) func(*ca.Certificate) error {
	return func(f *ca.Certificate) error {
		if !web.Principal(c).May(rbac.ReadCertificates, resourceOf(f)) {
			return s.Inventory.Missing(f.Serial)
		}
		if err := web.Require(c, rbac.RevokeCertificates, resourceOf(f)); err != nil {
			return err
		}
		return requireEndEntity(f)
	}
}

// refuseBySerial checks the permission before the body is read, if the path alone identifies the certificate. It does not
// replace the check on the certificate that is finally found.
func (s *Revocation) refuseBySerial(c web.Context) error {
	if web.Principal(c).May(rbac.RevokeCertificates, rbac.Resource{}) {
		return nil
	}
	found, err := findReadable(c.Request().Context(), c, s.Inventory, web.Param(c, "serial", ""))
	if identified := err == nil && found.Unique() == nil && len(found.DER) > 0; !identified {
		return nil
	}
	return web.Require(c, rbac.RevokeCertificates, resourceOf(found))
}

// revocable finds what is to be revoked: by its serial, and if that does not suffice, by the certificate itself. After a
// restore the database does not have all that the CA has issued. shown reports that the certificate was needed.
func (s *Revocation) revocable(
	ctx context.Context, c web.Context, text, certificate string,
) (found *ca.Certificate, shown bool, err error) {
	found, err = findReadable(ctx, c, s.Inventory, text)
	if err == nil {
		err = found.Unique()
	}

	var declined *refusal.Error
	unclear := errors.As(err, &declined) && (declined.Code == refusal.NotFound || declined.Code == refusal.BadSerial)
	if alone := err == nil && len(found.DER) == 0; certificate == "" || !unclear && !alone { // alone: only its serial is known
		return found, false, err
	}

	der, err := web.ReadCertificate(certificate)
	if err != nil {
		return nil, true, err
	}
	if found, err = s.Inventory.CertificateByDER(ctx, der); err != nil {
		return nil, true, err
	}

	n, err := serial.Parse(text)
	if own, _ := serial.Parse("0x" + found.Serial); err != nil ||
		!bytes.Equal(own.Octets, n.Octets) && !bytes.Equal(own.Octets, n.Decimal) {
		return nil, true, problem.New(problem.BadParameter, "the certificate has the serial %s, but the URL has %s",
			found.Serial, problem.Quote(text)).At("/certificate", "")
	}

	return found, true, nil
}

// sameKey lists the certificates that are still valid although they have the key of one that was revoked for key compromise,
// as far as the caller may read them; with all it revokes them first. If that stops, it returns the rest with the error.
func (s *Revocation) sameKey(
	ctx context.Context, c web.Context, of *ca.Certificate, reason ca.Reason, all bool,
) (out []api.Summary, stop error) {
	if reason != ca.KeyCompromise {
		return nil, nil
	}

	others, err := s.Inventory.SameKey(ctx, of)
	if err != nil {
		return nil, err
	}

	var declined *refusal.Error
	var unpublished error
	for _, o := range others {
		if !web.Principal(c).May(rbac.ReadCertificates, resourceOf(o)) {
			continue
		}

		if all && stop == nil && web.Principal(c).May(rbac.RevokeCertificates, resourceOf(o)) && requireEndEntity(o) == nil {
			err := s.Revoker.Revoke(ctx, revocation.Request{
				Issuer:      o.Issuer,
				Serial:      o.Serial,
				Reason:      reason,
				Requester:   web.Requester(c),
				Client:      web.ClientAddress(c),
				Certificate: o.DER,
			})
			if err == nil || errors.As(err, &declined) && declined.Code == refusal.AlreadyRevoked {
				continue
			}
			if refusal.Is(err, refusal.Unpublished) {
				unpublished = err
				continue
			}
			if !errors.As(err, &declined) {
				stop = err
			}
		}

		out = append(out, summaryOf(o))
	}

	return out, cmp.Or(stop, unpublished)
}

// release handles POST /api/v1/certificates/{serial}/release.
func (s *Revocation) release(c web.Context) error {
	if err := s.refuseBySerial(c); err != nil {
		return err
	}

	var body struct{}
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	found, err := findReadable(ctx, c, s.Inventory, web.Param(c, "serial", ""))
	if err == nil {
		err = web.Require(c, rbac.RevokeCertificates, resourceOf(found))
	}
	if err == nil {
		err = found.Unique()
	}
	if err != nil {
		return err
	}

	if err := s.Revoker.Release(ctx, revocation.ReleaseRequest{
		Issuer:    found.Issuer,
		Serial:    found.Serial,
		Requester: web.Requester(c),
		Client:    web.ClientAddress(c),
	}); err != nil {
		return err
	}

	if found, err = s.Inventory.Certificate(ctx, found.HexSerial()); err != nil {
		return fmt.Errorf("reading certificate after its release: %w", err)
	}

	return web.WriteJSON(c, http.StatusOK, certificateOf(found))
}

// revokeMany handles POST /api/v1/revocations. It is safe to repeat.
func (s *Revocation) revokeMany(c web.Context) error {
	var body api.BulkRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	if body.Key != "" { // it blocks the key for everything
		if err := web.Require(c, rbac.RevokeCertificates, rbac.Resource{}); err != nil {
			return err
		}
	}

	reason, err := readReason(body.Reason)
	if err != nil {
		return err
	}

	body.Query = strings.TrimSpace(body.Query)
	given := 0
	for _, there := range []bool{len(body.Serials) > 0, body.Key != "", body.Query != ""} {
		if there {
			given++
		}
	}

	if given != 1 || len(body.Serials) > web.MaxSerials {
		return problem.New(problem.BadParameter, "give one of serials, 1 to %d, key and query", web.MaxSerials).At("/serials", "")
	}
	if body.SameKey && reason != ca.KeyCompromise {
		return problem.New(problem.BadParameter, "same_key requires the reason keyCompromise").At("/same_key", "")
	}

	since, err := readSince(body.Since, reason)
	if err != nil {
		return err
	}
	if !since.IsZero() && body.Query != "" {
		return problem.New(problem.BadParameter, "since is for keys that you name: give serials or key, not query").At("/since", "")
	}

	ctx, cancel := web.DetachSlow(c) // a key may have many certificates
	defer cancel()

	ask := revocation.BulkRequest{
		Reason:    reason,
		Requester: web.Requester(c),
		Client:    web.ClientAddress(c),
		SameKey:   body.SameKey,
		Since:     since,
		May:       s.mayRevoke(c),
	}

	var res revocation.BulkResult
	if body.Query != "" {
		counting, stop := web.UntilHangUp(c)
		defer stop()

		var found revocation.Chosen
		q := ca.Query{At: time.Now(), Within: ca.Revocable(web.Principal(c))}
		p := admin.RevokeManyParameters{Search: body.Query, Cause: reason.String()}
		found, err = revocation.Choose(counting, s.Inventory.Certificates, body.Query, q, maxChosen, ask.May)
		needsOfficers := s.RevokeAlone > 0 && found.Number > s.RevokeAlone
		if err == nil && !found.More && needsOfficers && body.SameKey {
			if web.Principal(c).MustSign() {
				return problem.New(problem.NeedsOfficers,
					"revoking %d certificates needs the officers' approval, and an officer's own request cannot include same_key; "+
						"send it with a token, or revoke by key (--of-key)", found.Number).At("/same_key", "")
			}
			p.Reason = "includes all other certificates with the same keys"
			found, err = revocation.Choose(counting, s.findWithSameKey(ask.May), body.Query, q, maxChosen, ask.May)
		}

		switch {
		case err != nil:
			return err
		case found.More:
			return problem.New(problem.BadParameter, "the search finds more than %d certificates; narrow it, e.g. by expires: or profile:",
				maxChosen).At("/query", "")
		case needsOfficers:
			return s.askToRevoke(ctx, c, p, found)
		}

		ask.May = restrictToCounted(ask, &found)
		res, err = s.Revoker.RevokeFound(ctx, ask, found.Query)
	} else if body.Key == "" {
		res, err = s.Revoker.RevokeMany(ctx, ask, func(yield func(string, error) bool) {
			for _, serial := range body.Serials {
				if !yield(serial, nil) {
					return
				}
			}
		})
	} else {
		var key [32]byte
		if key, err = certsearch.KeyOf(body.Key); err == nil {
			res, err = s.Revoker.RevokeKey(ctx, ask, key)
		}
	}

	out := api.BulkResult{
		Revoked: res.Revoked, OtherKinds: res.OtherKinds, Already: res.Already, Failed: []api.BulkFailure{}, Unpublished: res.Unpublished,
	}
	for _, f := range res.Failed {
		p := problem.For(f.Err)
		out.Failed = append(out.Failed,
			api.BulkFailure{Serial: refusal.Clip(f.Serial), Type: problem.URL(s.site.Base, p.Slug), Detail: p.Detail})
	}

	for _, f := range res.SameKey {
		if web.Principal(c).May(rbac.ReadCertificates, resourceOf(f)) {
			out.SameKey = append(out.SameKey, summaryOf(f))
		}
	}
	if err != nil {
		return withSameKey(err, out.SameKey)
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// restrictToCounted narrows a request's check to the certificates that were counted, and with SameKey the others of their keys, which
// are checked after them.
func restrictToCounted(ask revocation.BulkRequest, found *revocation.Chosen) func(*ca.Certificate) error {
	var keys sync.Map
	return func(f *ca.Certificate) error {
		if err := ask.May(f); err != nil {
			return err
		}

		allowed := found.Has(f)
		if ask.SameKey {
			x, err := certfile.Parse(f.DER)
			if err != nil {
				return err
			}

			key := sha256.Sum256(x.RawSubjectPublicKeyInfo)
			if allowed {
				keys.Store(key, true)
			} else {
				_, allowed = keys.Load(key)
			}
		}

		if allowed {
			return nil
		}

		return problem.New(problem.Conflict,
			"%s was issued after the certificates were counted; send the request again to revoke it, too", f.Serial).At("", "serial")
	}
}

// askToRevoke has the officers decide on the certificates that a search finds.
func (s *Revocation) askToRevoke(ctx context.Context, c web.Context, p admin.RevokeManyParameters, found revocation.Chosen) error {
	if web.Principal(c).MustSign() {
		return problem.New(problem.NeedsOfficers,
			"revoking %d certificates needs the officers' approval; an officer must sign their own request, "+
				"so submit it at %s/console/certificates/revoke?q=%s", found.Number, s.site.Base, url.QueryEscape(p.Search)).
			At("/query", "")
	}

	if err := web.RequireRequester(c); err != nil {
		return err
	}
	if err := s.Board.Room(ctx, web.Principal(c).Proposer()); err != nil { // the list is recorded permanently
		return err
	}
	if err := s.Selections.KeepChosen(ctx, &found, &p, web.Requester(c), web.ClientAddress(c)); err != nil {
		return err
	}

	j, err := json.Marshal(p)
	if err != nil {
		return fmt.Errorf("encoding the request for the officers: %w", err)
	}

	a, err := s.Board.Propose(ctx, admin.Ask{Action: admin.RevokeMany, Parameters: j, Requester: web.Principal(c).Proposer()})
	if err != nil {
		return err
	}
	c.Response().Header().Set("Location", s.site.Base+"/api/v1/certificate-requests/"+url.PathEscape(a.ID))
	return web.WriteJSON(c, http.StatusAccepted, requestOf(a))
}

// reasons are the reasons that may be asked for by name. CA certificates, which have one more, are revoked by the officers.
var reasons = []ca.Reason{
	ca.Unspecified, ca.KeyCompromise, ca.AffiliationChanged, ca.Superseded, ca.CessationOfOperation, ca.CertificateHold,
	ca.PrivilegeWithdrawn,
}

func readReason(name string) (ca.Reason, error) {
	var all []string
	for _, r := range reasons {
		if r.String() == name {
			return r, nil
		}
		all = append(all, r.String())
	}
	return 0, problem.New(problem.BadReason, "reason must be one of %s", strings.Join(all, ", ")).At("/reason", "")
}

// maxChosen is how many certificates officers may be asked about at once.
const maxChosen = 200_000

// requireEndEntity refuses to let the admin token take a CA down: that needs officers (P7).
func requireEndEntity(c *ca.Certificate) error {
	if len(c.DER) == 0 {
		return problem.New(problem.NotFound,
			"certificate %s was issued by another CA and only the serial is known; revoke it by sending the certificate itself", c.Serial).
			At("", "serial")
	}

	of, err := c.OfCA()
	if err != nil {
		return err
	}
	if of {
		return problem.New(problem.NeedsOfficers, "%s is the certificate of a CA; officers must approve its revocation", c.Serial).
			At("", "serial")
	}

	return nil
}

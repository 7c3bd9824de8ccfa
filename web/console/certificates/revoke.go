package certificates

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/internal/certfile"
	"chancery/internal/crlentry"
	"chancery/internal/period"
	"chancery/internal/refusal"
	"chancery/ops/ra"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// change is an operation on a certificate. It appears in paths and in the keys of texts.
type change string

const (
	revoke  change = "revoke"
	hold    change = "hold"
	release change = "release" // of a hold
	date    change = "date"    // the compromise of a certificate that is revoked
)

var errNeedsOfficers = kit.Failure{Status: http.StatusForbidden, Text: "error.needsOfficers"}

// changeForm is what was typed into the form of a change, if it is shown again.
type changeForm struct {
	Since    kit.Untrusted
	Only     bool
	NoReason bool
	BadSince bool
}

// isDatable reports whether a certificate is for signatures that outlast it.
func isDatable(c *ca.Certificate) bool {
	cert, err := certfile.Parse(c.DER)
	return err == nil && !cert.IsCA && crlentry.IsLasting(cert)
}

func (x change) String() string { return string(x) }

func isHeld(c *ca.Certificate) bool {
	return c.Revoked != nil && c.Revoked.Reason == ca.CertificateHold
}

// appliesTo reports whether the change is possible. A certificate on hold can still be revoked permanently. One from another
// CA, of which only the serial is known, can only be released.
func (x change) appliesTo(c *ca.Certificate) bool {
	if len(c.DER) == 0 && x != release {
		return false
	}
	switch x {
	case revoke:
		return c.Revoked == nil || isHeld(c)
	case hold:
		return c.Revoked == nil
	case date:
		return revoke.isApplied(c) && isDatable(c)
	}
	return x == release && isHeld(c)
}

// isApplied reports whether a certificate is as it is after the change.
func (x change) isApplied(c *ca.Certificate) bool {
	switch x {
	case revoke:
		return c.Revoked != nil && !isHeld(c)
	case hold:
		return isHeld(c)
	case date:
		return c.Revoked != nil && !c.Revoked.Since.IsZero()
	}
	return x == release && c.Revoked == nil
}

// allowedReasons are the reasons to revoke for, in the order of the form.
var allowedReasons = []ca.Reason{
	ca.KeyCompromise, ca.Superseded, ca.CessationOfOperation, ca.AffiliationChanged, ca.PrivilegeWithdrawn, ca.Unspecified,
}

// changePage is GET /console/certificates/{serial}/revoke, hold and release: it changes nothing,
// but shows what would be changed.
func (h *Handlers) changePage(x change) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		found, err := h.loadForChange(r.Context(), r, x, r.URL.Query().Get("q"))
		if err != nil {
			return err
		}
		return h.showChange(w, r, http.StatusOK, x, found, changeForm{})
	}
}

// loadForChange finds the certificate that the path names, or the pasted one if the database has lost it.
func (h *Handlers) loadForChange(ctx context.Context, r *kit.Request, x change, text string) (*ca.Certificate, error) {
	found, err := h.loadWithDER(ctx, r, rbac.RevokeCertificates)
	if err == nil || x != revoke || text == "" {
		return found, err
	}
	if found, err = h.loadByPEM(ctx, r, text); err == nil && found.Serial != r.PathValue("serial") {
		return nil, kit.Failure{Status: http.StatusConflict, Text: "error.notShown"}
	}
	return found, err
}

// WithChain is how many certificates a hold covers, or a revocation for most reasons.
func (d certificateData) WithChain() int { return len(d.RenewalChain) + 1 }

// WithSameKey is how many certificates a revocation for key compromise covers.
func (d certificateData) WithSameKey() int { return d.WithChain() + len(d.SameKey) }

// addCoverage lists what a revocation or a hold of the certificate would cover.
func (h *Handlers) addCoverage(r *kit.Request, v *kit.View, d *certificateData, found *ca.Certificate) error {
	cover := func(reason ca.Reason) (ra.Coverage, error) {
		return h.RA.Cover(r.Context(), r.Session.Principal, []*ca.Certificate{found}, ra.Revocation{Reason: reason})
	}

	if d.Change == hold {
		chain, err := cover(ca.CertificateHold)
		d.RenewalChain = Rows(v, chain.Certificates)
		return err
	}

	chain, err := cover(ca.Unspecified)
	if err != nil {
		return err
	}
	all, err := cover(ca.KeyCompromise)
	if err != nil {
		return err
	}

	inChain := map[uint64]bool{}
	for _, c := range chain.Certificates {
		inChain[c.Done] = true
	}
	d.RenewalChain = Rows(v, chain.Certificates)
	d.SameKey = Rows(v, slices.DeleteFunc(all.Certificates, func(c *ca.Certificate) bool { return inChain[c.Done] }))
	return nil
}

// revokedWithKey lists the revoked certificates of a key that would still be valid, if there are several.
func (h *Handlers) revokedWithKey(ctx context.Context, v *kit.View, spki string) ([]Row, error) {
	q, err := readableQuery(v, "key:"+spki+" state:revoked")
	if err != nil {
		return nil, err
	}
	page, err := ca.FillPage(ctx, h.Inventory.Certificates, q)
	if err != nil {
		return nil, err
	}

	found := slices.DeleteFunc(page.Certificates, func(c *ca.Certificate) bool { return c.NotAfter.Before(v.Now) })
	if len(found) < 2 {
		return nil, nil
	}

	return Rows(v, found), nil
}

func (h *Handlers) showChange(w http.ResponseWriter, r *kit.Request, status int, x change, found *ca.Certificate, form changeForm) error {
	if x == revoke && x.isApplied(found) {
		return redirectToRevoked(w, found, 0)
	}
	if !x.appliesTo(found) {
		return kit.Redirect(w, urls.Certificates.Show(found.Serial))
	}

	v := r.View("certificates", string(x)+".title", nil)
	d, err := newCertificateData(v, found)
	if err != nil {
		return err
	}
	d.Change, d.changeForm = x, form

	if x == revoke {
		for _, why := range allowedReasons {
			d.Reasons = append(d.Reasons, kit.Choice{Value: why.String(), Text: reasonText(v, why)})
		}

		if found.Predecessor {
			d.Shown = string(certfile.PEM(found.DER))
		}
	}

	if x != release {
		if err := h.addCoverage(r, v, &d, found); err != nil {
			return err
		}
	}
	if d.Datable && (x == revoke || x == date) {
		d.Versions = h.otherVersions(r, v, found)
	}

	v.Data = d
	return Bundle.Show(w, status, "revoke", v)
}

// versionRow is another version of a certificate's key, whose signatures a revocation of the certificate leaves valid.
type versionRow struct {
	KeyName kit.Untrusted
	Name    kit.Untrusted
	SPKI    string
	Last    kit.Timestamp // the time of the last of its signatures; empty if the search ended before it found a signature
}

// otherVersions lists the other versions of a certificate's key that have signed, for a user who may read the audit log. A failure is only
// logged, since it must not keep a stolen key valid.
func (h *Handlers) otherVersions(r *kit.Request, v *kit.View, of *ca.Certificate) (rows []versionRow) {
	cert, err := certfile.Parse(of.DER)
	if err != nil {
		return nil
	}

	others, err := h.RA.OtherVersions(r.Context(), r.Session.Principal, ca.KeyOf(cert))
	if err != nil {
		r.Site.Log.Warn("the other versions of a key cannot be listed", "id", r.ID, "serial", of.Serial, "err", err)
	}

	for _, o := range others {
		rows = append(rows, versionRow{
			KeyName: kit.Untrusted(o.KeyName), Name: kit.Untrusted(o.Name), SPKI: hex.EncodeToString(o.Key[:]), Last: v.Timestamp(o.Last),
		})
	}
	return rows
}

// applyChange is POST of the same paths. The form says which certificate the user saw, by serial and by digest; both must be the
// certificate that the path names, so that a page cannot show one certificate and revoke another. Once begun, it continues when the browser
// disconnects.
func (h *Handlers) applyChange(x change) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		ctx, cancel := r.Detach()
		defer cancel()

		found, err := h.loadForChange(ctx, r, x, r.Fields.Get("certificate"))
		if err != nil {
			return err
		}
		if sum := sha256.Sum256(found.DER); r.Fields.Get("serial") != found.Serial || r.Fields.Get("digest") != hex.EncodeToString(sum[:]) {
			return kit.Failure{Status: http.StatusConflict, Text: "error.notShown"}
		}

		if len(found.DER) == 0 {
			if !x.appliesTo(found) {
				return kit.Redirect(w, urls.Certificates.Show(found.Serial))
			}
		} else if cert, err := certfile.Parse(found.DER); err != nil {
			return fmt.Errorf("reading stored certificate %s: %w", found.Serial, err)
		} else if cert.IsCA { // the page has no form for any CA, not even for a short-lived one
			return errNeedsOfficers
		}

		why, form := readChange(r, x, found)
		if form.NoReason || form.BadSince {
			return h.showChange(w, r, http.StatusUnprocessableEntity, x, found, form)
		}

		var revoked ra.Revoked
		comment := r.Fields.Get("comment")
		if x == release {
			_, err = h.RA.Release(ctx, r.Caller(), found, comment)
		} else {
			revoked, err = h.RA.Revoke(ctx, r.Caller(), found,
				ra.Revocation{Reason: why.Reason, Comment: comment, Since: why.Since, Only: form.Only})
		}

		if err == nil && revoked.Already {
			return redirectToRevoked(w, found, len(revoked.Also))
		}
		if refusal.Is(err, refusal.NotHeld) { // somebody was faster
			return kit.Redirect(w, urls.Certificates.Show(found.Serial))
		}
		if refusal.Is(err, refusal.WrongState) { // the page of other refusals says that nothing was changed
			return kit.Failure{
				Status: http.StatusConflict, Text: "error.partlyRevoked", Detail: kit.Untrusted(r.Lang.Error(refusal.As(err))),
			}
		}
		if err != nil {
			return err
		}

		r.Site.Log.Info("certificate changed at the console",
			"id", r.ID, "serial", found.Serial, "change", x, "reason", why.Reason, "remote", r.Addr())
		return kit.Redirect(w, urls.Certificates.Show(found.Serial).With("done", string(x), "also", countOrNone(revoked.Also)))
	}
}

func countOrNone(certs []*ca.Certificate) string {
	if len(certs) == 0 {
		return ""
	}
	return strconv.Itoa(len(certs))
}

// redirectToRevoked leads to the page of a certificate, which says that it was revoked before. others counts the certificates that this
// covers, and that were revoked now.
func redirectToRevoked(w http.ResponseWriter, c *ca.Certificate, others int) error {
	return kit.Redirect(w, urls.Certificates.Show(c.Serial).With("already", strconv.Itoa(others)))
}

// readChange reads the reason and the date of a compromise from the form. The time is in the user's zone.
func readChange(r *kit.Request, x change, found *ca.Certificate) (why ca.Revocation, form changeForm) {
	form = changeForm{Since: kit.Untrusted(r.Fields.Get("since")), Only: r.Fields.Get("only") == "yes"}
	switch x {
	case date:
		why.Reason = ca.KeyCompromise
	case revoke:
		i := slices.IndexFunc(allowedReasons, func(a ca.Reason) bool { return a.String() == r.Fields.Get("reason") })
		if i < 0 {
			form.NoReason = true
			return why, form
		}
		why.Reason = allowedReasons[i]
	default:
		return ca.Revocation{Reason: ca.CertificateHold}, form
	}

	v := r.View("certificates", string(x)+".title", nil)
	since, err := period.Start(string(form.Since), v.Zone)
	if err == nil {
		err = revocation.CheckSince(why.Reason, since, v.Now)
	}
	why.Since = since

	movesNothing := x == date && (since.IsZero() || !why.Replaces(found.Revoked))
	form.BadSince = err != nil || movesNothing
	return why, form
}

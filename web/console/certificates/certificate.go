package certificates

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/refusal"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// certificateData is what the page of one certificate shows.
type certificateData struct {
	Row
	careData
	changeForm
	Names       []name
	Subject     kit.Untrusted
	NotBefore   kit.Timestamp
	Lived       int // percent of the validity that is over
	Key         string
	Signature   string
	SHA256      string
	SPKI        string
	CA          bool // only officers may revoke it
	Foreign     bool // issued before its issuer came here: the audit log has no entry of it
	Revoked     bool // or held
	Held        bool
	Done        uint64
	Origin      kit.Untrusted
	ProofURL    kit.Untrusted
	Chain       int
	Text        string      // PEM
	Parts       []Extension // extensions
	Above       []chainRow
	Grounds     []evidenceRow // evidence for its issuance
	Lints       []kit.Untrusted
	Known       bool // the evidence was recorded
	SignedBy    kit.Untrusted
	History     []Row  // with the same names and profile, if there are others
	Digest      string // SHA-256 of the DER, as the revocation form carries it
	RenewedBy   string // serial of the certificate after it
	Just        change // applied by the previous page
	Already     string // says that the previous page came too late
	May         []change
	Change      change // the change that the page asks for
	Reasons     []kit.Choice
	Datable     bool // the certificate is for signatures, so the date of a compromise matters
	Compromised kit.Timestamp
	Shown       string       // PEM of a certificate that is not in the database, from the search
	Together    []Row        // revoked for its key's compromise, if it is not the only such certificate
	Versions    []versionRow // other versions of its key that have signed

	RenewalChain []Row // the other valid certificates of its renewal chain
	SameKey      []Row // what only a key compromise covers
	Also         int   // how many the change on the previous page has covered
}

type name struct {
	Kind  kit.Untrusted
	Value kit.Untrusted
}

// load finds the certificate that the path names, if the user has a permission on it.
func (h *Handlers) load(ctx context.Context, r *kit.Request, may rbac.Permission) (*ca.Certificate, error) {
	serial := r.PathValue("serial")
	if !urls.IsSerial(serial) {
		return nil, kit.Failure{Status: http.StatusNotFound, Text: "error.noCertificate"}
	}
	found, err := h.Inventory.Certificate(ctx, (&ca.Certificate{Serial: serial}).HexSerial())
	if err == nil && !r.Session.Principal.May(may, found.Resource()) {
		return nil, r.Forbidden(may)
	}
	return found, err
}

// loadWithDER is load for callers that need the certificate's bytes.
func (h *Handlers) loadWithDER(ctx context.Context, r *kit.Request, may rbac.Permission) (*ca.Certificate, error) {
	found, err := h.load(ctx, r, may)
	if err == nil && len(found.DER) == 0 {
		err = kit.Failure{Status: http.StatusNotFound, Text: "error.noCertificate"}
	}
	return found, err
}

// loadByPEM finds a certificate by its PEM, if the user may revoke it. A certificate that the CA signed can be revoked even if
// the database has lost it.
func (h *Handlers) loadByPEM(ctx context.Context, r *kit.Request, text string) (*ca.Certificate, error) {
	none := kit.Failure{Status: http.StatusNotFound, Text: "error.noCertificate"}
	if !strings.Contains(text, "-----BEGIN ") {
		return nil, none
	}

	found, err := h.RA.FindByFile(ctx, r.Session.Principal, text)
	if refusal.Is(err, refusal.Invalid) {
		return nil, none
	}
	return found, err
}

func newCertificateData(v *kit.View, c *ca.Certificate) (certificateData, error) {
	x := &x509.Certificate{} // for some certificates of other CAs only the serial is known
	if len(c.DER) > 0 {
		var err error
		if x, err = certfile.Parse(c.DER); err != nil {
			return certificateData{}, fmt.Errorf("reading stored certificate %s: %w", c.Serial, err)
		}
	}

	sum, spki := sha256.Sum256(c.DER), sha256.Sum256(x.RawSubjectPublicKeyInfo)
	d := certificateData{
		Row:       newRow(v, c),
		Subject:   kit.Untrusted(dn.Text(x.RawSubject)),
		NotBefore: v.Timestamp(c.NotBefore),
		Key:       certfile.KeyType(x.PublicKey),
		Signature: x.SignatureAlgorithm.String(),
		SHA256:    kit.Fingerprint(sum[:]),
		SPKI:      hex.EncodeToString(spki[:]),
		CA:        x.IsCA,
		Foreign:   c.Predecessor,
		Done:      c.Done,
		Origin:    kit.Untrusted(c.Receipt.Origin),
		ProofURL:  kit.Untrusted(c.Receipt.ProofURL),
		Chain:     len(c.Chain),
		Digest:    hex.EncodeToString(sum[:]),
		Parts:     Extensions(x),
		Above:     chainRows(v, c),
	}

	if len(c.DER) > 0 {
		d.Text = string(certfile.PEM(c.DER))
	}
	if whole := c.NotAfter.Sub(c.NotBefore); whole > 0 {
		d.Lived = int(min(100, max(0, 100*v.Now.Sub(c.NotBefore).Seconds()/whole.Seconds())))
	}

	for _, n := range c.Names {
		d.Names = append(d.Names, name{kit.Untrusted(strings.ToUpper(string(n.Kind))), kit.Untrusted(n.Value)})
	}

	for _, x := range []change{release, revoke, hold, date} {
		if len(c.DER) > 0 && x.appliesTo(c) && v.MayOn(rbac.RevokeCertificates, c.Resource()) {
			d.May = append(d.May, x)
		}
	}

	d.Revoked, d.Held = c.Revoked != nil, isHeld(c)
	d.Datable = isDatable(c)
	if d.Revoked && !c.Revoked.Since.IsZero() {
		d.Compromised = v.Timestamp(c.Revoked.Since)
	}

	return d, nil
}

func reasonText(v *kit.View, r ca.Reason) string {
	if key := "reason." + r.String(); v.Lang.Has(key) {
		return v.Lang.Text(key)
	}
	return r.String()
}

// certificate is GET /console/certificates/{serial}.
func (h *Handlers) certificate(w http.ResponseWriter, r *kit.Request) error {
	found, err := h.load(r.Context(), r, rbac.ReadCertificates)
	if err != nil {
		return err
	}

	v := r.View("certificates", "certificate.title", nil)
	d, err := newCertificateData(v, found)
	if err != nil {
		return err
	}
	if d.Grounds, d.Lints, d.Known, err = h.evidenceRows(r.Context(), v, found); err != nil {
		return err
	}

	d.SignedBy = h.signedBy(r.Context(), v, found.Done)
	history, err := h.renewals(r.Context(), v, found)
	if err != nil {
		return err
	}

	if at := slices.IndexFunc(history, func(row Row) bool { return row.Serial == found.Serial }); at+1 < len(history) {
		d.RenewedBy = history[at+1].Serial
	}
	if len(history) > 1 {
		d.History = history
	}

	if err := h.addCare(r.Context(), v, &d, found); err != nil {
		return err
	}

	v.SetEquivalent("cert show "+found.Serial, api.ShowCertificate.For(found.Serial).Path)
	if x := change(r.URL.Query().Get("done")); x.isApplied(found) {
		d.Just = x
		d.Also, _ = strconv.Atoi(r.URL.Query().Get("also")) // absent if there were none
	}

	if others := r.URL.Query().Get("already"); others != "" && revoke.isApplied(found) {
		text := "revoke.alreadyButOthers"
		if others == "0" {
			text = "revoke.already"
		}
		d.Already = v.Lang.Text(text, reasonText(v, found.Revoked.Reason))
	}

	if d.Just == revoke && found.Revoked.Reason == ca.KeyCompromise {
		if d.Together, err = h.revokedWithKey(r.Context(), v, d.SPKI); err != nil {
			return err
		}
	}

	v.Data = d
	return Bundle.Show(w, http.StatusOK, "certificate", v)
}

// Changes returns the buttons that change the state of the certificate.
func (d certificateData) Changes(v *kit.View) (links []kit.ActionLink) {
	for _, change := range d.May {
		name := change.String()
		links = append(links, kit.ActionLink{
			ID: name, Text: v.Lang.Text(name + ".button"), To: urls.Certificates.Change(name, d.Serial), Danger: name != "release",
		})
	}
	return links
}

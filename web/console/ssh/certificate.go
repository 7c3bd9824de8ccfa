package ssh

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/enrol/devices"
	"chancery/sshca"
	"chancery/sshca/sshapi"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

type certificateData struct {
	row
	Principals, Proofs, Options []kit.Untrusted
	KeyID, Issuer               kit.Untrusted
	KeyType, Key, CAKey         string // the last two are fingerprints
	Entry                       uint64
	Line                        kit.Snippet
	Revoked                     *revocation
}

type revocation struct {
	What       string
	At         kit.Timestamp
	By, Reason kit.Untrusted
}

// load returns the certificate that the path names, if the user has a permission on it.
func (h *Handlers) load(ctx context.Context, r *kit.Request, needs rbac.Permission) (sshca.Certificate, error) {
	serial, err := sshca.ParseSerial(r.PathValue("serial"))
	if err != nil {
		return sshca.Certificate{}, kit.ErrNotFound
	}
	return h.SSH.Get(ctx, r.Session.Principal, needs, serial)
}

// certificate is GET /console/ssh/certificates/{serial}.
func (h *Handlers) certificate(w http.ResponseWriter, r *kit.Request) error {
	c, err := h.load(r.Context(), r, rbac.ReadCertificates)
	if err != nil {
		return err
	}
	evidence, err := audit.ParseEvidence([]byte(c.Evidence))
	if err != nil {
		return fmt.Errorf("reading the evidence of SSH certificate %d: %w", c.Serial, err)
	}

	v := r.View("ssh", "ssh.certificate", nil)
	d := certificateData{
		row: newRow(v, c), Principals: kit.EachUntrusted(c.ValidPrincipals...),
		Proofs: kit.EachUntrusted(evidence.All("proof")...),
		KeyID:  kit.Untrusted(c.KeyId), Issuer: kit.Untrusted(c.Issuer), Entry: c.Entry, Line: kit.Snippet(sshapi.Line(c.Certificate)),
		KeyType: c.Key.Type(), Key: ssh.FingerprintSHA256(c.Key), CAKey: ssh.FingerprintSHA256(c.SignatureKey),
	}
	for _, name := range slices.Sorted(maps.Keys(c.CriticalOptions)) {
		d.Options = append(d.Options, kit.Untrusted(name+" "+c.CriticalOptions[name]))
	}

	d.Options = append(d.Options, kit.EachUntrusted(sshca.OptionTexts(c.Extensions)...)...)
	if gone := c.Revoked; gone != nil {
		d.Revoked = &revocation{
			What: v.Lang.Text("ssh.revoked." + revokedPart(c)), At: v.Timestamp(gone.At),
			By: v.Requester(gone.By), Reason: kit.Untrusted(gone.Reason),
		}
	}

	setEquivalent(v, urls.SSHFilter{Text: d.Serial, Expired: true})
	return bundle.Show(w, http.StatusOK, "sshcertificate", v.With(d))
}

// revokedPart says what the revocation that covers a certificate names; "" if there is none.
func revokedPart(c sshca.Certificate) string {
	switch {
	case c.Revoked == nil:
		return ""
	case c.Revoked.KeyID != "":
		return "host"
	case c.Revoked.Key == "":
		return "serial"
	case c.Revoked.Key == ssh.FingerprintSHA256(c.Key):
		return "key"
	}

	return "ca"
}

func actsOn(v *kit.View, c sshca.Certificate) (acts []kit.ActionLink) {
	// An expired certificate of an invited host can have renewals, which its revocation also revokes.
	if c.Revoked == nil && (c.State(v.Now) != sshca.Expired || isOfInvitedHost(c)) && v.MayOn(rbac.RevokeCertificates, c.Resource()) {
		text := v.Lang.Text("revoke.button")
		acts = append(acts, kit.ActionLink{ID: "revoke", Text: text, To: urls.SSH.Revoke(serialOf(c)), Danger: true})
	}
	if revokedPart(c) != "key" && v.MayOn(rbac.RevokeCertificates, rbac.Resource{}) {
		text := v.Lang.Text("ssh.revokeKey.button")
		acts = append(acts, kit.ActionLink{ID: "revoke-key", Text: text, To: urls.SSH.RevokeKey(serialOf(c)), Danger: true})
	}
	return acts
}

func isOfInvitedHost(c sshca.Certificate) bool {
	return sshca.TypeOf(c.Certificate) == sshca.Host && strings.HasPrefix(c.KeyId, devices.SSHPrefix)
}

var reasonInputs = []kit.Input{{Name: "reason", Label: "revoke.reason", Required: true, MaxLength: 400}}

func (h *Handlers) revokeForm() kit.Form {
	return kit.Form{
		Path: "/console/ssh/certificates/{serial}/revoke", Permission: rbac.RevokeCertificates, StepUp: true, EvenIfOff: true,
		Page: "ssh", Title: "ssh.revoke", Explanation: "ssh.revoke.means", Danger: true,
		Inputs: reasonInputs, Prepare: h.prepareRevoke, Submit: h.revoking(h.revokeSerial),
	}
}

func (h *Handlers) prepareRevoke(r *kit.Request, v *kit.View, page *kit.FormPage) error {
	c, err := h.load(r.Context(), r, rbac.RevokeCertificates)
	if err != nil {
		return err
	}

	identify(page, c)
	if c.Revoked != nil {
		page.Redirect = page.Parent
	}
	if isOfInvitedHost(c) {
		page.Warning = "ssh.revoke.renewals"
	}

	v.SetEquivalent("ssh revoke "+serialOf(c), "")
	return nil
}

func (h *Handlers) revokeKeyForm() kit.Form {
	return kit.Form{
		Path: "/console/ssh/certificates/{serial}/revoke-key", Permission: rbac.RevokeCertificates, Unscoped: true,
		StepUp: true, EvenIfOff: true,
		Page: "ssh", Title: "ssh.revokeKey", Explanation: "ssh.revokeKey.means", Danger: true,
		Inputs: reasonInputs, Prepare: h.prepareRevokeKey, Submit: h.revoking(h.revokeKey),
	}
}

func (h *Handlers) prepareRevokeKey(r *kit.Request, v *kit.View, page *kit.FormPage) error {
	c, err := h.load(r.Context(), r, rbac.RevokeCertificates)
	if err != nil {
		return err
	}

	identify(page, c)
	if revokedPart(c) == "key" {
		page.Redirect = page.Parent
	}

	key := ssh.FingerprintSHA256(c.Key)
	page.Alternatives = []kit.ActionLink{{Text: r.Lang.Text("ssh.ofKey"), To: urls.SSH.Search(key)}}
	v.SetEquivalent("ssh revoke --key "+kit.ShellQuote(key), "")
	return nil
}

// identify says on a form which certificate it is about.
func identify(page *kit.FormPage, c sshca.Certificate) {
	page.Parent = urls.SSH.Show(serialOf(c))
	page.Breadcrumb = kit.Untrusted(strings.Join(c.ValidPrincipals, ", "))
	page.Details = []kit.Detail{
		{Label: "col.name", Text: page.Breadcrumb, Bold: true},
		{Label: "col.serial", Code: kit.Untrusted(serialOf(c))},
		{Label: "certificate.key", Code: kit.Untrusted(ssh.FingerprintSHA256(c.Key))},
	}
}

// revoking answers the POST of either page.
func (h *Handlers) revoking(revoke func(context.Context, admin.Principal, sshca.Certificate, string) error) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		reason := strings.TrimSpace(r.Fields.Get("reason"))
		if reason == "" {
			return kit.Failure{Status: http.StatusUnprocessableEntity, Text: "error.reason"}
		}

		ctx, cancel := r.Detach()
		defer cancel()

		c, err := h.load(ctx, r, rbac.RevokeCertificates)
		if err != nil {
			return err
		}
		if err := revoke(ctx, r.Session.Principal, c, reason); err != nil {
			return err
		}

		return kit.Redirect(w, urls.SSH.Show(serialOf(c)))
	}
}

func (h *Handlers) revokeSerial(ctx context.Context, by admin.Principal, c sshca.Certificate, reason string) error {
	_, err := h.SSH.RevokeSerial(ctx, by, sshca.Serial(c.Serial), reason)
	return err
}

func (h *Handlers) revokeKey(ctx context.Context, by admin.Principal, c sshca.Certificate, reason string) error {
	_, err := h.SSH.RevokeKey(ctx, by, ssh.FingerprintSHA256(c.Key), reason)
	return err
}

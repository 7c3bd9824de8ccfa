package issue

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/web/console/approvals"
	"chancery/web/console/certificates"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// keyData tells script which private key a page is about.
type keyData struct {
	Key  string // SHA-256 of the SPKI, hex
	File string // name of downloads, without extension
}

var notInFileName = regexp.MustCompile(`[^A-Za-z0-9.@-]+`)

func newKeyData(hash [32]byte, name string) keyData {
	name = strings.Trim(notInFileName.ReplaceAllString(strings.Replace(name, "*", "wildcard", 1), "_"), "._-")
	return keyData{hex.EncodeToString(hash[:]), cmp.Or(name[:min(len(name), 64)], "certificate")}
}

// listOfParts matches the parts of [certprofile.Omissions], and no sentence that a link could put on the page.
var listOfParts = regexp.MustCompile(`^(?:(?:[A-Za-z]{1,24}|[0-9.]{3,64})(?:,|$))+$`)

type downloadData struct {
	certificates.Row
	keyData
	KeyType   string
	Chain     string // PEM
	Unsaved   bool   // its key was generated in the user's browser and never downloaded
	Unrevoked string // serial of the certificate that it replaces, if revoking that failed
	LeftOut   string // parts of its request
	Again     formData
}

// downloadPage is GET /console/certificates/{serial}/download.
func (h *Handlers) downloadPage(w http.ResponseWriter, r *kit.Request) error {
	c, x, err := h.pathCertificate(r)
	if err != nil {
		return err
	}

	v := r.View("certificates", "download.title", nil)
	d := downloadData{
		Row:   certificates.Rows(v, []*ca.Certificate{c})[0],
		Chain: string(certfile.PEM(append([][]byte{c.DER}, c.Chain...)...)),
	}
	if d.Again, err = h.newForm(r, v, modeReissue, valuesOf(c, x), c); err != nil {
		return err
	}

	d.keyData = newKeyData(kit.SPKIHash(x.RawSubjectPublicKeyInfo), string(d.Name))
	d.KeyType = d.Again.KeyType
	d.Unsaved = slices.ContainsFunc(d.Again.Unsaved, func(row certificates.Row) bool { return row.Serial == c.Serial })
	if serial := r.URL.Query().Get("unrevoked"); urls.IsSerial(serial) {
		d.Unrevoked = serial
	}
	if parts := r.URL.Query().Get("left-out"); listOfParts.MatchString(parts) {
		d.LeftOut = strings.ReplaceAll(parts, ",", ", ")
	}

	return bundle.Show(w, http.StatusOK, "download", v.With(d))
}

// keySaved is POST /console/certificates/new/saved: script reports that the user has the key in a file.
func (h *Handlers) keySaved(w http.ResponseWriter, r *kit.Request) error {
	key, err := hex.DecodeString(r.Fields.Get("key"))
	if err != nil {
		return kit.ErrBadForm
	}
	if len(key) != sha256.Size {
		return kit.ErrBadForm
	}

	ctx, cancel := r.Detach()
	defer cancel()

	if err := h.noteKey(ctx, r, [32]byte(key), true); err != nil {
		return err
	}

	w.WriteHeader(http.StatusNoContent)
	return nil
}

type requestData struct {
	approvals.Row
	keyData
	Open   bool
	Reason kit.Untrusted
}

// requestPage is GET /console/certificate-requests/{id}, for the requester, who need not be allowed to read approvals. It leads
// to the download once the certificate is issued.
func (h *Handlers) requestPage(w http.ResponseWriter, r *kit.Request) error {
	if !urls.IsID(r.PathValue("id")) {
		return kit.ErrNotFound
	}

	a, err := h.RA.OwnRequest(r.Context(), r.Session.Principal, r.PathValue("id"))
	if err != nil {
		return err
	}

	// Only a request that the user signed here can have its key in this browser.
	if a.Asked.Action != admin.IssueCertificate || a.Asked.Requester != r.Session.Principal.Requester() {
		return kit.ErrNotFound
	}

	var p admin.IssueParameters
	if err := json.Unmarshal(a.Parameters, &p); err != nil {
		return kit.ErrNotFound
	}

	if a.State == admin.Done {
		var result map[string]string
		if err := json.Unmarshal(a.Result, &result); err == nil {
			return kit.RedirectPage(w, r, urls.Issue.Download(result["serial"]))
		}
	}

	v := r.View("certificates", "issue.waiting", nil)
	block := ""
	if r.Partial {
		block = "state"
	}

	return bundle.ShowBlock(w, http.StatusOK, "request", block, v.With(requestData{
		Row: approvals.NewRow(v, a), keyData: newKeyData(keyOfRequest(p.CSR), "request-"+a.ID),
		Open: a.State == admin.Pending || a.State == admin.Approved, Reason: kit.Untrusted(a.Reason),
	}))
}

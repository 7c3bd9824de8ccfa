package keys

import (
	"context"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json/v2"
	"encoding/pem"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/certfile"
	"chancery/internal/ops/keylife"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// A key enters and leaves only wrapped, so neither the browser nor the server ever has it.

// exportObstacle says why a version cannot be exported, or returns "".
func (pg *Pages) exportObstacle(v *kit.View, k keylife.Key, version keylife.Version) string {
	switch {
	case k.Encrypts():
		return v.Lang.Text("export-key.encrypts")
	case !signsFiles(k) && (!k.Is(audit.PurposeSecret) || pg.InUse(version.ClusterKey) != ""):
		return v.Lang.Text("export-key.own")
	case version.Info.Adopted != nil || k.Algorithm == keyalg.Ed25519:
		return v.Lang.Text("export-key.confined")
	case version.Info.ShownState() != hsmstore.KeyUsable:
		return v.Lang.Text("export-key.stopped")
	}
	return ""
}

type exportData struct {
	Name     kit.Untrusted
	To, Back urls.Path
	Obstacle string
}

// exportPage is GET /console/keys/{name}/export.
func (pg *Pages) exportPage(w http.ResponseWriter, r *kit.Request) error {
	k, version, err := pg.findKey(r, admin.Propose)
	if err != nil {
		return err
	}
	return pg.showExport(w, r.View("keys", "export-key.title", nil), http.StatusOK, k, version)
}

func (pg *Pages) showExport(w http.ResponseWriter, v *kit.View, status int, k keylife.Key, version keylife.Version) error {
	v.Data = exportData{
		Name: kit.Untrusted(version.ClusterKey), To: urls.Keys.Act("export", version.ClusterKey), Back: urls.Keys.Show(k.Name),
		Obstacle: pg.exportObstacle(v, k, version),
	}
	return Bundle.Show(w, status, "export", v)
}

// exportKey is POST /console/keys/{name}/export: it drafts the request.
func (pg *Pages) exportKey(w http.ResponseWriter, r *kit.Request) error {
	k, version, err := pg.findKey(r, admin.Propose)
	if err != nil {
		return err
	}
	v := r.View("keys", "export-key.title", nil)
	p := admin.ExportParameters{Name: version.ClusterKey, SPKI: version.SPKI, Mechanism: hsmstore.ImportRSAAES}
	if p.WrappingKey = publicKeyIn(r.Fields.Get("recipient")); p.WrappingKey == nil {
		v.Reject("recipient", v.Lang.Text("export-key.badKey"))
	} else if err := pg.Drafts.Show(w, r, "keys", admin.ExportKey, p); err == nil || !v.RejectFor("recipient", err) {
		return err
	}
	return pg.showExport(w, v, http.StatusUnprocessableEntity, k, version)
}

// publicKeyIn returns the SPKI DER of a pasted public key or certificate, or nil.
func publicKeyIn(text string) []byte {
	if all, err := certfile.Certificates([]byte(text)); err == nil {
		if c, err := certfile.Parse(all[0]); err == nil {
			return c.RawSubjectPublicKeyInfo
		}
	}
	der, err := certfile.OnlyBlock([]byte(text), "PUBLIC KEY")
	if err != nil {
		return nil
	}
	return der
}

// exported returns what a request has exported; false if it is another one, or not done.
func exported(a *admin.Approval) (name string, result protocol.Exported, ok bool) {
	var p admin.ExportParameters
	ok = a.Asked.Action == admin.ExportKey && json.Unmarshal(a.Parameters, &p) == nil && json.Unmarshal(a.Result, &result) == nil
	return p.Name, result, ok && len(result.Blob) > 0
}

// reportExport describes an export that is done.
func reportExport(_ context.Context, v *kit.View, a *admin.Approval) (kit.Outcome, error) {
	name, result, _ := exported(a)
	link := kit.ActionLink{ID: "wrapped-key", Text: v.Lang.Text("export-key.download"), To: urls.Keys.Exported(a.ID), Main: true}
	text := v.Lang.Text("export-key.done", kit.Sanitize(name, 64), kit.Sanitize(result.Hash, 16))
	return kit.Outcome{Text: text, Links: []kit.ActionLink{link}}, nil
}

// wrappedKey is GET /console/exported-keys/{id}. Only the holder of the recipient's private key can open it.
func (pg *Pages) wrappedKey(w http.ResponseWriter, r *kit.Request) error {
	a, err := pg.Ledger.Request(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	name, result, ok := exported(a)
	if !ok {
		return kit.Redirect(w, urls.Approvals.Show(a.ID))
	}
	return kit.Download(w, "application/octet-stream", name+".wrapped", result.Blob)
}

// importData is the page that imports a key. Without a session it offers to begin one.
type importData struct {
	Members  []kit.Choice
	Purposes []kit.Choice
	Session  kit.Untrusted
	Hash     kit.Untrusted
	Wrapping kit.Verbatim // SPKI in base64
	Script   kit.Snippet
	Pasted   kit.Verbatim // what the form sent
}

// importPurposes are those of the keys that come as a private key in a file. Secret keys and those of CAs need more facts.
var importPurposes = []audit.Purpose{
	audit.PurposeCode, audit.PurposeDocument, audit.PurposeOpenPGP, audit.PurposeDigest, audit.PurposeDecrypt,
}

const wrappedBlock = "WRAPPED KEY"

// wrapScript prints the wrapped key and the public key of key.pem, as docs/keys.md does step by step.
const wrapScript = `( set -e; umask 077; d=$(mktemp -d); trap 'rm -r "$d"' EXIT
echo '%s' > "$d/wrap.pem"
openssl rand -out "$d/aes" 32
openssl pkcs8 -topk8 -nocrypt -in key.pem -outform DER -out "$d/key"
openssl pkeyutl -encrypt -pubin -inkey "$d/wrap.pem" -in "$d/aes" -out "$d/blob" \
  -pkeyopt rsa_padding_mode:oaep -pkeyopt rsa_oaep_md:%[2]s -pkeyopt rsa_mgf1_md:%[2]s
openssl enc -id-aes256-wrap-pad -iv A65959A6 -K "$(od -An -v -tx1 "$d/aes" | tr -d ' \n')" -in "$d/key" >> "$d/blob"
echo '-----BEGIN ` + wrappedBlock + `-----'; openssl base64 -in "$d/blob"; echo '-----END ` + wrappedBlock + `-----'
openssl pkey -inform DER -in "$d/key" -pubout )`

// importPage is GET /console/keys/import.
func (pg *Pages) importPage(w http.ResponseWriter, r *kit.Request) error {
	return pg.showImport(w, r.View("keys", "import.title", nil), http.StatusOK, hsmstore.ImportTerms{})
}

func (pg *Pages) showImport(w http.ResponseWriter, v *kit.View, status int, terms hsmstore.ImportTerms) error {
	d := importData{Session: kit.Untrusted(terms.Session), Hash: kit.Untrusted(terms.Hash)}
	for _, m := range pg.Cluster.Members() {
		if m.State == hsmstore.Up && m.Role == "" {
			d.Members = append(d.Members, kit.Choices([]string{m.Name}, v.Sent("member"))...)
		}
	}
	for _, p := range importPurposes {
		d.Purposes = append(d.Purposes,
			kit.Choice{Value: p.String(), Text: v.Label("purpose.", p.String()), Chosen: p.String() == v.Sent("purpose")})
	}
	if pasted := v.Sent("wrapped"); !strings.Contains(pasted, "PRIVATE KEY") { // one that was pasted by mistake goes no further
		d.Pasted = kit.Verbatim(pasted)
	}
	hash := "sha256"
	if terms.Hash == "SHA-1" {
		hash = "sha1"
	}
	d.Wrapping = kit.Verbatim(base64.StdEncoding.EncodeToString(terms.WrappingKey))
	block := strings.TrimSpace(string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: terms.WrappingKey})))
	d.Script = kit.Snippet(fmt.Sprintf(wrapScript, block, hash))
	v.Data = d
	return Bundle.Show(w, status, "import", v)
}

// importKey is POST /console/keys/import: without a session it begins one, and with one it drafts the request.
func (pg *Pages) importKey(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("keys", "import.title", nil)
	if v.Sent("session") == "" {
		return pg.beginImport(w, r, v)
	}
	wrapping, err := base64.StdEncoding.DecodeString(v.Sent("wrapping"))
	if err != nil {
		return kit.ErrBadForm
	}
	terms := hsmstore.ImportTerms{Session: v.Sent("session"), Hash: v.Sent("hash"), WrappingKey: wrapping}
	p := admin.ImportParameters{Session: terms.Session, Purpose: v.Sent("purpose"), Mechanism: hsmstore.ImportRSAAES}
	p.Name = pg.newName(v)
	blocks, _ := certfile.Blocks([]byte(v.Sent("wrapped"))) // what is missing is reported below
	for _, b := range blocks {
		switch b.Type {
		case wrappedBlock:
			p.Blob = b.Bytes
		case "PUBLIC KEY":
			p.SPKI = b.Bytes
		}
	}
	if p.Algorithm = algorithmOf(p.SPKI, p.Purpose); p.Algorithm == "" || p.Blob == nil {
		v.Reject("wrapped", v.Lang.Text("import.badOutput"))
	}
	if v.FieldError("name") == nil && v.FieldError("wrapped") == nil {
		if err := pg.Drafts.Show(w, r, "keys", admin.ImportKey, p); err == nil || !v.RejectFor("wrapped", err) {
			return err
		}
	}
	return pg.showImport(w, v, http.StatusUnprocessableEntity, terms)
}

func (pg *Pages) beginImport(w http.ResponseWriter, r *kit.Request, v *kit.View) error {
	if !slices.ContainsFunc(pg.Cluster.Members(), func(m hsmstore.MemberStatus) bool { return m.Name == v.Sent("member") }) {
		return kit.ErrBadForm
	}
	if v.Sent("restart") == "yes" {
		if err := pg.Imports.CloseImport(); err != nil {
			return kit.ClusterFailure(err)
		}
	}
	terms, err := pg.Imports.OpenImport(r.Context(), v.Sent("member"))
	if err == nil {
		return pg.showImport(w, v, http.StatusOK, terms)
	}
	if err = kit.ClusterFailure(err); !v.RejectFor("member", err) {
		return err
	}
	return pg.showImport(w, v, http.StatusUnprocessableEntity, hsmstore.ImportTerms{})
}

// algorithmOf returns the usual algorithm of a public key for a purpose, or "".
func algorithmOf(spki []byte, purpose string) string {
	public, _ := x509.ParsePKIXPublicKey(spki) // nil if it is none
	switch k := public.(type) {
	case *ecdsa.PublicKey:
		return k.Params().Name
	case *rsa.PublicKey:
		if purpose == audit.PurposeDecrypt.String() {
			return fmt.Sprint("RSA-OAEP-", k.N.BitLen())
		}
		return fmt.Sprint("RSA-", k.N.BitLen())
	}
	return ""
}

package signencrypt

import (
	"encoding/base64"
	"net/http"
	"strings"
	"unicode/utf8"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/web/console/kit"
)

// cipherData is the page that encrypts, or the page that decrypts.
type cipherData struct {
	Keys       []kit.Choice
	Result     *kms.Result
	Ciphertext string
	Trace      string // the ciphertext's ID
	Plaintext  kit.Snippet
	Binary     bool // Plaintext is in base64
}

func caller(r *kit.Request) kms.Caller {
	return kms.Caller{Principal: r.Session.Principal, Note: audit.AddressNote(r.ClientAddr())}
}

// readContext reads NAME=VALUE pairs that commas separate. It notes a mistake on the view.
func readContext(v *kit.View) (b blob.Binding, ok bool) {
	for pair := range strings.SplitSeq(v.Sent("context"), ",") {
		if strings.TrimSpace(pair) == "" {
			continue
		}

		name, value, isPair := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		if _, twice := b.Context[name]; twice || !isPair || name == "" {
			v.Reject("context", v.Lang.Text("encrypt.badContext"))
			return b, false
		}

		if b.Context == nil {
			b.Context = map[string]string{}
		}
		b.Context[name] = strings.TrimSpace(value)
	}

	return b, true
}

// encryptPage is GET /console/encrypt.
func (h *Handlers) encryptPage(w http.ResponseWriter, r *kit.Request) error {
	return h.showEncrypt(w, r, r.View("sealing", "encrypt.title", nil), r.URL.Query().Get("key"), cipherData{})
}

func (h *Handlers) showEncrypt(w http.ResponseWriter, r *kit.Request, v *kit.View, chosen string, d cipherData) error {
	all, err := h.Cipher.List(r.Context(), r.Session.Principal)
	if err != nil {
		return err
	}

	var names []string
	for _, k := range all {
		if k.Purpose == audit.PurposeEncryption.String() && v.MayOn(rbac.EncryptData, rbac.Resource{Key: k.Name}) {
			names = append(names, k.Name)
		}
	}

	d.Keys = kit.Choices(names, chosen)
	v.Data = d
	return bundle.Show(w, statusOf(r, d), "encrypt", v)
}

func statusOf(r *kit.Request, d cipherData) int {
	if r.Method == http.MethodPost && d.Result == nil {
		return http.StatusUnprocessableEntity
	}
	return http.StatusOK
}

// encrypt is POST /console/encrypt.
func (h *Handlers) encrypt(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()

	v, key := r.View("sealing", "encrypt.title", nil), r.Fields.Get("key")
	binding, ok := readContext(v)
	if !ok {
		return h.showEncrypt(w, r, v, key, cipherData{})
	}

	text := strings.ReplaceAll(r.Fields.Get("text"), "\r\n", "\n") // browsers send every line break as CRLF
	result, err := h.Cipher.Encrypt(ctx, caller(r), key, []byte(text), binding)
	if refused := refusal.As(err); refused != nil {
		v.Reject("key", v.Lang.Error(refused))
		return h.showEncrypt(w, r, v, key, cipherData{})
	}
	if err != nil {
		return err
	}

	header, _ := blob.Parse(result.Ciphertext)
	return h.showEncrypt(w, r, v, key, cipherData{Result: &result, Ciphertext: blob.VaultText(result.Ciphertext), Trace: header.ID()})
}

// decryptPage is GET /console/decrypt.
func (h *Handlers) decryptPage(w http.ResponseWriter, r *kit.Request) error {
	return bundle.Show(w, http.StatusOK, "decrypt", r.View("sealing", "decrypt.title", cipherData{}))
}

// decrypt is POST /console/decrypt.
func (h *Handlers) decrypt(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()

	d := &cipherData{Ciphertext: r.Fields.Get("ciphertext")}
	v := r.View("sealing", "decrypt.title", d)
	show := func() error { return bundle.Show(w, statusOf(r, *d), "decrypt", v) }
	encrypted, ok := blob.FromText(strings.Trim(strings.Join(strings.Fields(d.Ciphertext), ""), `"'`))
	if !ok {
		v.Reject("ciphertext", v.Lang.Text("decrypt.notOurs"))
		return show()
	}

	binding, ok := readContext(v)
	if !ok {
		return show()
	}

	result, err := h.Cipher.Open(ctx, caller(r), kms.Ciphertext{Blob: encrypted, Binding: binding})
	if refusal.Is(err, refusal.BadCiphertext) {
		v.Reject("context", v.Lang.Text("decrypt.mismatch"))
		return show()
	}
	if refused := refusal.As(err); refused != nil {
		v.Reject("ciphertext", v.Lang.Error(refused))
		return show()
	}
	if err != nil {
		return err
	}

	header, _ := blob.Parse(encrypted)
	d.Result, d.Trace, d.Plaintext = &result, header.ID(), kit.Snippet(result.Plaintext)
	if d.Binary = !utf8.Valid(result.Plaintext) || d.Plaintext.String() != string(result.Plaintext); d.Binary {
		d.Plaintext = kit.Snippet(base64.StdEncoding.EncodeToString(result.Plaintext))
	}

	return show()
}

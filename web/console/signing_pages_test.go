package console_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	. "chancery/test/kit/consoletest"
)

// Keys that sign are explained, and so is what officers are asked to sign.
func TestSigningPages(t *testing.T) {
	f := Filled(t)
	a := f.AskToSign("machine:ci")
	f.Policies.Docs[0].JSON = []byte(`{"approval": true, "requesters": ["machine:ci"], "per_hour": 1200,
		"hours": {"from": "08:00", "to": "18:00", "days": ["mon"]}, "claims": {"ref": ["main"]}}`)

	v := f.As(t, "ada")
	Has(t, v.Get("/console/signing"), 200, "release-signing", ">Officers, per file or release<", "Sign a file with the key release-signing",
		`href="/console/approvals/`+a.ID, `href="/console/ledger/11"`)
	Has(t, v.Get("/console/keys/release-signing/access"), 200, "machine:ci", "1,200", "08:00–18:00 UTC mon",
		"Claim ref", `href="/console/policies/signing/release-signing"`)
	Has(t, v.Get("/console/keys/release-signing"), 200, "--wait")
	request := Has(t, v.Get("/console/approvals/"+a.ID), 200, "description, as stated by the requester", "setup",
		"Digest that is signed", "has checked from which files the digests come")
	if strings.Contains(request, "File SHA-256") {
		t.Error("an unchecked request shows the hash of a file")
	}
	if w := v.Get("/console/keys/none"); w.Code != 404 {
		t.Errorf("no key: %d", w.Code)
	}

	// Someone who signs with one key sees that one; someone who does neither sees none.
	f.Approvals.ChangeUserList(func(r *quorum.UserList) {
		r.Officers[4].Roles = []rbac.Assignment{{Role: rbac.Signer, Key: "contracts"}}
	})
	if page := Has(t, f.As(t, "eve").Get("/console/signing"), 200, "contracts"); strings.Contains(page, "release-signing") {
		t.Error("eve sees the other key")
	}

	for path, status := range map[string]int{
		"contracts": 200, "contracts/access": 200, "contracts/public.pem": 200, "contracts/activity": 403,
		"release-signing": 404, "release-signing/access": 404, "release-signing/public.pem": 404,
	} {
		Has(t, f.As(t, "eve").Get("/console/keys/"+path), status)
	}

	if page := f.As(t, "dan").Get("/console/signing").Body.String(); strings.Contains(page, "contracts") ||
		strings.Contains(page, "release-signing") {
		t.Error("dan sees keys")
	}
}

func TestVerifyPage(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")
	token := f.FormTokenOf(v)
	verify := func(status int, name, text, signature string, want ...string) {
		t.Helper()
		Has(t, v.Upload("/console/verify", [][3]string{
			{"form_token", "", token}, {"file", name, text}, {"signature", map[bool]string{true: "x.sig"}[signature != ""], signature},
		}), status, want...)
	}

	if page := Has(t, v.Get("/console/verify"), 200); strings.Index(page, `id="file"`) > strings.Index(page, `id="signature"`) {
		t.Error("the optional field comes first")
	}

	earlierOrder := [][3]string{{"form_token", "", token}, {"signature", "x.sig", "by the TSA"}, {"file", "a.pdf", "good"}}
	Has(t, v.Upload("/console/verify", earlierOrder), 200, "by the TSA")

	verify(200, "a.pdf", "good", strings.Repeat("a", 4<<20))
	verify(400, "a.pdf", "good", strings.Repeat("a", 4<<20+1))
	verify(200, "a.pdf", "good CN=ada", `CN=Stamps\, key k`, `data-valid="true"`, "a.pdf", "All signatures are valid",
		"CN=ada", ">Stamps, key k<", `href="/console/ledger/11"`, `href="/console/certificates/4f2a"`, "officer:ada")
	verify(200, "a.pdf", "bad", "by the TSA", `data-valid="false"`, "Do not trust", "by the TSA")
	verify(200, "a.pdf", "unsigned", "", "there is no signature in it")
	verify(422, "a.pdf", strings.Repeat("x", 2000), "", "longer than 1000 octets")

	// A long file takes longer than other requests may.
	late, over := context.WithCancel(t.Context())
	over()
	Has(t, v.Upload("/console/verify", [][3]string{{"form_token", "", token}, {"signature", "", ""}, {"file", "a.pdf", "good"}},
		func(r *http.Request) { *r = *r.WithContext(late) }), 200, `data-valid="true"`)
}

// WEB-02 on the form that carries a file: the token of this session is its first part.
func TestAttack_WEB_02_Upload(t *testing.T) {
	f := Busy(t)
	v, other := f.As(t, "ada"), f.As(t, "ada")
	token, file := f.FormTokenOf(v), [3]string{"file", "a", "good"}
	none := [3]string{"signature", "", ""}
	for name, c := range map[string]struct {
		status int
		parts  [][3]string
		edits  []Edit
	}{
		"no token":                   {400, [][3]string{none, file}, nil},
		"an empty token":             {403, [][3]string{{"form_token", "", ""}, none, file}, nil},
		"the token of another":       {403, [][3]string{{"form_token", "", f.FormTokenOf(other)}, none, file}, nil},
		"the token behind the file":  {400, [][3]string{file, none, {"form_token", "", token}}, nil},
		"a part that is not known":   {400, [][3]string{{"form_token", "", token}, none, {"is_admin", "", "1"}, file}, nil},
		"such a part after the file": {400, [][3]string{{"form_token", "", token}, file, {"is_admin", "", "1"}}, nil},
		"two signatures":             {400, [][3]string{{"form_token", "", token}, none, file, none}, nil},
		"cross-site": {403, [][3]string{{"form_token", "", token}, none, file},
			[]Edit{Header("Sec-Fetch-Site", "cross-site")}},
		"as text": {415, [][3]string{{"form_token", "", token}, none, file},
			[]Edit{Header("Content-Type", "text/plain")}},
		"a token without end": {400, [][3]string{{"form_token", "", strings.Repeat("a", 10000)}, none, file}, nil},
		"a signature that is a file": {400,
			[][3]string{{"form_token", "", token}, {"signature", "s", strings.Repeat("a", 4<<20+1)}, file}, nil},
	} {
		if w := v.Upload("/console/verify", c.parts, c.edits...); w.Code != c.status {
			t.Errorf("%s: status %d, want %d", name, w.Code, c.status)
		}
	}
}

// again is a body that never ends.
type again struct {
	text string
	sent int
}

func (a *again) Read(p []byte) (n int, _ error) {
	if a.sent > 32<<20 { // long enough
		return 0, io.EOF
	}
	for n < len(p) {
		n += copy(p[n:], a.text[(a.sent+n)%len(a.text):])
	}
	a.sent += n
	return n, nil
}

// maxBeforeFile is what the page for signatures reads of a form before its file: a signature of 4 MiB, and some more.
const maxBeforeFile = 5 << 20

// WEB-15: a form may have any number of parts, and the server stops at the first that does not belong there.
func TestAttack_WEB_15_Parts(t *testing.T) {
	f := Busy(t)
	v := f.As(t, "ada")
	part := func(name string) string {
		return "--b\r\nContent-Disposition: form-data; name=" + name + "\r\n\r\n" + f.FormTokenOf(v) + "\r\n"
	}
	for first, text := range map[string]string{
		"x": part("x"), "form_token": part("form_token"), "file": part("file"), "nothing": "a line before the first part\r\n",
	} {
		parts := &again{text: text}
		w := v.Do("POST", "/console/verify", "", Header("Content-Type", "multipart/form-data; boundary=b"), func(r *http.Request) {
			r.Body, r.ContentLength = io.NopCloser(parts), -1
		})
		if w.Code != 400 || parts.sent > maxBeforeFile {
			t.Errorf("ATTACK WORKED: parts named %s: %d after %d octets", first, w.Code, parts.sent)
		}
	}
}

func TestSignatureAfterTheFileIsBounded(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")
	const part = "--b\r\nContent-Disposition: form-data; name="
	head := part + "form_token\r\n\r\n" + f.FormTokenOf(v) + "\r\n" + part + "file; filename=a\r\n\r\ngood\r\n" + part + "signature\r\n\r\n"
	signature := &again{text: "a"}
	w := v.Do("POST", "/console/verify", "", Header("Content-Type", "multipart/form-data; boundary=b"), func(r *http.Request) {
		r.Body = io.NopCloser(io.MultiReader(strings.NewReader(head), signature))
		r.ContentLength = -1
	})
	if w.Code != 400 || signature.sent == 0 || signature.sent > maxBeforeFile {
		t.Errorf("%d after %d bytes", w.Code, signature.sent)
	}
}

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/fake/idp"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// smallPDF is one with an empty page.
func smallPDF() []byte {
	var b bytes.Buffer
	b.WriteString("%PDF-1.7\n")
	var at []int
	for i, o := range []string{
		"<</Type/Catalog/Pages 2 0 R>>", "<</Type/Pages/Kids[3 0 R]/Count 1>>", "<</Type/Page/Parent 2 0 R/MediaBox[0 0 200 200]>>",
	} {
		at = append(at, b.Len())
		fmt.Fprintf(&b, "%d 0 obj\n%s\nendobj\n", i+1, o)
	}

	xref := b.Len()
	b.WriteString("xref\n0 4\n0000000000 65535 f \n")
	for _, o := range at {
		fmt.Fprintf(&b, "%010d 00000 n \n", o)
	}

	fmt.Fprintf(&b, "trailer\n<</Size 4/Root 1 0 R>>\nstartxref\n%d\n%%%%EOF\n", xref)
	return b.Bytes()
}

// A build without a secret of ours exchanges the token of its CI system, sends files and gets them back signed.
func TestBuildSignsFiles(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	ci := idp.New(t)
	s := site.New(t)
	s.Start()
	s.Decided("key", "create", "release", "--purpose", "code", "--algorithm", "RSA-3072")
	s.PutInForce(map[string]string{"logins/ci": fmt.Sprintf(`{"method": "jwt", "issuer": %q, "audiences": ["chancery"], "roles": {"sign": {
		"claims": {"repository": ["example/app"], "ref": ["refs/tags/*"]},
		"grants": ["signer,key=document", "signer,key=release"]}}}`, ci.URL)})
	ci.Claims = map[string]any{
		"aud": "chancery", "sub": "repo:example/app:ref:refs/tags/v1", "repository": "example/app", "ref": "refs/tags/v1",
	}

	c := s.Client()
	resp, err := c.PostForm(s.URL("/api/v1/token"), url.Values{
		"grant_type": {"urn:ietf:params:oauth:grant-type:token-exchange"}, "subject_token": {ci.Token()},
		"subject_token_type": {"urn:ietf:params:oauth:token-type:jwt"},
	})
	if err != nil {
		t.Fatal(err)
	}
	var pass struct {
		Token string `json:"access_token"`
	}
	err = json.NewDecoder(resp.Body).Decode(&pass)
	resp.Body.Close()
	if err != nil || pass.Token == "" {
		t.Fatalf("the exchange of tokens = %s, %v; want an access token", resp.Status, err)
	}
	send := func(path, kind, again string, body []byte) (int, http.Header, []byte) {
		t.Helper()

		r, err := http.NewRequest("POST", s.URL(path), bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}

		r.Header.Set("Authorization", "Bearer "+pass.Token)
		r.Header.Set("Content-Type", kind)
		if again != "" {
			r.Header.Set("Idempotency-Key", again)
		}

		resp, err := c.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()

		b, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}

		return resp.StatusCode, resp.Header, b
	}
	const octets = "application/octet-stream"
	root := filepath.Join(s.Dir, "root.pem")

	var signed []byte
	t.Step("a PDF is signed once for a key", func() {
		// A PDF comes back with the signature in it; asked again, the same bytes.
		var code int
		code, _, signed = send("/api/v1/sign/file?field.reason=Release", octets, "pdf-1", smallPDF())
		if code != 201 || !bytes.HasPrefix(signed, smallPDF()) {
			t.Fatalf("signing a PDF = %d %.300s, want 201 and the PDF with more behind it", code, signed)
		}
		if _, _, again := send("/api/v1/sign/file?field.reason=Release", octets, "pdf-1", smallPDF()); !bytes.Equal(again, signed) {
			t.Errorf("the same request signs again: %.300s", again)
		}
		if code, _, b := send("/api/v1/sign/file?field.reason=Other", octets, "pdf-1", smallPDF()); code != 409 {
			t.Errorf("SIG-19: another request by the same key: %d %s", code, b)
		}
	})

	var sig []byte
	t.Step("other files get a detached signature", func() {
		text := filepath.Join(t.TempDir(), "notes.txt")
		if err := os.WriteFile(text, []byte("what is new\n"), 0o600); err != nil {
			t.Fatal(err)
		}

		var code int
		var h http.Header
		code, h, sig = send("/api/v1/sign/file?key=release&timestamp=false", octets, "", []byte("what is new\n"))
		if code != 201 {
			t.Fatalf("signing a text = %d %.300s, want 201", code, sig)
		}
		expect.Contains(t, "Chancery-Receipt", h.Get("Chancery-Receipt"), `"proof_url"`)
		expect.Equal(t, "Chancery-Format", h.Get("Chancery-Format"), "cms")

		if err := os.WriteFile(text+".p7s", sig, 0o600); err != nil {
			t.Fatal(err)
		}

		program.Must(t, nil, "openssl", "cms", "-verify", "-binary", "-cades", "-inform", "DER", "-in", text+".p7s", "-content", text,
			"-CAfile", root,
			"-purpose", "any", "-out", "/dev/null")
		if code, h, b := send("/api/v1/sign/file?key=release&name=setup.ps1", octets, "", []byte("Write-Output 1\r\n")); code != 201 ||
			h.Get("Chancery-Format") != "powershell" || !bytes.Contains(b, []byte("# SIG # Begin")) {
			t.Errorf("signing a script = %d %v %.300s, want 201 and the format powershell with its signature block", code, h, b)
		}
		if code, _, b := send("/api/v1/sign/file?format=pdf", octets, "", []byte("no PDF")); code != 400 ||
			strings.Contains(string(b), os.TempDir()) {
			t.Errorf("signing what is not a PDF = %d %s, want 400 without a path of the server", code, b)
		}
	})

	type report struct {
		Format, Problem string
		Valid           bool
		Signatures      []struct {
			Valid                               bool
			Problem, Signer, Revocation, Serial string
			Ledger                              struct{ Index int }
		}
	}
	examine := func(query, kind string, body []byte) (r report) {
		t.Helper()
		code, _, b := send("/api/v1/verify"+query, kind, "", body)
		if err := json.Unmarshal(b, &r); err != nil || code != 200 {
			t.Fatalf("verifying = %d %s, want 200 with a report", code, b)
		}
		return r
	}
	var r report
	t.Step("the server verifies files", func() {
		r = examine("", octets, signed)
		if !r.Valid || r.Format != "pdf" || r.Signatures[0].Revocation != "good" || r.Signatures[0].Ledger.Index == 0 {
			t.Errorf("a PDF signed here: %+v", r)
		}

		changed := bytes.Replace(signed, []byte("200 200"), []byte("200 100"), 1)
		if r := examine("", octets, changed); r.Valid || r.Signatures[0].Problem == "" {
			t.Errorf("a PDF changed afterwards: %+v", r)
		}

		var form bytes.Buffer
		w := multipart.NewWriter(&form)
		for name, content := range map[string][]byte{"file": []byte("what is new\n"), "signature": sig} {
			part, err := w.CreateFormFile(name, name)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = part.Write(content)
		}

		w.Close()
		if r := examine("", w.FormDataContentType(), form.Bytes()); !r.Valid || r.Signatures[0].Ledger.Index == 0 {
			t.Errorf("a file with its signature beside it: %+v", r)
		}

		_, _, attached := send("/api/v1/sign/file?format=cms-attached", octets, "", []byte("inside"))
		if r := examine("?format=cms-attached", octets, attached); !r.Valid || r.Format != "cms-attached" ||
			r.Signatures[0].Ledger.Index == 0 {
			t.Errorf("a file in its signature: %+v", r)
		}
		if r := examine("", octets, smallPDF()); r.Valid || r.Problem == "" {
			t.Errorf("an unsigned PDF: %+v", r)
		}
	})

	t.Step("a later revocation makes a signature invalid", func() {
		// The compromise has no date, so no timestamp shows that the signature is older.
		s.Command(0, "cert", "revoke", r.Signatures[0].Serial, "--cause", "keyCompromise")
		if r := examine("", octets, signed); r.Valid || !strings.Contains(r.Signatures[0].Problem, "revoked") {
			t.Errorf("a PDF whose signer is revoked: %+v", r)
		}
		s.AuditVerify()
	})
}

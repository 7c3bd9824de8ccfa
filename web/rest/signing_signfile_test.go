package rest_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"chancery/test/kit/expect"
	. "chancery/test/kit/webtest"
)

func TestSignFile(t *testing.T) {
	f := NewFixture(t)
	w := f.Do(Call{Method: "POST", Path: "/api/v1/sign/file", Body: "text", Header: Octets})
	h := w.Header()
	expect.Equal(t, "the signed file: status", w.Code, 201)
	expect.Equal(t, "the signed file: body", w.Body.String(), "signed text")
	expect.Equal(t, "the signed file: Content-Disposition", h.Get("Content-Disposition"), `attachment; filename="signed.p7s"`)
	expect.Contains(t, "the signed file: Chancery-Receipt", h.Get("Chancery-Receipt"), `"index":7`)

	// What fails before the first byte is a problem; what fails later cuts the connection.
	WantProblem(t, f.Do(Call{Method: "POST", Path: "/api/v1/sign/file", Body: "never", Header: Octets}), 500, "internal")
	srv := httptest.NewServer(f.HTTPS())
	defer srv.Close()

	r, err := http.NewRequest("POST", srv.URL+"/api/v1/sign/file", strings.NewReader("half"))
	if err != nil {
		t.Fatal(err)
	}

	r.Header.Set("Authorization", "Bearer "+Token)
	resp, err := srv.Client().Do(r)
	if err == nil {
		_, err = io.ReadAll(resp.Body)
		resp.Body.Close()
	}
	if err == nil {
		t.Error("half a file is given out as a whole one")
	}

	for _, query := range []string{"?timestamp=maybe", "?name=" + strings.Repeat("x", 256), "?level=B-X", "?other=1"} {
		WantProblem(t, f.Do(Call{Method: "POST", Path: "/api/v1/sign/file" + query, Body: "text", Header: Octets}), 400, "bad-parameter")
	}
	for _, wrapped := range []map[string]string{{"Content-Type": "multipart/form-data; boundary=x"}, {"Content-Encoding": "gzip"}} {
		WantProblem(t, f.Do(Call{Method: "POST", Path: "/api/v1/sign/file", Body: "text", Header: wrapped}), 415, "unsupported-media-type")
	}
}

// SIG-22: a name is not a path, and is in no header.
//
// Threat SIG-22 (signing): Hostile file name. Defence: never used as a path.
func TestAttack_SIG_22_PathInFileName(t *testing.T) {
	f := NewFixture(t)
	w := f.Do(Call{
		Method: "POST", Path: "/api/v1/sign/file?name=..%2F..%2Fetc%2Fcron.d%2Fx%0d%0aSet-Cookie:a", Body: "text", Header: Octets,
	})
	if w.Code != 201 || strings.Contains(strings.Join(w.Header()["Content-Disposition"], ""), "cron") ||
		w.Header().Get("Set-Cookie") != "" {
		t.Errorf("ATTACK WORKED: %d %v", w.Code, w.Header())
	}
}

// SIG-18, SIG-23: an upload that is cut off, or finds no room, signs nothing and leaves nothing behind.
func TestAttack_SIG_23_InterruptedUpload(t *testing.T) {
	f := NewFixture(t)
	ends := []func(){holdUpload(f, "/api/v1/sign/file"), holdUpload(f, "/api/v1/sign/file")}
	again := Call{Method: "POST", Path: "/api/v1/sign/file", Body: "text", Header: Octets}
	refused := f.Do(again)
	WantProblem(t, refused, 503, "busy")
	if !strings.Contains(refused.Body.String(), "your share of the slots") || refused.Header().Get("Retry-After") == "" {
		t.Errorf("a third upload gets %v %s, want Retry-After and the cause", refused.Header(), refused.Body)
	}
	for _, end := range ends {
		end()
	}

	for range 3 { // as many as would use all the room up
		r := httptest.NewRequest("POST", PublicURL+"/api/v1/sign/file", io.MultiReader(strings.NewReader("te"), broken{}))
		r.Header.Set("Authorization", "Bearer "+Token)
		w := httptest.NewRecorder()
		f.HTTPS().ServeHTTP(w, r)
		WantProblem(t, w, 400, "malformed-request")
	}
	if w := f.Do(again); w.Code != 201 {
		t.Errorf("room is lost: %d %s", w.Code, w.Body)
	}
}

// holdUpload starts an upload, and returns when the server reads it. The function that it returns cuts the upload off.
func holdUpload(f *Fixture, path string) (end func()) {
	body, sender := io.Pipe()
	r := httptest.NewRequest("POST", PublicURL+path, body)
	r.Header.Set("Authorization", "Bearer "+Token)

	var served sync.WaitGroup
	served.Go(func() {
		defer body.Close()
		f.HTTPS().ServeHTTP(httptest.NewRecorder(), r)
	})
	_, _ = sender.Write([]byte("a")) // it fails if the upload is refused

	return func() {
		sender.CloseWithError(io.ErrUnexpectedEOF)
		served.Wait()
	}
}

func TestVerificationCannotTakeTheSlotsOfSigning(t *testing.T) {
	f := NewFixture(t)
	for range Budget.WithRole.Files {
		defer holdUpload(f, "/api/v1/verify")()
	}

	WantProblem(t, f.Do(Call{Method: "POST", Path: "/api/v1/verify", Body: "text", Header: Octets}), 503, "busy")
	if w := f.Do(Call{Method: "POST", Path: "/api/v1/sign/file", Body: "text", Header: Octets}); w.Code != 201 {
		t.Errorf("signing gets %d %s, want 201", w.Code, w.Body)
	}
}

// broken is a client that hangs up.
type broken struct{}

func (broken) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }

package downloads_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"chancery/internal/clients"
	"chancery/test/fake/fakeclients"
	"chancery/test/kit/expect"
	. "chancery/test/kit/webtest"
)

const linux = "/downloads/" + fakeclients.Linux

func serving(t *testing.T, folder clients.Folder) *Fixture {
	return NewFixture(t, func(p *Parts) { p.Clients = folder })
}

func TestAnyoneCanDownload(t *testing.T) {
	f := serving(t, fakeclients.New(t))
	for _, path := range []string{linux, strings.Replace(linux, "+", "%2B", 1)} {
		w := f.Do(Call{Path: path, NoToken: true})
		expect.Equal(t, "the body of "+path, w.Body.String(), fakeclients.Linux)
		expect.Equal(t, "its type", w.Header().Get("Content-Type"), "application/octet-stream")
	}

	index := f.Do(Call{Path: "/downloads/SHA256SUMS", NoToken: true})
	expect.Contains(t, "the index", index.Body.String(), "  "+fakeclients.Linux+"\n")
	WantProblem(t, f.Do(Call{Path: linux, Plain: true}), http.StatusNotFound, "not-found")
}

func TestDownloadResumesUnlessTheFileChanged(t *testing.T) {
	folder := fakeclients.New(t)
	f := serving(t, folder)
	tag := f.Do(Call{Method: http.MethodHead, Path: linux, NoToken: true}).Header().Get("Etag")
	resume := Call{Path: linux, NoToken: true, Header: map[string]string{"Range": "bytes=9-", "If-Range": tag}}

	w := f.Do(resume)
	expect.Equal(t, "the status", w.Code, http.StatusPartialContent)
	expect.Equal(t, "the rest", w.Body.String(), fakeclients.Linux[9:])

	fakeclients.Write(t, folder, fakeclients.Linux, []byte("another build"))
	expect.Equal(t, "the body after a change", f.Do(resume).Body.String(), "another build")
}

func TestNotFoundSaysWhatToDo(t *testing.T) {
	folder := fakeclients.New(t)
	fakeclients.Write(t, folder, "../private", nil)

	for _, c := range []struct {
		folder     clients.Folder
		name, want string
	}{
		{folder + "-missing", fakeclients.Linux, "install the package chancery-clients"},
		{folder, "chancery-sign_0.4.0_linux-amd64.tar.gz", "chancery connect --request ID"},
		{folder, "earlier", "/downloads/SHA256SUMS lists all"},
		{folder, "..%2Fprivate", "/downloads/SHA256SUMS lists all"},
	} {
		w := serving(t, c.folder).Do(Call{Path: "/downloads/" + c.name, NoToken: true})
		WantProblem(t, w, http.StatusNotFound, "not-found")
		expect.Contains(t, "the answer for "+c.name, w.Body.String(), c.want)
		expect.Lacks(t, "the answer for "+c.name, w.Body.String(), string(folder))
	}
}

func TestSlowDownloadOutlastsTheWriteTimeout(t *testing.T) {
	const size = 32 << 20 // more than the sockets buffer
	const writeTimeout = 500 * time.Millisecond
	folder := fakeclients.New(t)
	fakeclients.Write(t, folder, fakeclients.Linux, make([]byte, size))

	for _, http2 := range []bool{false, true} {
		server := httptest.NewUnstartedServer(serving(t, folder).HTTPS())
		server.Config.WriteTimeout = writeTimeout
		server.EnableHTTP2 = http2
		server.StartTLS()
		t.Cleanup(server.Close)

		response, err := server.Client().Get(server.URL + linux)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * writeTimeout)

		got, err := io.Copy(io.Discard, response.Body)
		response.Body.Close()
		if err != nil || got != size {
			t.Errorf("the download over %s: %d bytes, %v, want %d bytes", response.Proto, got, err, size)
		}
	}
}

package console_test

import (
	"compress/gzip"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"

	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
)

// firstLoad is what a browser may have to fetch before the first page is there, in bytes as they are sent.
const firstLoad = 150_000

var assetIn = regexp.MustCompile(`(?:href|src)="(/console/static/[^"]+)"`)

func TestFirstLoad(t *testing.T) {
	f := Filled(t)
	for what, v := range map[string]*Visitor{"/console/sign-in": f.NewVisitor(), "/console/": f.SignedIn(t),
		"/console/hsm": f.SignedIn(t)} {
		page := v.Get(what, Header("Accept-Encoding", "gzip, deflate, br"))
		sum, files := page.Body.Len(), assetIn.FindAllStringSubmatch(page.Body.String(), -1)
		if len(files) < 4 {
			t.Errorf("%s names %d files, want at least 4", what, len(files))
		}

		for _, file := range files {
			w := v.Get(file[1], Header("Accept-Encoding", "gzip, deflate, br"))
			h := w.Header()
			expect.Equal(t, fmt.Sprintf("GET %v: status", file[1]), w.Code, 200)
			expect.Equal(t, fmt.Sprintf("GET %v: Content-Encoding", file[1]), h.Get("Content-Encoding"), "gzip")
			expect.Equal(t, fmt.Sprintf("GET %v: Vary", file[1]), h.Get("Vary"), "Accept-Encoding")
			if !strings.HasSuffix(h.Get("Cache-Control"), "immutable") {
				t.Errorf("GET %v: Cache-Control is %q, want it to end with \"immutable\"", file[1], h.Get("Cache-Control"))
			}

			sum += w.Body.Len()
		}

		t.Logf("%s: %d octets", what, sum)
		if sum > firstLoad {
			t.Errorf("%s: %d octets for the first load, %d are allowed", what, sum, firstLoad)
		}
	}
}

// A file is the same whether it comes compressed or not, and a cache can tell the two apart.
func TestCompressed(t *testing.T) {
	v := NewFixture(t).NewVisitor()
	path := Must(assetPath("console.css"))
	plain := v.Get(path)
	for accept, coding := range map[string]string{
		"": "", "gzip": "gzip", "br, GZIP;q=0.5": "gzip", "gzip;q=0, identity": "", "gzip; q=0.000": "", "br": "", "xgzip": "",
	} {
		w := v.Get(path, Header("Accept-Encoding", accept))
		got := w.Body.String()
		if w.Header().Get("Content-Encoding") != coding {
			t.Errorf("Accept-Encoding %q gives the coding %q, want %q", accept, w.Header().Get("Content-Encoding"), coding)
			continue
		}

		if coding != "" {
			got = string(Must(io.ReadAll(Must(gzip.NewReader(w.Body)))))
		}

		if got != plain.Body.String() || (w.Header().Get("ETag") == plain.Header().Get("ETag")) != (coding == "") {
			t.Errorf("Accept-Encoding %q gives %d bytes with the ETag %s, want the plain content, and another ETag if it is encoded",
				accept, len(got), w.Header().Get("ETag"))
		}
		if again := v.Get(path, Header("Accept-Encoding", accept), Header("If-None-Match", w.Header().Get("ETag"))); again.Code != 304 ||
			again.Body.Len() > 0 {
			t.Errorf("%q: asked again: %d", accept, again.Code)
		}
	}
}

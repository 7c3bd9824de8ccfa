package device_test

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/hsmstore/device"
)

// A profile cannot ask to do without what keeps a key secret, and each mistake names its place.
func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		`{"version": 1, "refuses_private": ["SENSITIVE"]}`:   "refuses_private",
		`{"version": 1, "refuses_private": ["EXTRACTABLE"]}`: "refuses_private",
		`{"version": 1, "lacks": ["P384"]}`:                  "lacks",
		`{"version": 1, "sesions": 4}`:                       "sessions",
		`{"version": 1, "sessions": -4}`:                     "sessions",
		`{"version": 1, "new_keys": "soon"}`:                 "new_keys",
		`{"version": 2}`:                                     "version",
	} {
		if _, err := device.Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
	p, err := device.Parse([]byte("\ufeff" + `{"version": 1, "lacks": ["RSA-2048"], "sessions": 16, "name_length": 4}` + "\r\n"))
	if err != nil || p.Has("RSA-2304-SHA384") || p.CheckKey("root", "RSA-3072") != nil || p.CheckKey("issuing", "P-256") == nil ||
		p.SigningSessions() != 4 {
		t.Errorf("%+v, %v", p, err)
	}
}

// The module that each device's page names is recognized as a kind of its own.
func TestDocsModulesHaveVendors(t *testing.T) {
	pages, _ := filepath.Glob("../../docs/devices/*.md")
	kinds := map[string]string{}
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		if m := regexp.MustCompile(`module: (/\S+)`).FindSubmatch(text); m != nil {
			kind := device.VendorOf(string(m[1]), "", "").Hints.Kind
			if kind == "" || kinds[kind] != "" {
				t.Errorf("%s is of the kind %q, like %q", page, kind, kinds[kind])
			}
			kinds[kind] = page
		}
	}
	if len(kinds) < 13 {
		t.Errorf("only %v", kinds)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"version": 1, "qualified": "2026-01-02T03:04:05Z", "refuses_public": ["PRIVATE"], "lacks": ["P-521"], "sessions": 16}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		p, err := device.Parse(text)
		if err != nil {
			return
		}
		if text, err = p.Text(); err != nil {
			t.Fatal(err)
		}
		if again, err := device.Parse(text); err != nil || !slices.Equal(again.Lines(), p.Lines()) {
			t.Errorf("%s: %v", text, err)
		}
	})
}

func FuzzUnpackLabel(f *testing.F) {
	f.Add(device.PackLabel("code", "a_b.c-d", bytes.Repeat([]byte{0xff}, 16)))
	f.Fuzz(func(t *testing.T, label string) {
		if purpose, name, id, ok := device.UnpackLabel(label); ok && (len(id) != 16 || device.PackLabel(purpose, name, id) != label) {
			t.Errorf("%q is read as %s %s %x", label, purpose, name, id)
		}
	})
}

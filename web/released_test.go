package web_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	compat "github.com/oasdiff/oasdiff/checker"
	"github.com/oasdiff/oasdiff/diff"
	"github.com/oasdiff/oasdiff/load"

	"chancery/test/released"
)

// additions are the changes to a response that clients must tolerate: a new state or kind, or a new member. oasdiff reports new
// members because the schemas have additionalProperties: false, which is there so that tests find undocumented members.
var additions = map[string]bool{
	compat.ResponsePropertyEnumValueAddedId:  true,
	compat.ResponseMediaTypeEnumValueAddedId: true,
	compat.ResponseOptionalPropertyAddedId:   true,
	compat.ResponseRequiredPropertyAddedId:   true,
}

// Clients of the API of every release keep working: no route, parameter or member is gone, none has another type, and
// requests need nothing more. Other tests keep the description true to the routes and answers.
func TestReleasedAPI(t *testing.T) {
	const file = "openapi.yaml.gz"
	if release := released.Recording(); release != "" {
		zipped(t, "openapi.yaml", filepath.Join(released.Dir(t, release), file))
		return
	}

	now := described(t, "openapi.yaml")
	for _, release := range released.All(t) {
		was := filepath.Join(t.TempDir(), "openapi.yaml")
		unzipped(t, filepath.Join(released.Dir(t, release), file), was)
		changes, err := diff.GetFromSpecInfo(diff.NewConfig(), described(t, was), now)
		if err != nil {
			t.Fatal(err)
		}

		for _, c := range compat.CheckBackwardCompatibility(compat.NewConfig(compat.GetAllChecks()), changes) {
			if additions[c.GetId()] {
				continue
			}
			released.Differs(t, release, c.GetOperation()+" "+c.GetPath()+": "+c.GetUncolorizedText(compat.NewDefaultLocalizer()))
		}
	}
}

func described(t *testing.T, file string) *load.SpecInfo {
	t.Helper()
	info, err := load.NewSpecInfo(openapi3.NewLoader(), load.NewSource(file), load.WithFlattenAllOf())
	if err != nil {
		t.Fatal(err)
	}
	return info
}

func zipped(t *testing.T, from, to string) {
	t.Helper()

	text, err := os.ReadFile(from)
	if err != nil {
		t.Fatal(err)
	}

	var b bytes.Buffer
	w, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(text); err != nil {
		t.Fatal(err)
	}

	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(to, b.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

func unzipped(t *testing.T, from, to string) {
	t.Helper()

	f, err := os.Open(from)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	r, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}

	text, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(to, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

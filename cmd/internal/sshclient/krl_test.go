package sshclient

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/api"
	"chancery/sshca/krl"
	"chancery/sshca/sshapi"
	"chancery/test/kit/expect"
)

// serverWith answers with a list of the current revocations, and adds the expired ones if they are asked for.
func serverWith(current, expired []krl.Entry) Send {
	return func(_ context.Context, op api.Operation, _ []byte) (*http.Response, error) {
		list := krl.Of(current...)
		if strings.Contains(op.Path, sshapi.WithExpired) {
			list = krl.Of(append(list.Entries(), expired...)...)
		}
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(list.Marshal(9)))}, nil
	}
}

func TestAHostNeverLosesARevocation(t *testing.T) {
	type entries = []krl.Entry
	old := krl.Entry{CA: "ca", Serial: 1}
	later := krl.Entry{CA: "ca", Serial: 2}
	stolen := krl.Entry{Key: [32]byte{1}}
	own := krl.Of(old, stolen).Marshal(1)

	for name, c := range map[string]struct {
		file                   []byte
		current, expired, want entries
		reason                 string
	}{
		"a new revocation":            {own, entries{old, later, stolen}, nil, entries{old, later, stolen}, ""},
		"one has expired":             {own, entries{stolen}, entries{old}, entries{stolen}, ""},
		"one is lost":                 {own, entries{old}, nil, entries{old, stolen}, "chancery ssh import-krl"},
		"one is lost, and one is new": {own, entries{old, later}, nil, entries{later, old, stolen}, "lacks 1 of the revocations"},
		"a damaged file":              {own[:50], entries{old}, nil, entries{old}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			folder := t.TempDir()
			file := filepath.Join(folder, krlFile)
			if err := os.WriteFile(file, c.file, 0o600); err != nil {
				t.Fatal(err)
			}

			expect.Outcome(t, "the update", serverWith(c.current, c.expired).updateKRL(t.Context(), folder), c.reason)

			got, err := ownKRL(file)
			if err != nil {
				t.Fatal(err)
			}
			expect.Equal(t, "what the file lacks", krl.Of(c.want...).Without(got), nil)
			expect.Equal(t, "what it has in excess", got.Without(krl.Of(c.want...)), nil)
		})
	}
}

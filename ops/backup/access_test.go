package backup

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json/v2"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/hsmstore"
)

func TestHashOfTokenIsNeverReadable(t *testing.T) {
	app := admin.Machine{ID: "1", Name: "app", Kind: admin.MachineToken, Secret: [32]byte{1, 2, 3}}
	pepper := func(text string) Pepper { return func(context.Context) ([]byte, error) { return []byte(text), nil } }
	away := func(context.Context) ([]byte, error) { return nil, hsmstore.ErrUnavailable }
	for name, c := range map[string]struct {
		then, now Pepper
		returns   bool
	}{
		"same pepper":  {pepper("a"), pepper("a"), true},
		"other pepper": {pepper("a"), pepper("b"), false},
		"no pepper":    {away, pepper("a"), false},
	} {
		live := func(context.Context, time.Time) ([]admin.Machine, error) { return []admin.Machine{app}, nil }
		written, err := Access{Machines: live, Pepper: c.then}.machines(t.Context(), time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if text, err := json.Marshal(written); err != nil || bytes.Contains(text, base64.StdEncoding.AppendEncode(nil, app.Secret[:])) {
			t.Errorf("%s: %s, %v", name, text, err)
		}

		seal, err := c.now.cipher(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		got := written[0].restored(seal)
		if got.Subject() != app.Subject() || (got.Secret == app.Secret) != c.returns || got.Secret == [32]byte{} {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestOldManifestSaysWhatItLacks(t *testing.T) {
	for version, want := range map[int]bool{keysOnlyVersion: true, manifestVersion: false} {
		m := Manifest{Document: Document{Version: version}}
		if said := strings.Join(m.Lacks(), "\n"); strings.Contains(said, "chancery apply") != want {
			t.Errorf("version %d: %s", version, said)
		}
	}
}

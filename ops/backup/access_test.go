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
	"chancery/test/fake/stub"
	"chancery/test/kit/expect"
)

func TestHashOfTokenIsNeverReadable(t *testing.T) {
	app := admin.ServiceAccount{ID: "1", Name: "app", Kind: admin.ServiceAccountToken, Secret: [32]byte{1, 2, 3}}
	pepper := func(text string) Pepper { return func(context.Context) ([]byte, error) { return []byte(text), nil } }
	unavailable := func(context.Context) ([]byte, error) { return nil, hsmstore.ErrUnavailable }
	for name, c := range map[string]struct {
		then, now Pepper
		returns   bool
	}{
		"same pepper":  {pepper("a"), pepper("a"), true},
		"other pepper": {pepper("a"), pepper("b"), false},
		"no pepper":    {unavailable, pepper("a"), false},
	} {
		t.Run(name, func(t *testing.T) {
			live := func(context.Context, time.Time) ([]admin.ServiceAccount, error) {
				return []admin.ServiceAccount{app}, nil
			}
			written, err := Access{ServiceAccounts: stub.LiveServiceAccounts(live), Pepper: c.then}.serviceAccounts(t.Context(), time.Now())
			if err != nil {
				t.Fatal(err)
			}
			if text, err := json.Marshal(written); err != nil || bytes.Contains(text, base64.StdEncoding.AppendEncode(nil, app.Secret[:])) {
				t.Errorf("the manifest has %s, %v; want it without the hash of the token", text, err)
			}

			seal, err := c.now.cipher(t.Context())
			if err != nil {
				t.Fatal(err)
			}

			got := written[0].restored(seal)
			expect.Equal(t, "the restored machine: Subject", got.Subject(), app.Subject())
			if (got.Secret == app.Secret) != c.returns {
				t.Errorf("the restored machine: its secret is %x; want the earlier one: %t", got.Secret, c.returns)
			}
			if got.Secret == [32]byte{} {
				t.Error("the restored machine: its secret is all zeros")
			}
		})
	}
}

func TestOldManifestSaysWhatItLacks(t *testing.T) {
	for version, want := range map[int]bool{keysOnlyVersion: true, manifestVersion: false} {
		m := Manifest{Version: version}
		if said := strings.Join(m.Lacks(), "\n"); strings.Contains(said, "chancery apply") != want {
			t.Errorf("a manifest of version %d lacks %q, want the advice of chancery apply: %t", version, said, want)
		}
	}
}

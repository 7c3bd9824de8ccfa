package rest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/test/kit/expect"
	. "chancery/test/kit/webtest"
)

// Tiles have one spelling each; only the holder of the admin token sees them, and no shared cache may keep them.
func TestTiles(t *testing.T) {
	f := NewFixture(t)
	for path, want := range map[string]string{
		"entries/000": "0 256", "entries/x001/234": "1234 256", "entries/x001/x000/000.p/7": "1000000 7", "entries/255.p/255": "255 255",
		"0/000": strings.Repeat("\x00", 32*256), "0/x001/234.p/1": strings.Repeat("\x00", 32),
	} {
		w := f.Do(Call{Path: "/ledger/tile/" + path})
		h := w.Header()
		what := fmt.Sprintf("the tile %v", path)
		expect.Equal(t, what+": status", w.Code, 200)
		expect.Equal(t, what+": body", w.Body.String(), want)
		expect.Equal(t, what+": Cache-Control", h.Get("Cache-Control"),
			"private, max-age=31536000, immutable")
		expect.Equal(t, what+": Content-Type", h.Get("Content-Type"), "application/octet-stream")

		if w := f.Do(Call{Path: "/ledger/tile/" + path, NoToken: true}); w.Code != 401 {
			t.Errorf("%s without the token: %d", path, w.Code)
		}
		if w := f.Do(Call{Method: "HEAD", Path: "/ledger/tile/" + path}); w.Code != 200 || w.Body.Len() != 0 {
			t.Errorf("HEAD %s = %d with %d bytes, want 200 without a body", path, w.Code, w.Body.Len())
		}
	}

	for _, path := range []string{
		"", "0", "0/", "8/000", "00/000", "0/0", "0/0000", "0/x000/000", "0/001/000", "0/x001/", "0/000.p/0", "0/000.p/256", "0/000.p/01",
		"0/000.p/", "0/000.p/1/2", "0/+01", "0/-01",
		"entries/x001/x001/x001/x001/x001/x001/000", "data/000", "1/000", "0/x001/235", "../checkpoint", "0/000/",
	} {
		if w := f.Do(Call{Path: "/ledger/tile/" + path}); w.Code != 404 {
			t.Errorf("the tile %q: status %d, want 404", path, w.Code)
		}
	}
}

func TestNoCheckpointYet(t *testing.T) {
	f := NewFixture(t, func(c *Parts) {
		c.AuditLog.OnCheckpoint = func(context.Context) (string, error) { return "", audit.ErrNotFound }
	})
	WantProblem(t, f.Do(Call{Path: "/ledger/checkpoint", NoToken: true}), 404, "not-found")
}

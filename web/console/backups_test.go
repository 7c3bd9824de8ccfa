package console_test

import (
	"archive/zip"
	"bytes"
	"strings"
	"testing"

	"chancery/hsmstore"
	. "chancery/test/kit/consoletest"
)

// The page answers whether a restore would work, and offers the next step.
func TestCouldWeRestore(t *testing.T) {
	f := Busy(t)
	v := f.As(t, "bob")
	post := func(path string) []byte { return v.Post(path, "form_token", f.FormTokenOf(v)).Body.Bytes() }
	page := Has(t, v.Get("/console/backups"), 200, "Ready to restore?", "missing from the backup far (1): release-signing",
		"it has no manifest", `action="/console/backups/far/ask"`, "<dt>release-signing</dt><dd>Not on any backup HSM")
	if strings.Contains(page, "probe-hsm-a") || strings.Contains(page, "data-manifest") {
		t.Error("the page lists internal keys, or offers a manifest that would lack keys")
	}
	Has(t, v.Get("/console/"), 200, "missing from the backup far")

	f.BackupChecks = []hsmstore.BackupCheck{}
	if text := string(post("/console/backups/far/verify")); !strings.Contains(text, "1 of 1 key cannot be restored") {
		t.Errorf("an empty token: %s", text)
	}

	f.Backup.Missing = nil
	Has(t, v.Get("/console/backups"), 200, "No up-to-date manifest", `data-manifest="far"`)
	file := post("/console/backups/far/manifest")
	if archive, err := zip.NewReader(bytes.NewReader(file), int64(len(file))); err != nil || len(archive.File) != 2 {
		t.Fatalf("the download: %v", err)
	}
	if page := Has(t, v.Get("/console/backups"), 200, "Yes, from far"); strings.Contains(page, "No up-to-date manifest") {
		t.Error("the page still misses a manifest")
	}
}

func TestButtonsSayOnThePageWhatIsMissing(t *testing.T) {
	f := Busy(t)
	v := f.As(t, "bob")
	for fault, remedy := range map[error]string{
		hsmstore.ErrToken: "Connect the correct backup HSM", hsmstore.ErrPIN: "can lock the HSM", hsmstore.ErrModule: "fix its path",
	} {
		f.BackupFault = fault
		for _, button := range []string{"far/verify", "far/manifest", "spare/designate"} {
			Has(t, v.Post("/console/backups/"+button, "form_token", f.FormTokenOf(v)), 409,
				"Ready to restore?", `id="refused"`, fault.Error(), remedy)
		}
	}

	Lacks(t, Has(t, v.Get("/console/backups"), 200), `id="refused"`)
}

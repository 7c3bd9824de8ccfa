package console_test

import (
	"archive/zip"
	"bytes"
	"strings"
	"testing"

	"chancery/hsmstore"
	"chancery/ops/health"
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

func TestEveryScreenAgreesOnWhatCanBeRestored(t *testing.T) {
	f := Busy(t)
	v := f.As(t, "bob")
	const copies = "/console/keys/release-signing/copies"
	f.Backup.Missing = nil
	Has(t, v.Get(copies), 200, "not yet listed in a manifest")

	f.Backup.Manifest = health.Entry{Index: 11, At: Start}
	Has(t, v.Get(copies), 200, "Can be restored from the backup HSM")

	f.Backup.Failure = "no KEK"
	Has(t, v.Get(copies), 200, "Verification failed")
	Has(t, v.Get("/console/"), 200, "Incomplete")
	if page := Has(t, v.Get("/console/backups"), 200, "Verification failed"); strings.Contains(page, "data-manifest") {
		t.Error("the page offers a manifest for a backup HSM that fails")
	}

	f.Backup.Failure = ""
	f.LeftOut = map[string]string{"release-signing": "it was adopted: its maker has it"}
	Has(t, v.Get(copies), 200, "Needs vendor backup")
	Has(t, v.Get("/console/backups"), 200, `action="/console/backups/release-signing/confirm"`)
	v.Post("/console/backups/release-signing/confirm", "form_token", f.FormTokenOf(v))
	Has(t, v.Get(copies), 200, "Backed up by the vendor")
	Has(t, v.Get("/console/backups"), 200, "Yes, from far", "backup was confirmed")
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

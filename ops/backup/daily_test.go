package backup

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
)

// backupFaults stands for a cluster whose backups fail in ways that cannot be provoked on tokens in a test.
type backupFaults struct {
	recipients []hsmstore.RecipientRecord
	missing    []string
	err        error
}

func (f *backupFaults) Recipients(context.Context) ([]hsmstore.RecipientRecord, error) {
	return f.recipients, nil
}
func (f *backupFaults) MissingBackups(context.Context, string) ([]string, error) {
	return f.missing, nil
}
func (f *backupFaults) VerifyBackup(context.Context, string) ([]hsmstore.BackupCheck, error) {
	return nil, f.err
}

func newBackupJob(t *testing.T, f *backupFaults) *dailyJob {
	made := 0
	return &dailyJob{
		dir: t.TempDir(), keys: f, verify: f.VerifyBackup, log: slog.New(slog.DiscardHandler), proved: map[string]time.Time{},
		canBackUp: func() bool { return true },
		manifest: func(context.Context, string) (hsmapi.BackupManifest, error) {
			made++
			return hsmapi.BackupManifest{
				Name: fmt.Sprintf("far-20260101T0000%02dZ-%08x", made%60, made), Manifest: []byte("{}"), Proof: []byte("p"),
			}, nil
		},
	}
}

// Without a recipient, and with a file that a wrong clock or a crash left, there is an alarm or a manifest, never silence;
// while something is wrong no manifest is deleted.
func TestBackupJobIsNotSilent(t *testing.T) {
	f := &backupFaults{}
	j := newBackupJob(t, f)
	if err := j.run(t.Context(), time.Now()); err == nil || !strings.Contains(err.Error(), "--designate") {
		t.Errorf("nobody is designated: %v", err)
	}

	f.recipients = []hsmstore.RecipientRecord{{Name: "far"}}
	future := filepath.Join(j.dir, "far-20990101T000000Z-00000000"+ManifestSuffix)
	if err := os.WriteFile(future, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	f.missing = []string{"late"}
	for range backupsKept + 5 {
		if err := j.run(t.Context(), time.Now()); err == nil || !strings.Contains(err.Error(), "late") {
			t.Errorf("a key without a backup: %v", err)
		}
	}

	if all, err := List(j.dir, "far"); err != nil || len(all) != backupsKept+6 {
		t.Errorf("List = %d manifests, %v; want %d", len(all), err, backupsKept+6)
	}

	f.missing = nil
	if err := j.run(t.Context(), time.Now()); err != nil {
		t.Error(err)
	}
	if all, err := List(j.dir, "far"); err != nil || len(all) != backupsKept {
		t.Errorf("%d manifests are kept: %v", len(all), err)
	}
}

// The manifests of one recipient are not those of another whose name has the same prefix.
func TestManifestsOf(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{
		"far-20261125T000000Z-00000001", "far-abcdefghijklmnop-20261125T000000Z-00000002", "far-20261124T000000Z-00000003",
	} {
		if _, err := Save(dir, (hsmapi.BackupManifest{Name: name, Manifest: []byte("m"), Proof: []byte("p")})); err != nil {
			t.Fatal(err)
		}
	}

	got, err := List(dir, "far")
	if err != nil || len(got) != 2 || !strings.Contains(got[0], "20261124") {
		t.Errorf("List = %q, %v; want the two manifests of far, the older first", got, err)
	}
}

func TestNativeHSMsNeedNoBackupHSM(t *testing.T) {
	j := newBackupJob(t, &backupFaults{})
	j.canBackUp = func() bool { return false }
	if err := j.run(t.Context(), time.Now()); err != nil {
		t.Errorf("run() with only native HSMs = %v, want no alarm", err)
	}
}

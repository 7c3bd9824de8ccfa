package install

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/cmd/internal/config"
	"chancery/feature"
	"chancery/ops/backup/sets"
	"chancery/test/kit/expect"
)

func TestParseHostTakesWhatPeoplePaste(t *testing.T) {
	for text, want := range map[string]string{
		" CA.Lab.Internal. ": "ca.lab.internal", "https://ca.lab.internal/": "ca.lab.internal", "ca.lab:443": "ca.lab",
		"ca.lab:8443": "ca.lab:8443", "[fd00::1]": "[fd00::1]",
	} {
		got, err := ParseHost(text)
		expect.ErrorIs(t, "ParseHost("+text+")", err, nil)
		expect.Equal(t, "ParseHost("+text+")", got, want)
	}

	for _, text := range []string{"", "http://ca.lab", "ca.lab/acme", "*.lab", "ca lab", "ca.lab:0", "ada@ca.lab"} {
		_, err := ParseHost(text)
		expect.Error(t, "ParseHost("+text+")", err, "not a host name")
	}
}

func TestParseHSMRefusesAnIncompleteURI(t *testing.T) {
	for text, want := range map[string]string{
		"/opt/lib.so":                    "neither softhsm nor a URI",
		"pkcs11:module-path=/opt/lib.so": "put it in quotes",
		"pkcs11:module-path=/opt/lib.so;token=ca?pin-value=1234": "pin-value",
	} {
		_, err := ParseHSM(text)
		expect.Error(t, "ParseHSM("+text+")", err, want)
	}
}

func TestParseBackupRefusesWhatTheServerCannotReach(t *testing.T) {
	for text, want := range map[string]string{
		"backups": "begins with /", "/home/ada/backups": "cannot reach /home", "/mnt/../tmp": "cannot reach /tmp",
		"/mnt/100%": "systemd would interpret", "https://s3.example/bucket": "region=",
	} {
		_, err := ParseBackup(text)
		expect.Error(t, "ParseBackup("+text+")", err, want)
	}
}

// configOf returns the configuration that a plan writes.
func configOf(t *testing.T, p Plan, backup string) *config.Config {
	t.Helper()

	var err error
	p.Backup, err = ParseBackup(backup)
	expect.ErrorIs(t, "ParseBackup", err, nil)
	text, err := p.configuration("/usr/lib/softhsm/libsofthsm2.so")
	expect.ErrorIs(t, "writing the configuration", err, nil)

	cfg, err := config.ParseChecked(Draft, text)
	if err != nil {
		t.Fatalf("the configuration is refused: %v\n%s", err, text)
	}
	return cfg
}

func TestTrialHasTwoHSMsABackupHSMAndASigner(t *testing.T) {
	cfg := configOf(t, Plan{Host: "ca.lab", Features: feature.Only(), HSMs: []string{SoftHSM}}, "/mnt/other site: #1")

	expect.Equal(t, "the signer", cfg.HSM.Signer, config.PackagedSocket)
	expect.Equal(t, "the HSMs and backup HSMs", []int{len(cfg.HSM.Members), len(cfg.HSM.Backups)}, []int{2, 1})
	expect.Equal(t, "the SO PIN", cfg.HSM.Members[1].SOPIN, "file:/run/chancery-hsm/so-pins/beta-so-pin")
	expect.Equal(t, "the features", len(*cfg.Features), 0)
	expect.Equal(t, "the folder", cfg.Backup.To[0].Folder, "/mnt/other site: #1")
}

func TestPlanWithEveryChoice(t *testing.T) {
	const device = "pkcs11:module-path=/opt/lib.so;token=ca"
	cfg := configOf(t, Plan{
		Host: "ca.lab:8443", Database: LocalPostgreSQL, HSMs: []string{device}, OfflineHSM: SoftHSM, BackupHSM: SoftHSM, SplitSOPINs: true,
	}, "https://s3.example/bucket/ca/?region=osaka")

	var settings []string
	for _, m := range append(cfg.HSM.Members, cfg.HSM.Backups...) {
		settings = append(settings, strings.Join([]string{m.Name, m.PIN, m.SOPIN, m.Role}, " "))
	}
	expect.Equal(t, "the tokens", settings, []string{
		"alpha credential:alpha-pin shares: ", "vault shares: shares: offline",
		"far credential:far-pin file:/run/chancery-hsm/so-pins/far-so-pin ",
	})
	expect.Equal(t, "the listener", cfg.Listen.HTTPS, ":8443")
	expect.Equal(t, "the database", cfg.Database, "postgres://chancery@/chancery?host=/run/postgresql")
	expect.Equal(t, "the bucket", cfg.Backup.To[0].S3.Bucket+" "+cfg.Backup.To[0].S3.Prefix, "bucket ca/")
}

func TestLeftoversAreOnlyThisCAsSecrets(t *testing.T) {
	home := t.TempDir()
	write := func(name string, text []byte) string {
		path := filepath.Join(home, name)
		expect.ErrorIs(t, "creating the folder", os.MkdirAll(filepath.Dir(path), 0o700), nil)
		expect.ErrorIs(t, "writing "+name, os.WriteFile(path, text, 0o600), nil)
		return path
	}
	newUser := func(name string) quorum.Officer {
		key, err := admin.NewOfficerKey(name)
		expect.ErrorIs(t, "NewOfficerKey", err, nil)
		expect.ErrorIs(t, "saving the key", key.Save(filepath.Join(home, "ada", name+".pem")), nil)
		user, err := key.Officer()
		expect.ErrorIs(t, "Officer", err, nil)
		return user
	}

	cfg := configOf(t, Plan{Host: "ca.lab", HSMs: []string{SoftHSM}}, "/mnt")
	private, public, err := sets.NewKey()
	expect.ErrorIs(t, "NewKey", err, nil)
	foreign, _, err := sets.NewKey()
	expect.ErrorIs(t, "NewKey", err, nil)
	cfg.Backup.EncryptTo = []string{write("recovery.key.pub", public)}

	users := quorum.UserList{Officers: []quorum.Officer{newUser("alice")}}
	newUser("stranger")
	write("other.key", foreign)
	write("other-so-pin", []byte("1234"))
	want := []string{filepath.Join(home, "ada", "alice.pem"), write("ada/safe/far-so-pin", []byte("1234")), write("renamed.key", private)}

	expect.Equal(t, "the leftovers", FindLeftovers(cfg, []string{home, "/no/such/folder"}).Of(users), want)
}

func FuzzParse(f *testing.F) {
	f.Add("https://ca.lab:8443/", "/mnt/backups")
	f.Add("[fd00::1]", "https://s3.example/bucket/prefix?region=osaka")

	// Whatever is accepted reads back unchanged from the configuration.
	f.Fuzz(func(t *testing.T, hostText, backupText string) {
		host, err := ParseHost(hostText)
		if err != nil {
			return
		}
		backup, err := ParseBackup(backupText)
		if err != nil {
			return
		}

		text, err := Plan{Host: host, HSMs: []string{SoftHSM}, Backup: backup}.configuration("/lib.so")
		expect.ErrorIs(t, "writing the configuration", err, nil)
		if cfg, err := config.ParseChecked(Draft, text); err == nil {
			expect.Equal(t, "public_url", cfg.PublicURL, "https://"+host)
			expect.Equal(t, "the folder", cfg.Backup.To[0].Folder, backup.Folder)
		}
	})
}

func TestDatabaseURLMustWorkInTheUnit(t *testing.T) {
	for dsn, want := range map[string]string{
		"postgres://ca@db.example/ca?sslrootcert=/etc/chancery/db-ca.pem": "",
		"postgres://ca@db.example/ca?sslrootcert=system":                  "",
		"postgres://ca@db.example/ca?sslrootcert=/home/ada/db-ca.pem":     "cannot reach /home/ada/db-ca.pem",
		"postgres://ca@db.example/ca?sslkey=client.key":                   "cannot reach client.key",
		"postgres://ca:se?cret@db.example/ca":                             "has a password",
		"postgres://ca@db.example/ca?password=secret":                     "has a password",
	} {
		_, err := ParseDatabase(dsn)
		expect.Outcome(t, "ParseDatabase("+dsn+")", err, want)
	}
}

// Package install prepares a machine with the package for a new CA, so that nobody writes a configuration file by hand.
//
// A [Plan] holds the operator's answers. [Plan.Check] refuses what would fail later, and changes nothing. [Plan.Prepare] writes a draft
// of the configuration, the tokens and the recovery key. The caller then runs the ceremony on [Draft], and [Plan.Finish] makes the draft
// the configuration and starts the services. Until then the machine has no configuration file, so an interrupted installation is
// repeated, and keeps the secrets that it has generated.
//
// Everything here runs as root.
package install

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"chancery/cmd/internal/config"
	"chancery/dbstore"
	"chancery/feature"
	"chancery/hsmstore/hsmconfig"
)

// Plan says what a new machine is to have. Its texts are results of the Parse functions of this package.
type Plan struct {
	Host     string // NAME or NAME:PORT
	Features feature.Set
	Database string // "": SQLite; [LocalPostgreSQL]; or a URL

	// Each HSM is [SoftHSM] or a PKCS #11 URI. BackupHSM and OfflineHSM may be "".
	HSMs                  []string
	BackupHSM, OfflineHSM string
	SplitSOPINs           bool

	Backup      config.DestinationConfig
	RecoveryKey string // the file of its public half; "": generate a key
}

// The words that stand for what [Plan.Prepare] creates.
const (
	SoftHSM         = "softhsm"
	LocalPostgreSQL = "postgres"
)

// PackagedBackups is the folder for backups that the package creates.
const PackagedBackups = "/var/backups/chancery"

// The names of the HSMs in the configuration.
const (
	BackupHSMName  = "far"
	offlineHSMName = "vault"
)

var hsmNames = []string{"alpha", "beta", "gamma", "delta"}

// Token is one token of a plan.
type Token struct {
	Name    string
	Store   string // [SoftHSM] or a PKCS #11 URI
	Backup  bool
	Offline bool // its user PIN is replaced in the ceremony
	Split   bool // its SO PIN is replaced in the ceremony
}

// Tokens returns the tokens of the plan. SoftHSM as the only HSM stands for a complete trial: two tokens and a backup token.
func (p Plan) Tokens() (tokens []Token) {
	stores, backup := p.HSMs, p.BackupHSM
	if slices.Equal(stores, []string{SoftHSM}) {
		stores = []string{SoftHSM, SoftHSM}
		if backup == "" {
			backup = SoftHSM
		}
	}

	for i, store := range stores {
		tokens = append(tokens, Token{Name: hsmNames[i], Store: store, Split: p.SplitSOPINs})
	}
	if p.OfflineHSM != "" {
		// Anyone with its SO PIN could set a new user PIN, so that is always split.
		tokens = append(tokens, Token{Name: offlineHSMName, Store: p.OfflineHSM, Offline: true, Split: true})
	}
	if backup != "" {
		tokens = append(tokens, Token{Name: BackupHSMName, Store: backup, Backup: true})
	}
	return tokens
}

// PINFile returns the name of the file with the token's user PIN.
func (t Token) PINFile() string { return t.Name + "-pin" }

// SOPINFile returns the name of the file with the token's SO PIN.
func (t Token) SOPINFile() string { return config.SOPINFile(t.Name) }

// ParseHost reads the CA's host name, which may have a port or be pasted as a URL.
func ParseHost(text string) (string, error) {
	text = strings.ToLower(strings.TrimSpace(text))
	wrong := fmt.Errorf("%q is not a host name such as ca.example.internal, or one with a port", text)

	u, err := url.Parse("https://" + strings.TrimSuffix(strings.TrimPrefix(text, "https://"), "/"))
	if err != nil || u.Path != "" || u.RawQuery != "" || u.Fragment != "" || u.User != nil {
		return "", wrong
	}
	name, err := config.HostName(strings.TrimSuffix(u.Hostname(), "."))
	if err != nil {
		return "", wrong
	}

	port := 443
	if u.Port() != "" {
		if port, err = strconv.Atoi(u.Port()); err != nil || port < 1 || port > 65535 {
			return "", wrong
		}
	}
	return strings.TrimSuffix(net.JoinHostPort(name.Value, strconv.Itoa(port)), ":443"), nil
}

// ParseHSM reads [SoftHSM] or a PKCS #11 URI.
func ParseHSM(text string) (string, error) {
	text = strings.TrimSpace(text)
	if strings.EqualFold(text, SoftHSM) {
		return SoftHSM, nil
	}
	if !strings.HasPrefix(text, "pkcs11:") {
		return "", fmt.Errorf("%q is neither softhsm nor a URI such as pkcs11:module-path=/opt/vendor/libpkcs11.so;token=ca", text)
	}

	token, err := hsmconfig.Settings{Name: hsmNames[0], URI: text, PIN: "credential:pin"}.HSM(config.NoPINs())
	if err != nil {
		return "", err
	}
	if !filepath.IsAbs(token.Module) || token.TokenLabel+token.TokenSerial == "" {
		return "", errors.New("the URI needs module-path=/PATH, and token=LABEL or serial=NUMBER; in a shell, put it in quotes")
	}
	return text, nil
}

// ParseDatabase reads sqlite, [LocalPostgreSQL] or the URL of a PostgreSQL database.
func ParseDatabase(text string) (string, error) {
	text = strings.TrimSpace(text)
	switch word := strings.ToLower(text); {
	case word == "sqlite":
		return "", nil
	case word == LocalPostgreSQL, word == "postgresql":
		return LocalPostgreSQL, nil
	case strings.HasPrefix(text, "postgres://"), strings.HasPrefix(text, "postgresql://"):
		return text, checkDatabaseURL(text)
	}
	return "", errors.New("write sqlite, postgres for this machine's PostgreSQL server, or postgres://USER@HOST/DATABASE")
}

// checkDatabaseURL refuses what would expose a password, or work for the ceremony and then fail in the server's unit.
func checkDatabaseURL(dsn string) error {
	if dbstore.HasPassword(dsn) {
		return errors.New("the URL has a password, which would go into the configuration file; " + dbstore.PasswordAdvice)
	}

	for _, file := range dbstore.FilesOf(dsn) {
		if !filepath.IsAbs(file) || hiddenFolderOf(file) != "" {
			return fmt.Errorf("the server cannot reach %s; copy it to /etc/chancery, and write its full path", file)
		}
	}
	return nil
}

// hiddenFolderOf returns the entry of [hiddenFolders] that contains a path, or "".
func hiddenFolderOf(path string) string {
	for _, hidden := range hiddenFolders {
		if strings.HasPrefix(filepath.Clean(path)+"/", hidden+"/") {
			return hidden
		}
	}
	return ""
}

// hiddenFolders are those that the server's unit cannot reach: ProtectHome, PrivateTmp and PrivateDevices in systemd.exec(5).
var hiddenFolders = []string{"/home", "/root", "/run/user", "/tmp", "/var/tmp", "/dev"}

// ParseBackup reads a folder, or a bucket as https://ENDPOINT/BUCKET[/PREFIX]?region=REGION.
func ParseBackup(text string) (config.DestinationConfig, error) {
	text = strings.TrimSpace(text)
	to := config.DestinationConfig{Name: "other-site"}

	if filepath.IsAbs(text) {
		to.Folder = filepath.Clean(text)
		if hidden := hiddenFolderOf(to.Folder); hidden != "" {
			return to, fmt.Errorf("the server cannot reach %s; name a folder elsewhere, such as below /mnt", hidden)
		}
		if strings.ContainsAny(to.Folder, "\"\\%\n") {
			return to, errors.New(`the folder's name must have none of the characters " \ %, which systemd would interpret`)
		}
		return to, nil
	}

	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" || u.User != nil || strings.Trim(u.Path, "/") == "" || u.Query().Get("region") == "" {
		return to, errors.New("write a folder that begins with /, or an S3 bucket as https://ENDPOINT/BUCKET?region=REGION")
	}
	bucket, prefix, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	to.S3 = &config.S3Config{Endpoint: "https://" + u.Host, Region: u.Query().Get("region"), Bucket: bucket, Prefix: prefix}
	return to, nil
}

package install

import (
	"cmp"
	_ "embed"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"text/template"

	"chancery/cmd/internal/config"
	"chancery/hsmstore/hsmconfig"
)

// Draft is the configuration file until the CA exists. It has the final file's name, under which it goes into the first backup.
var Draft = filepath.Join(filepath.Dir(config.InstalledFile), "new", filepath.Base(config.InstalledFile))

// recoveryKeyFile has the public half of the recovery key.
var recoveryKeyFile = filepath.Join(filepath.Dir(config.InstalledFile), RecoveryKeyName+".pub")

// localDatabase is reached through PostgreSQL's socket, where the server's user needs no password.
const localDatabase = "postgres://" + config.ServerUser + "@/" + config.ServerUser + "?host=/run/postgresql"

//go:embed chancery.yaml.tmpl
var configurationText string

// A string as Go quotes it is a double-quoted scalar of YAML 1.2 §7.3.1.
var configuration = template.Must(template.New("").Funcs(template.FuncMap{"quote": strconv.Quote}).Parse(configurationText))

// tokenSettings is an entry of hsm.members or hsm.backups.
type tokenSettings struct{ Name, URI, PIN, SOPIN, Role string }

// configuration returns the text of the configuration file. softHSM is the path of SoftHSM's module.
func (p Plan) configuration(softHSM string) (string, error) {
	_, port, _ := net.SplitHostPort(p.Host) // without a port, the result is ""
	values := struct {
		Plan
		Port, DatabaseURL, Socket, RecoveryKeyFile string
		Members, Backups                           []tokenSettings
	}{Plan: p, Port: cmp.Or(port, "443"), DatabaseURL: p.Database, Socket: config.PackagedSocket, RecoveryKeyFile: recoveryKeyFile}

	if p.Database == LocalPostgreSQL {
		values.DatabaseURL = localDatabase
	}
	for _, t := range p.Tokens() {
		if t.Backup {
			values.Backups = append(values.Backups, t.settings(softHSM))
		} else {
			values.Members = append(values.Members, t.settings(softHSM))
		}
	}

	var text strings.Builder
	err := configuration.Execute(&text, values)
	return text.String(), err
}

func (t Token) settings(softHSM string) tokenSettings {
	s := tokenSettings{Name: t.Name, URI: t.Store, PIN: "credential:" + t.PINFile(), SOPIN: "file:" + config.SignerSOPINs + t.SOPINFile()}
	if t.Store == SoftHSM {
		s.URI = "pkcs11:module-path=" + softHSM + ";token=ca-" + t.Name
	}
	if t.Split {
		s.SOPIN = hsmconfig.SharesPIN
	}
	if t.Offline {
		s.PIN = hsmconfig.SharesPIN
		s.Role = "offline"
	}
	return s
}

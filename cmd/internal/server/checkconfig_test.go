package server

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"chancery/cmd/internal/config"
	"chancery/test/kit/expect"
)

func loadSettings(t *testing.T, members, more string) (*config.Config, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "chancery.yaml")
	text := fmt.Sprintf("public_url: https://ca.example\nhsm: {members: [%s]}\n%s\n", members, more)
	expect.Outcome(t, "writing the settings", os.WriteFile(file, []byte(text), 0o600), "")
	return config.LoadChecked(file)
}

func TestCheckSettingsRefusesWhatAServerWould(t *testing.T) {
	const good = "{name: a, module: /m.so, token: t, pin: 'credential:p'}"
	const oidc = "oidc: {issuer: 'https://id.example', client_id: ca, client_secret: 'credential:s', roles: {pki: [%s]}}"

	for name, c := range map[string]struct{ members, more, refusal string }{
		"good":                  {good, fmt.Sprintf(oidc, "auditor"), ""},
		"chat reference":        {good, "notices: {targets: [{name: chat, url: 'credential:chat', format: slack}]}", ""},
		"HSM name":              {"{name: HSM 2, module: /m.so, token: t, pin: 'credential:p'}", "", "must be 1 to 63"},
		"HSM twice":             {good + ", " + good, "", "appears twice"},
		"only checkpoints":      {"{name: a, module: /m.so, token: t, pin: 'credential:p', role: checkpoint}", "", "every HSM has a role"},
		"port":                  {good, "listen: {https: ':99999'}", "is not an address"},
		"one port twice":        {good, "listen: {admin: '127.0.0.1:443'}", "listen.https has port 443 too"},
		"one port on two hosts": {good, "listen: {https: '127.0.0.2:443', admin: '127.0.0.1:443'}", ""},
		"ACME names":            {good, "acme: {names: {permit: ['*.corp']}}", "neither a lower-case domain"},
		"resolver":              {good, "acme: {validation: {resolvers: [dns]}}", "is not a host:port"},
		"network":               {good, "signing: {allow_networks: [intranet]}", "signing.allow_networks"},
		"OIDC role":             {good, fmt.Sprintf(oidc, "boss"), "oidc.roles.pki"},
		"workload":              {good, "signing: {workloads: [{issuer: 'https://ci.example', roles: [signer]}]}", "chancery connect"},
	} {
		cfg, err := loadSettings(t, c.members, c.more)
		if err == nil {
			err = CheckSettings(cfg)
		}
		expect.Outcome(t, name, err, c.refusal)
	}
}

func TestCheckMachineNamesMissingFiles(t *testing.T) {
	const state = "database: sqlite:/absent/db/ca.db\nledger: {journal: /absent/journal/intents}"
	cfg, err := loadSettings(t, "{name: a, module: /absent/m.so, token: t, pin: 'file:/absent/pin'}", state)
	expect.Outcome(t, "LoadChecked", err, "")
	expect.Error(t, "CheckMachine", CheckMachine(cfg), "there is no file /absent/m.so\nthere is no file /absent/pin")
	expect.Error(t, "CheckMachine", CheckMachine(cfg), "there is no folder /absent/db\nthere is no folder /absent/journal")
}

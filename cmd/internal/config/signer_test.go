package config_test

import (
	"testing"

	"chancery/cmd/internal/config"
	"chancery/test/kit/expect"
)

func TestANewCAMustChooseItsSigner(t *testing.T) {
	for setting, want := range map[string]string{"": "hsm.signer is missing", "child": "", config.PackagedSocket: ""} {
		var c config.Config
		c.HSM.Signer = setting
		expect.Outcome(t, "CheckSignerChosen with "+setting, c.CheckSignerChosen(), want)
	}
}

func TestOnlyTheServerUsesTheChildSigner(t *testing.T) {
	var c config.Config
	c.Ledger.Journal = "/journal/intents"

	expect.Equal(t, "a command's socket", c.Signer().Socket, "")
	expect.Equal(t, "the server's socket", c.ForServer().Signer().Socket, "/journal/signer.socket")
	expect.Equal(t, "the folder of the workers' journals", c.WorkerFolder(), "/journal")
}

package config

import (
	"os"
	"testing"

	"chancery/test/kit/expect"
)

// A refusal of the settings names their file. They are only read here: checking them would open the files that they name.
func FuzzParse(f *testing.F) {
	for _, file := range []string{"../../../deploy/chancery.yaml", "../../../deploy/compose/chancery.yaml"} {
		seed, err := os.ReadFile(file)
		expect.Outcome(f, "reading a seed", err, "")
		f.Add(seed)
	}
	f.Add([]byte("features: acme\nlisten: {https: }\nhsm: {members: [&a {name: x}, *a]}\n"))

	f.Fuzz(func(t *testing.T, text []byte) {
		c, err := parseConfig("some.yaml", text)
		if err != nil {
			expect.Error(t, "parseConfig", err, "config some.yaml: ")
			return
		}

		c.fillDefaults()
		if c.Database == "" || c.Ledger.Journal == "" {
			t.Errorf("%q has the database %q and the journal %q, want both set", text, c.Database, c.Ledger.Journal)
		}
	})
}

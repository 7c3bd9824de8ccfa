package signer

import (
	"encoding/json/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/test/kit/expect"
	"chancery/test/kit/site"
	"chancery/test/released"
)

// startWithoutTimestampKey starts the CA that 0.5.0 has recorded. Every later CA has a timestamp key from its genesis.
func startWithoutTimestampKey(t *testing.T) *site.WithSigner {
	t.Helper()

	p := site.NewWithSigner(t)
	p.Unpack(filepath.Join(released.Dir(t, "1570e52"), "signer.tar.gz"))

	var facts struct{ Recorded time.Time }
	if err := json.Unmarshal(must(os.ReadFile(filepath.Join(p.Dir, "facts.json"))), &facts); err != nil {
		t.Fatal(err)
	}
	p.StartClockAt(facts.Recorded.Add(time.Second))

	p.StartSigner()
	p.Start()
	expect.Lacks(t, "key list", p.Run(0, "key", "list"), "timestamp")
	return p
}

func TestNextSigningKeyBringsTheTimestampKey(t *testing.T) {
	t.Parallel()

	// Each function returns the command that requests the key "next".
	for way, command := range map[string]func(p *site.WithSigner) []string{
		"import": func(p *site.WithSigner) []string {
			wrapping := filepath.Join(p.Dir, "wrap.pem")
			session := strings.Fields(p.Run(0, "key", "import-session", "--hsm", "alpha", "--out", wrapping))[1]
			blob, public := wrapNewKey(p, wrapping)
			return []string{"key", "import", "next", "--purpose", "document", "--session", session, "--blob", blob,
				"--mechanism", "RSA-OAEP", "--public-key", public}
		},
		"adopt": func(p *site.WithSigner) []string {
			foreignKey(p, "alpha", "next", "0badc0de")
			return []string{"key", "adopt", "next", "--hsm", "alpha", "--cka-id", "0badc0de", "--purpose", "document",
				"--algorithm", "P-256", "--accept", "DECRYPT=true,MODIFIABLE=true,UNWRAP=true,WRAP=true"}
		},
		"connect": func(*site.WithSigner) []string {
			return []string{"connect", "next", "--for", "github", "--key", "next", "--repository", "example/app", "--tags", "v*"}
		},
	} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			p := startWithoutTimestampKey(t)

			_, shown := decide(p, command(p)...)

			expect.Contains(t, "the request", shown, "timestamp")
			expect.Equal(t, "the purpose of the key timestamp", p.Key("timestamp").Purpose, "timestamp")
		})
	}
}

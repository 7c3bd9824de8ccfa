//go:build unix

package signclient_test

import (
	"os"
	"testing"

	"chancery/formats"
	"chancery/signing/signclient"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

const helloScript = "Write-Output 'hello'\r\n"

// signScript signs hello.ps1, and reports whether the server was asked for a signature.
func signScript(t *testing.T, flags ...string) (asked bool, said string) {
	own := softsigner.New(t, "P-256")
	s := &server{t: t, shown: own, signs: own, change: func(*formats.Statement) { asked = true }}
	_, said = command(t, signclient.SignCommand(s, "release"), append([]string{"hello.ps1"}, flags...)...)
	return asked, said
}

func TestOutputOfAnotherKindIsRefusedBeforeSigning(t *testing.T) {
	const key = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"
	for _, c := range []struct {
		file, content string
		flags         []string
		reason        string
	}{
		{"carol.pem", key, []string{"--out", "carol.pem"}, "has a private key"},
		{"notes.txt", "notes", []string{"--out", "notes.txt"}, "is not a file like hello.ps1"},
		{"hello.ps1.p7s", "\x30\x2e\x02\x01\x00", []string{"--detached"}, "is not a CMS signature"},
	} {
		t.Chdir(t.TempDir())
		expect.ErrorIs(t, "writing the script", os.WriteFile("hello.ps1", []byte(helloScript), 0o600), nil)
		expect.ErrorIs(t, "writing "+c.file, os.WriteFile(c.file, []byte(c.content), 0o600), nil)

		asked, said := signScript(t, c.flags...)
		expect.Contains(t, "sign over "+c.file, said, c.reason)
		expect.Equal(t, "the server was asked", asked, false)
	}
}

func TestOutputIsAsPrivateAsItsSourceAndIsReplacedByTheNextRun(t *testing.T) {
	for out, flags := range map[string][]string{"signed.ps1": {"--out", "signed.ps1"}, "hello.ps1.p7s": {"--detached"}} {
		t.Chdir(t.TempDir())
		expect.ErrorIs(t, "writing the script", os.WriteFile("hello.ps1", []byte(helloScript), 0o600), nil)

		for range 2 {
			_, said := signScript(t, flags...)
			expect.Contains(t, "sign", said, "audit log entry")
		}

		info, err := os.Stat(out)
		expect.ErrorIs(t, "Stat", err, nil)
		expect.Equal(t, "the mode of "+out, info.Mode(), 0o600)
	}
}

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/expect"
)

// RunWatch lets the tests with forged ledgers run a watch in their own process.
var RunWatch = runWatch

func TestFolderNamedWatchIsVerified(t *testing.T) {
	export, err := filepath.Abs("../../verifier/check/testdata/small")
	expect.ErrorIs(t, "finding the export", err, nil)
	t.Chdir(t.TempDir())

	says := func(want int, text string, args ...string) {
		t.Helper()
		var out bytes.Buffer
		expect.Equal(t, "the exit code of "+strings.Join(args, " "), run(args, &out, &out), want)
		expect.Contains(t, "the output", out.String(), text)
	}
	says(exitError, "usage: chancery-verify watch", "watch")

	expect.ErrorIs(t, "copying the export", os.CopyFS("watch", os.DirFS(export)), nil)
	says(exitError, "watch: --ledger is missing", "watch")
	says(exitOK, `"ok":true`, "--json", "--any-ledger", "watch")
	says(exitError, "cert.pem: no such file", "watch", "cert.pem")
	says(exitOK, "usage: chancery-verify watch", "watch", "--help")
}

func TestWatchUsage(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(tokenVariable, "")
	expect.ErrorIs(t, "writing a token", os.WriteFile("token", []byte("secret\n"), 0o600), nil)
	expect.ErrorIs(t, "writing a text", os.WriteFile("text", []byte("two words\n"), 0o600), nil)

	// Each line is refused before the server is asked.
	valid := "watch --server https://127.0.0.1:1 --state state --token-file token --ledger " + strings.Repeat("Ab", 32) + " "
	for line, says := range map[string]string{
		"watch --once": "needs --server, --ledger and --state",
		strings.Replace(valid, "--token-file token", "--once", 1): "CHANCERY_TOKEN",

		valid + "--token secret":              "not defined",
		valid + "--token-file text":           "one line without spaces",
		valid + "--ledger e43a73434bf264af":   "all 64",
		valid + "--server http://ca.invalid":  "must begin with https",
		valid + "--server ca.invalid":         "must be a URL",
		valid + "--roots text":                "only certificates",
		valid + "--state token":               "not a folder",
		valid + "--name a.example b.example":  "once for each value",
		valid + "--name a.example,b.example":  "must be one domain",
		valid + "--name *.example":            "includes its subdomains",
		valid + "--name=":                     "--name is empty",
		valid + "--key a,b":                   "name of one key",
		valid + "--self-tests":                "needs --key",
		valid + "--from yesterday":            "number of an entry",
		valid + "--interval 0s":               "above 0",
		valid + "--once --listen 127.0.0.1:0": "does not work with --once",
		valid + "--listen 127.0.0.1:0":        "needs --witness-name",
		valid + "--witness-name a+b":          "name of a witness",
		valid + "--accept-recovery 7":         "nothing to accept",

		valid + "--webhook-format slack":                                    "need --webhook",
		valid + "--webhook file:none":                                       "no such file",
		valid + "--webhook https://127.0.0.1:1 --webhook-format irc":        "is not a format",
		valid + "--webhook https://127.0.0.1:1 --webhook-secret-file token": "whsec_",
	} {
		var out bytes.Buffer
		expect.Equal(t, "the exit code of "+line, run(strings.Fields(line), &out, &out), exitError)
		expect.Contains(t, "the output of "+line, out.String(), says)
	}
}

func TestSecretIsReadAsPeopleWriteIt(t *testing.T) {
	for name, content := range map[string]string{
		"plain": "ab", "with CRLF": "ab\r\n", "with a byte order mark": "\ufeffab\n", "in UTF-16": "\xff\xfea\x00b\x00\r\x00\n\x00",
	} {
		file := filepath.Join(t.TempDir(), "token")
		expect.ErrorIs(t, "writing the file", os.WriteFile(file, []byte(content), 0o600), nil)

		token, err := readSecret(file)
		expect.ErrorIs(t, name, err, nil)
		expect.Equal(t, name, token, "ab")
	}
}

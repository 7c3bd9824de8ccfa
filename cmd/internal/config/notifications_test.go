package config

import (
	"os"
	"strings"
	"testing"

	"chancery/test/kit/manual"
)

// The examples in the manual are valid as written.
func TestExamplesOfNotices(t *testing.T) {
	var raw []byte
	for _, page := range []string{"../../../docs/operating/monitoring.md", "../../../docs/certificates/revocation.md"} {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		raw = append(raw, text...)
	}

	found := 0
	for _, block := range manual.Find("(?ms)^```yaml\n(.*?)^```$", string(raw)) {
		if !strings.HasPrefix(block, "notices:") && !strings.HasPrefix(block, "publish:") {
			continue
		}

		found++
		c, err := parseConfig("example.yaml", []byte(block))
		if err == nil {
			err = c.checkNotifications()
		}
		if err != nil {
			t.Errorf("%v in\n%s", err, block)
		}
	}

	if found != 2 {
		t.Errorf("found %d examples, want 2", found)
	}
}

func TestMistakesOfNotices(t *testing.T) {
	for text, want := range map[string]string{
		"notices: {targets: [{name: a, urll: x}]}": `line 1, column 31: unknown field "urll"`,
		"notices: {targets: [{name: a}]}": "notices.targets[0] (a): " +
			"give either url and secret, or smtp",
		"notices: {targets: [{name: a b, url: 'https://x', secret: 'env:X'}]}": "name must be a short, unique word",
		"notices: {targets: [{name: a, url: 'https://x'}]}":                    "secret: it is missing; allowed: file:PATH",
		"notices: {targets: [{name: a, url: 'ftp://x', secret: 'env:X'}]}":     "url: it must be an https URL",
		"notices: {targets: [{name: a, url: 'https://x', secret: 'env:X', events: [x]}]}": "events: \"x\" is unknown; " +
			"allowed: certificate.issued",
		"notices: {targets: [{name: a, smtp: {address: 'x:25', from: a@b, to: [\"a@b\\r\\n" +
			"Bcc: c@d\"]}}]}": "smtp.to[0]:",
		"notices: {targets: [{name: a, smtp: {address: 'x:25', security: none, username: u, password: " +
			"'env:X', from: a@b, to: [a@b]}}]}": "sends the password in clear",
		"notices: {targets: [{name: a, url: 'https://x', format: teams, secret: 'env:X'}]}": "teams does not check signatures",
		"notices: {targets: [{name: a, url: 'https://x', format: irc, secret: 'env:X'}]}": "format: \"irc\" is unknown; allowed: " +
			"standard, slack, teams",
		"notices: {allow_networks: [x]}":              "notices.allow_networks[0]: \"x\" is not a network",
		"owners: [{names: [example.com], target: a}]": "owners[0].target: notices.targets names no \"a\"",
		"owners: [{target: a}]":                       "owners[0].names is empty",
		"{notices: {targets: [{name: a, url: 'https://x', secret: 'env:X'}]}, owners: [{names: " +
			"['*.x'], target: a}]}": "owners[0].names[0]: \"*.x\" is not a domain",
		"publish: {targets: [{name: a}]}":            "give one of url, s3 and folder",
		"publish: {targets: [{name: a, folder: x}]}": "must begin with /",
		"publish: {targets: [{name: a, url: 'https://x', username: u}]}": "username and password " +
			"must be set together",
		"publish: {targets: [{name: a, s3: {endpoint: 'https://x', bucket: b, secret_key: 'env:X'}}]}": "s3.region: it is missing",
	} {
		c, err := parseConfig("x.yaml", []byte(text))
		if err == nil {
			err = c.checkNotifications()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

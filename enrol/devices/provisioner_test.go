package devices_test

import (
	"slices"
	"strings"
	"testing"

	"chancery/enrol/devices"
	"chancery/test/kit/expect"
)

const intune = `"intune": {"tenant": "corp.example", "client_id": "1"`

// mistakes are provisioners that cannot work, with a part of what their author is told.
var mistakes = map[string]string{
	`"names": ["*"]`:                                        "protocols must list",
	`"protocols": ["cmp"], "names": ["*"]`:                  "protocols must list",
	`"protocols": ["est"]`:                                  "names is empty",
	`"protocols": ["est"], "names": ["dns:{serial}.x"]`:     "cannot have placeholders in braces",
	`"protocols": ["est"], "names": ["*"], "challenge": ""`: "challenge",

	`"protocols": ["est"], "names": ["*"], "scep": {"allow_des": true}`:                                "add scep",
	`"protocols": ["scep"], "names": ["*"], "scep": {"send": "all"}`:                                   "scep.send",
	`"protocols": ["scep"], "names": ["*"], "service_accounts": {"requesters": ["machine:*"]}`:         "add est",
	`"protocols": ["est"], "names": ["*"], "manufacturers": [null]`:                                    "empty",
	`"protocols": ["est"], "names": ["*"], "manufacturers": [{"roots": "x"}]`:                          "roots",
	`"protocols": ["scep"], "names": ["*"], "jamf": {"requesters": ["machine:*"], "names": ["dns:a"]}`: "the same",

	`"protocols": ["scep"], "names": ["*"], "jamf": {"requesters": ["machine:*"], "names": ["dns:{name}"]}`: "no {name}",
	`"protocols": ["scep"], "names": ["*"], "renewal": true, ` + intune + `}`:                               "Intune decides",
	`"protocols": ["scep"], "names": ["*"], ` + intune + `, "login_url": "http://login.example"}`:           "https://",
}

func TestMistakesAreNamed(t *testing.T) {
	for members, want := range mistakes {
		_, err := devices.Read("p", []byte("{"+members+"}"))
		expect.Error(t, "Read of "+members, err, want)
	}
}

func FuzzRead(f *testing.F) {
	for members := range mistakes {
		f.Add("{" + members + "}")
	}
	f.Add(`{"protocols": ["scep"], "names": ["*"], ` + intune + `}}`)
	f.Fuzz(func(t *testing.T, text string) {
		p, err := devices.Read("p", []byte(text))
		if err == nil && p.Intune != nil && !slices.Equal(slices.Compact(p.Requesters()), []string{"scep:p/intune"}) {
			t.Errorf("%s has other ways than Intune: %v", text, p.Requesters())
		}
	})
}

// FuzzIdentity shows that an invitation gives the names that were checked, though it stores them as lines.
func FuzzIdentity(f *testing.F) {
	for _, text := range []string{"A.example", "::1", "upn:jane@corp.example", "subject:cn=Doe, Jane", "subject:CN=a\ndns:b", "urn:a:b"} {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		id, err := devices.ReadIdentity([]string{text})
		if err != nil {
			return
		}
		again, err := devices.ReadIdentity(strings.Split(strings.Join(id.Texts(), "\n"), "\n"))
		if err != nil || !slices.Equal(again.Texts(), id.Texts()) {
			t.Errorf("the identity %q is read again as %q, %v; want it unchanged", id.Texts(), again.Texts(), err)
		}
	})
}

func TestReadRefusesServiceAccountsWithoutRequesters(t *testing.T) {
	text := strings.Replace(provisionerPolicy, `"machine:sw*"`, "", 1)
	expect.Error(t, "Read", errOf(devices.Read("p", []byte(text))), "service_accounts: requesters is empty")
}

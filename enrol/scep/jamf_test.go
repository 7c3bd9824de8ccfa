package scep

import (
	"strings"
	"testing"

	"chancery/enrol/devices"
)

// FuzzJamfEvent shows that whatever Jamf says of a device fills one place of one name.
func FuzzJamfEvent(f *testing.F) {
	f.Add(`{"webhook": {"webhookEvent": "SCEPChallenge"}, "event": {"targetDevice": {"serialNumber": "C02X", "username": "jane"}}}`)
	f.Add(`{"webhook": {"webhookEvent": "SCEPChallenge"}, "event": {"device": {"serialNumber": "a.b", "username": "a@b.example"}}}`)

	f.Fuzz(func(t *testing.T, text string) {
		values, err := readJamfEvent([]byte(text))
		if err != nil {
			return
		}
		id, err := devices.Templates{"dns:{serial}.example", "upn:{username}@corp.example"}.Fill(values)
		if err != nil {
			return
		}

		host, user := id.Names[0].Value, id.Names[1].Value
		if len(id.Texts()) != 2 || strings.Count(host, ".") != 1 || strings.Count(user, "@") != 1 ||
			!strings.HasSuffix(user, "@corp.example") {
			t.Errorf("the names are %v, want one host directly below example and one user at corp.example", id)
		}
	})
}

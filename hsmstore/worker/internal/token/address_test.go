package token

import (
	"testing"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/tokentest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func TestFindRefusesAnotherToken(t *testing.T) {
	tier.Real(t)
	module, _ := tokentest.New(t)
	_, info, err := FindSlot(module, tokentest.Label, "")
	if err != nil {
		t.Fatal(err)
	}

	_, _, err = Address{Label: tokentest.Label + " (UserPIN)", LabelDecides: true}.Find(module)
	expect.Outcome(t, "Find with the label of an older OpenSC", err, "")

	for reason, address := range map[string]Address{
		"":                  {Label: tokentest.Label, Serial: SerialOf(info), LabelDecides: true},
		`and not "other"`:   {Label: "other", Serial: SerialOf(info), LabelDecides: true},
		"other is enrolled": {Label: tokentest.Label, Serial: "other"},
		"not native is enrolled": {
			Label: tokentest.Label, Serial: "not native", DeviceSettings: protocol.DeviceSettings{Replacement: protocol.AnySerial},
		},
	} {
		_, _, err := address.Find(module)
		expect.Outcome(t, "Find", err, reason)
	}
}

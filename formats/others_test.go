package formats_test

import (
	"testing"

	"chancery/formats"
	"chancery/test/kit/expect"
)

func TestQuoteName(t *testing.T) {
	for name, want := range map[string]string{
		`CN=Code signing\, key rec`: `"CN=Code signing\, key rec"`,
		"CN=a\x1b[2J":               `"CN=a\x1b[2J"`,
	} {
		expect.Equal(t, "QuoteName of "+want, formats.QuoteName(name), want)
	}
}

package acme

import (
	"strings"
	"testing"

	"chancery/acme/acmeapi"
	"chancery/test/kit/expect"
)

type terminal struct{ strings.Builder }

func (*terminal) TerminalWidth() int { return 100 }

func TestNewKeyComesWithClientCommandsOnlyInAPipe(t *testing.T) {
	key := &acmeapi.Binding{KID: "KID", Key: "KEY", Directory: "https://ca.test/acme/directory"}
	const credentials = "kid\tKID\nkey\tKEY\nuntil\t0001-01-01T00:00:00Z\n\n"

	var screen terminal
	printNewKey(&screen, key)
	for _, want := range []string{credentials, key.Directory, "chancery docs clients"} {
		expect.Contains(t, "the output on a terminal", screen.String(), want)
	}
	expect.Lacks(t, "the output on a terminal", screen.String(), "--server")

	var pipe strings.Builder
	printNewKey(&pipe, key)
	expect.Equal(t, "the released output", pipe.String(), credentials+
		"certbot register --server https://ca.test/acme/directory --eab-kid KID --eab-hmac-key KEY --agree-tos --email YOU@EXAMPLE\n\n"+
		"lego run --server https://ca.test/acme/directory --eab --eab.kid KID --eab.hmac KEY --accept-tos --email YOU@EXAMPLE "+
		"--http --domains NAME\n")
}

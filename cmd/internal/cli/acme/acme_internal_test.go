package acme

import (
	"strings"
	"testing"

	"chancery/acme/acmeapi"
	"chancery/test/kit/expect"
)

func TestNewKeyComesWithItsDirectoryAndTheManual(t *testing.T) {
	key := &acmeapi.Binding{KID: "KID", Key: "KEY", Directory: "https://ca.test/acme/directory"}

	var out strings.Builder
	printNewKey(&out, key)
	for _, want := range []string{"kid\tKID\nkey\tKEY\nuntil\t0001-01-01T00:00:00Z\n\n", key.Directory, "chancery docs clients"} {
		expect.Contains(t, "the output", out.String(), want)
	}
}

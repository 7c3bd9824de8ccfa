package doctor

import (
	"testing"

	"chancery/hsmstore/hsmconfig"
	"chancery/test/kit/expect"
)

// Names with anything in them stay one word of the shell.
func TestHints(t *testing.T) {
	m := hsmconfig.HSM{Name: "alpha", Module: "/opt/a b/x.so", TokenLabel: "it's; rm -rf /"}
	got := hints(m).Replace("ldd MODULE --token TOKEN --member MEMBER")
	expect.Equal(t, "the hint", got, `ldd '/opt/a b/x.so' --token 'it'\''s; rm -rf /' --member alpha`)
}

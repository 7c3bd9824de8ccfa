package hsms

import (
	"strings"
	"testing"

	"chancery/admin/adminapi"
	"chancery/admin/signlimit"
	"chancery/test/kit/expect"
)

func TestDigestIsThatOfTheSigningLimitsShown(t *testing.T) {
	withheld := signlimit.Entries{"profile lab": {Version: 2}}
	atSigner := signlimit.Entries{"profile lab": {Version: 1}}.Digest()

	var out strings.Builder
	printSigningLimits(&out, adminapi.SigningLimits{Digest: atSigner, Enforced: atSigner, Approved: withheld})

	expect.Contains(t, "the digest to compare", out.String(), "Limits    "+withheld.Digest())
	expect.Contains(t, "the signer's digest", out.String(), "Enforced  "+atSigner)
}

package requesters_test

import (
	"testing"

	"chancery/admin/requesters"
)

func TestInWords(t *testing.T) {
	for requester, want := range map[string]string{
		"officer:ada":                "ada",
		"officer:ceremony":           "ceremony",
		"machine:shop/officer:admin": "shop (created by admin)",
		"machine:shop/*":             "shop (service account)",
		"machine:@cli/officer:ada":   "ada (command line)",
		"api:admin-token":            "admin token",
		"oidc:ada":                   "ada (OpenID Connect)",
		"login:k8s/web/shop/api":     "pod api in shop (login k8s)",
		"login:k8s/web/*":            "any pod or job with role web (login k8s)",
		"login:idp/web/ada":          "ada (login idp)",
		"acme:E3dLxxxxxxxxxxxxxxxx":  "ACME account E3dLxxxx…",
		"est:switches/invitation":    "invited device (EST switches)",
		"key:tsa":                    "Chancery",
		"server:dev":                 "Chancery",
		"*":                          "anyone",
		"future:kind":                "future:kind",

		"login:github/release/repo:acme/app:ref:refs/tags/v2.4.0":        "job in acme/app at v2.4.0 (login github)",
		"login:ci/release/project_path:acme/app:ref_type:tag:ref:v2.4.0": "job in acme/app at v2.4.0 (login ci)",
	} {
		if got := requesters.InWords(requester).String(); got != want {
			t.Errorf("InWords(%q) = %q, want %q", requester, got, want)
		}
	}
}

func TestLosesDetailInWords(t *testing.T) {
	for pattern, want := range map[string]bool{
		"*": false, "officer:alice": false, "group:pki": false, "machine:shop/*": false, "login:ci/release/*": false,
		"login:ci/release/repo:acme/app:ref:refs/heads/v1": true, // a tag of that name has the same words
		"login:*/release/*": true, "est:routers/other": true, "machine:*/officer:alice": true,
	} {
		if got := requesters.LosesDetailInWords(pattern); got != want {
			t.Errorf("LosesDetailInWords(%q) = %t", pattern, got)
		}
	}
}

package signing

import (
	"bytes"
	"testing"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/test/kit/expect"
)

func TestProfileOfASigningPolicyMustCertifyItsKey(t *testing.T) {
	check := func(inForce *policy.Set, change policy.Change) error {
		r := feature.NewReview(inForce, change)
		r.Route = func(*certprofile.Profile, string) (ca.Route, error) { return ca.Route{}, nil }
		return checkProfiles(r, func(string) (hsmstore.KeyInfo, bool) {
			return hsmstore.KeyInfo{Purpose: audit.PurposeCode, Algorithm: "P-384"}, true
		})
	}
	naming := func(profile string) policy.Change {
		return policy.Change{Kind: PolicyKind, Name: "app", Document: []byte(`{"profile": "` + profile + `"}`)}
	}

	onlyP256 := policy.Change{Kind: ca.ProfilePolicy, Name: "android", Document: []byte(`{"certifies": ["cluster-keys"],
		"key_purpose": "code", "keys": ["P-256"], "validity": "25y", "key_usage": ["digitalSignature"], "ext_key_usage": ["codeSigning"]}`)}
	for profile, reason := range map[string]string{
		"code-signing":     "",
		"document-signing": "key_purpose",
		"tls-server":       "cluster-keys",
		"android":          "P-384",
		"unknown":          "there is no profile",
	} {
		expect.Outcome(t, "the profile "+profile, check(policy.NewSet().With(onlyP256), naming(profile)), reason)
	}

	forMail := onlyP256
	forMail.Document = bytes.ReplaceAll(onlyP256.Document, []byte("codeSigning"), []byte("emailProtection"))
	expect.Error(t, "a profile for mail", check(policy.NewSet().With(forMail), naming("android")), "needs codeSigning")

	removal := policy.Change{Kind: ca.ProfilePolicy, Name: "android"}
	expect.Error(t, "removing the profile", check(policy.NewSet().With(onlyP256, naming("android")), removal), "would get no certificate")
}

package ca_test

import (
	"slices"
	"testing"

	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
)

func TestNoBuiltinProfileUndoesALimitOnClientCertificates(t *testing.T) {
	others := []string{"person", "service", "short-lived", "smartcard-logon", "vpn", "wifi", "workload"}
	for replaced, want := range map[string][]string{"mtls": others, "tls-client": others, "tls-server": nil, "service": nil} {
		var got []string
		for _, d := range ca.BuiltinProfiles([]policy.Document{{Kind: ca.ProfilePolicy, Name: replaced}}) {
			if must(certprofile.Read(d.Name, d.JSON)).Approval {
				got = append(got, d.Name)
			}
		}

		if !slices.Equal(got, want) {
			t.Errorf("with the officers' own %s, approval is needed for %v, want %v", replaced, got, want)
		}
	}
}

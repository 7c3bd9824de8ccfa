package ca_test

import (
	"slices"
	"testing"

	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/csr"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Threat (ACME): A device's name by the API, another protocol or a renewal. Defence: only an attestation or the officers vouch for it.
func TestOnlyAnAttestationVouchesForADevice(t *testing.T) {
	h := home(t)
	const profile = "attested-device"
	device := must(csr.Names("device:C02A"))
	attested := ca.Request{Profile: profile, CSR: typed("", "CN=C02A"), Names: device, Requester: "acme:account"}
	prepared := must(h.Authority.Prepare(t.Context(), attested))
	issued := must(certfile.Parse(must(h.Authority.Issue(t.Context(), prepared, ca.RowChanges{})).DER))
	if !slices.Equal(san.Of(issued), device) || subjectOf(issued) != "/CN=C02A" {
		t.Errorf("the certificate is for %v, %s", san.Of(issued), subjectOf(issued))
	}
	asking := typed("device:C02A", "")
	h.Refuses(t, "admin token", h.asks(ca.Request{Profile: profile, CSR: asking, Requester: "api:admin-token"}), refusal.BadProfile)
	h.Refuses(t, "another profile", h.asks(ca.Request{Profile: "wifi", CSR: asking, Requester: "api:admin-token"}), refusal.BadCSR)

	defer hooks(h.Authority).SwapProfile(profile, func(p *certprofile.Spec) {
		p.Requesters = nil
		p.Names.Entitled = []string{"machine:mdm/*"}
		p.Names.Permit = []certprofile.NameRule{must(certprofile.ParseNameRule("device:C02*"))}
	})()
	for what, r := range map[string]ca.Request{
		"the API":          {CSR: asking, Requester: "machine:web/admin-token"},
		"other names":      {CSR: typed("", "CN=C02A"), Names: device, OverrideNames: true, Requester: "machine:web/admin-token"},
		"another protocol": {CSR: asking, Names: device, Requester: "est:invitation"},
		"renewal":          {CSR: asking, Renews: issued, Requester: "renewal:01"},
		"outside the rule": {CSR: typed("device:D03A", ""), Requester: "machine:mdm/admin-token"},
	} {
		r.Profile = profile
		h.Refuses(t, what, h.asks(r), refusal.BadName)
	}
	entitled := ca.Request{Profile: profile, CSR: asking, Requester: "machine:mdm/admin-token"}
	if _, err := h.Authority.Prepare(t.Context(), entitled); err != nil {
		t.Errorf("an entitled requester: %v", err)
	}
}

package health

import (
	"errors"
	"testing"
	"time"

	"chancery/ca"
	"chancery/ca/san"
	"chancery/feature/healthcheck"
	"chancery/test/kit/expect"
)

func TestChainsThatNeedADecisionAreFindings(t *testing.T) {
	ends := time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)
	certs := []*ca.Certificate{
		{Serial: "4a", Names: []san.Name{{Kind: san.DNS, Value: "partner.example"}}, NotAfter: ends.AddDate(0, 1, 0)},
		{Serial: "4b", Names: []san.Name{{Kind: san.DNS, Value: "kiosk.example"}}, NotAfter: ends},
	}

	for name, test := range map[string]struct {
		chains       Chains
		kind         *healthcheck.Kind
		text, remedy string
	}{
		"escaped":  {Chains{Escaped: certs}, RevocationEscaped, "partner.example (4a)", "chancery cert revoke --escaped"},
		"unread":   {Chains{Unread: errors.New("no archive")}, RevocationEscaped, "no archive", "chancery doctor"},
		"orphaned": {Chains{Orphaned: certs}, RenewalOrphaned, "kiosk.example (4b)", healthcheck.Date(ends)},
		"endless":  {Chains{Endless: certs}, RenewalEndless, "2, among them", "serial:0x4a,4b"},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEvaluation(&Facts{Chains: test.chains})
			revocationChecks{e}.escaped()
			accessChecks{e}.renewals()

			if len(e.report.Findings) != 1 {
				t.Fatalf("findings = %+v, want one", e.report.Findings)
			}
			found := e.report.Findings[0]
			expect.Equal(t, "the kind", found.Kind, test.kind)
			expect.Contains(t, "the text", found.Text.String(), test.text)
			expect.Contains(t, "the remedy", found.Remedy.String(), test.remedy)
		})
	}
}

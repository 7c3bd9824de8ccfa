package requests

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/feature"
	"chancery/internal/phrase"
	"chancery/test/kit/expect"
)

func nameList(document string) policy.Change {
	return policy.Change{Kind: ca.ServerPolicy, Name: ca.NamesDocument, Document: []byte(document)}
}

func profileWithNames(name, names string) policy.Change {
	const form = `{"keys": ["P-256"], "validity": "1d", "key_usage": ["digitalSignature"], "ext_key_usage": ["serverAuth"], "names": %s}`
	return policy.Change{Kind: ca.ProfilePolicy, Name: name, Document: fmt.Appendf(nil, form, names)}
}

// warningsOf reviews a change at a CA whose certificates come one to a page. The oldest has been renewed.
func warningsOf(t *testing.T, change policy.Change, inForce ...policy.Change) string {
	t.Helper()
	hosts := []string{"www.lab.test", "pay.corp.test", "pay.corp.test"}

	r := feature.NewReview(policy.NewSet().With(inForce...), change)
	r.Route = func(*certprofile.Profile, string) (ca.Route, error) { return ca.Route{}, nil }
	r.Certificates = func(_ context.Context, q ca.Query) (ca.Page, error) {
		if q.Within == nil {
			t.Error("a caller without roles searches all certificates")
		}
		c := &ca.Certificate{Profile: "tls-server", Names: []san.Name{{Kind: san.DNS, Value: hosts[q.Before]}}, Renewed: q.Before == 2}
		return ca.Page{Certificates: []*ca.Certificate{c}, Next: (q.Before + 1) % 3}, nil
	}

	warnings, err := nameWarnings(t.Context(), r, admin.Principal{})
	expect.ErrorIs(t, "nameWarnings", err, nil)
	return strings.Join(phrase.Strings(warnings), "\n")
}

func TestNameRulesSayWhomTheyStop(t *testing.T) {
	const stopsOne = "1 valid certificate could no longer be renewed: pay.corp.test"
	onlyLab := nameList(`{"permit": ["dns:lab.test"]}`)
	both := nameList(`{"permit": ["dns:lab.test", "dns:corp.test"]}`)

	expect.Contains(t, "a first list", warningsOf(t, onlyLab), stopsOne)
	expect.Contains(t, "a first list", warningsOf(t, onlyLab), "smime")
	expect.Contains(t, "a shorter list", warningsOf(t, onlyLab, both), "removed from server/names: dns:corp.test\n"+stopsOne)
	expect.Contains(t, "a longer list", warningsOf(t, both, onlyLab), "added to server/names: dns:corp.test")
	expect.Lacks(t, "a longer list", warningsOf(t, both, onlyLab), "could")
	expect.Contains(t, "no list", warningsOf(t, nameList(`{}`), both), "would allow any name")

	narrower := profileWithNames("tls-server", `{"kinds": ["dns"], "deny": ["dns:corp.test"]}`)
	expect.Contains(t, "a narrower profile", warningsOf(t, narrower), stopsOne)
}

func TestNewProfileOutsideTheNameListIsReported(t *testing.T) {
	list := nameList(`{"permit": ["dns:eu.lab.test", "ip:10.1.0.0/16", "uri:spiffe://lab.test/ci"]}`)

	for names, want := range map[string]bool{
		`{"kinds": ["dns"], "permit": ["dns:corp.test"]}`:             true,
		`{"kinds": ["dns"], "deny": ["dns:lab.test"]}`:                true,
		`{"kinds": ["ip"], "permit": ["ip:10.2.0.0/16"]}`:             true,
		`{"kinds": ["uri"], "permit": ["uri:spiffe://lab.test/web"]}`: true,
		`{"kinds": ["dns"], "permit": ["dns:lab.test"]}`:              false,
		`{"kinds": ["dns"], "permit": ["dns:shop.eu.lab.test"]}`:      false,
		`{"kinds": ["ip"], "permit": ["ip:10.0.0.0/8"]}`:              false,
		`{"kinds": ["uri"], "permit": ["uri:lab.test"]}`:              false,
	} {
		warnings := warningsOf(t, profileWithNames("new", names), list)
		expect.Equal(t, names+" can issue nothing", strings.HasSuffix(warnings, "none of their names: new"), want)
	}
}

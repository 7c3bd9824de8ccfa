package sshca

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/test/kit/expect"
)

func users(settings string) string {
	return `{"users": {"roles": {"r": {"requesters": ["*"], ` + settings + `}}}}`
}

func hosts(settings string) string { return `{"hosts": {"roles": {"r": {` + settings + `}}}}` }

var doomed = map[string]string{
	hosts(`"principals": ["dns:{User}.example"]`): "no requester has {User}",
	`{}`: "users, hosts or both", `{"users": {"roles": {}}}`: "there is none", `{"users": {"roles": {"r": null}}}`: "needs settings",
	`{"users": {"roles": {"r": {"principals": ["a"]}}}}`:                  "requesters is empty",
	hosts(`"principals": ["*"], "requesters": ["officer:a; ttl 1m"]`):     "semicolon",
	`{"hosts": {"path": "sys/x", "roles": {"r": {"principals": ["*"]}}}}`: "path",
	users(`"principals": []`):                                             "principals is empty",
	users(`"principals": ["a,b"]`):                                        "one name in each",
	users(`"principals": ["corp\tom"]`):                                   "in single quotes",
	users(`"principals": ["{user}-*"]`):                                   "two requesters",
	users(`"principals": ["*"], "deny": ["{user}"]`):                      "cannot have placeholders in braces",
	users(`"principals": ["a"], "ttl": "2d", "max_ttl": "1d"`):            "at most max_ttl",
	users(`"principals": ["a"], "ttl": "2y"`):                             "366d",
	users(`"principals": ["a"], "extensions": ["permit-x11"]`):            "permit-X11-forwarding",
	users(`"principals": ["a"], "source_address": ["10.0.0.1/8"]`):        "not a network",
	users(`"principals": ["a"], "source_address": []`):                    "is empty",
	users(`"principals": ["a"], "source_address": ["fe80::1%eth0"]`):      "not a network",
	users(`"principals": ["a"], "extensions": ["permit-pty=no"]`):         "is not one of OpenSSH's",
	users(`"principals": ["a"], "extensions": ["a@b=1", "a@b=2"]`):        "listed twice",
	users(`"principals": ["a"], "extensions": ["a@b={x}{y}"]`):            "two requesters",
	users(`"principals": ["a"], "extensions": ["a@b=1\n2"]`):              "one line",
	users(`"principals": ["a"], "critical_options": ["force-command=a"]`): "fields of the role",
	hosts(`"principals": ["*"], "critical_options": ["a@b"]`):             "are for users",
	hosts(`"principals": ["corp.example"]`):                               "dns:**.corp.example",
	hosts(`"principals": ["*"], "force_command": "true"`):                 "are for users",
}

func TestWhatCannotWorkIsRefused(t *testing.T) {
	for text, want := range doomed {
		if _, err := Read("ca", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func role(t *testing.T, text string) *Role {
	t.Helper()
	c, err := Read("ca", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return c.Signers()[0].Roles["r"]
}

// Threat (SSH): A guest's address, or a user named `root`, becomes a local account. Defence: only addresses of the role's domain,
// without a capital that shares its lower case with another; no value stands for `root`.
func TestEveryoneGetsTheirOwnName(t *testing.T) {
	r := role(t, users(`"principals": ["{user}", "ci-{account}", "pod-{namespace}"], "domain": "corp.example", "deny": ["post*"]`))
	for want, all := range map[string][]admin.Principal{
		"jane":     {{Kind: admin.ByOfficer, Name: "jane"}, {Kind: admin.ByOIDC, Name: "u-1", User: "Jane@Corp.Example"}},
		"ci-jane":  {{Kind: admin.ByServiceAccount, Name: "jane"}},
		"pod-shop": {{Kind: admin.ByLogin, Claims: map[string]string{"namespace": "shop", "user": "jane"}}},
		"": {
			{Kind: admin.ByAdminToken}, {Kind: admin.ByOfficer, Name: "root"}, {Kind: admin.ByOfficer, Name: "Postgres"},
			{Kind: admin.ByOIDC, User: "ROOT@corp.example"}, {Kind: admin.ByOIDC, User: "jane@guest.example"},
			{Kind: admin.ByOIDC, User: "jane"}, {Kind: admin.ByOIDC, User: "jane@corp.example@guest.example"},
			{Kind: admin.ByOIDC, User: "*@corp.example"}, {Kind: admin.ByOIDC, User: "a,root@corp.example"},
			{Kind: admin.ByOIDC, User: "\u212aim@corp.example"}, {Kind: admin.ByOIDC, User: "jane@corp.example."},
			{Kind: admin.ByLogin, Claims: map[string]string{"namespace": "*"}},
		},
	} {
		for _, who := range all {
			if got := strings.Join(r.usualPrincipals(r.values(Caller{Principal: who})), ","); got != want {
				t.Errorf("%+v gets %q, want %q", who, got, want)
			}
		}
	}
}

func TestHostsAreJudgedAsSSHComparesThem(t *testing.T) {
	r := role(t, hosts(`"principals": ["dns:**.corp.example", "ip:10.1.0.0/20", "ip:fd00::/8", "ip:10.9.0.7"],
		"deny": ["dns:ca.corp.example"]`))
	got, err := r.evaluate([]string{"Web1.Corp.Example", "web1.corp.example", "10.1.0.7", "FD00:0::1"}, nil)
	if want := []string{"web1.corp.example", "10.1.0.7", "fd00::1"}; !slices.Equal(got, want) {
		t.Errorf("judge = %q, %v; want %q", got, err, want)
	}

	const notOneHost, notGiven = "is not the name or address of one host", "does not give the principal"
	for name, reason := range map[string]string{
		"*.corp.example": notOneHost, "a?.corp.example": notOneHost, "x,a.corp.example": notOneHost, "": notOneHost,
		"CA.corp.example": notGiven, "10.2.0.1": notGiven, "web1": notGiven,
	} {
		_, err := r.evaluate([]string{name}, nil)
		expect.Error(t, fmt.Sprintf("judge(%q)", name), err, reason)
	}

	if got := r.Signer.HostPatterns(); !slices.Equal(got, []string{"*.corp.example", "*:*:*", "10.1.*.*", "10.9.0.7"}) {
		t.Errorf("known_hosts gets %q", got)
	}
}

// Threat (SSH): A host's name reaches a shell or `known_hosts`. Defence: names are checked as hosts; `ssh setup` prints no script.
func FuzzPolicy(f *testing.F) {
	for text := range doomed {
		f.Add(text, "jane")
	}

	f.Add(users(`"principals": ["{user}", "a-*"]`), "a-1")
	f.Add(users(withOptions), `corp\jane doe`)
	f.Add(hosts(`"principals": ["dns:*.{account}.example", "ip:10.0.0.0/8"]`), "10.0.0.1")

	f.Fuzz(func(t *testing.T, text, name string) {
		c, err := Read("ca", []byte(text))
		if err != nil {
			return
		}

		for _, s := range c.Signers() {
			if s.Type == Host && strings.ContainsAny(strings.Join(s.HostPatterns(), ""), " \t\n,!") {
				t.Errorf("known_hosts gets %q", s.HostPatterns())
			}
			for _, r := range s.Roles {
				given, _ := r.evaluate([]string{name}, map[string]string{"user": name})
				if strings.ContainsAny(strings.Join(given, ""), ",*?!\t\n") {
					t.Errorf("a certificate gets %q", given)
				}
			}
		}
	})
}

func TestRoleIsVisibleToItsRequestersAndToReadersOfPolicies(t *testing.T) {
	role := &Role{Requesters: []string{"machine:ci"}}
	visible := func(name string, roles ...rbac.Assignment) bool {
		return role.VisibleTo(Caller{Kind: admin.ByServiceAccount, Name: name, Assignments: roles})
	}

	expect.Equal(t, "visible to its requester", visible("ci"), true)
	expect.Equal(t, "visible to an auditor", visible("other", rbac.Assignment{Role: rbac.Auditor}), true)
	expect.Equal(t, "visible to another account", visible("other"), false)
}

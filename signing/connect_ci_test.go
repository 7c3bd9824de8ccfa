package signing

import (
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/internal/phrase"
	"chancery/test/kit/expect"
)

func TestRepositoryAsPeopleWriteIt(t *testing.T) {
	github, gitlab := ciSystems[0], ciSystems[1]
	const public = "Example/app https://token.actions.githubusercontent.com"
	for _, c := range []struct {
		system      ciSystem
		typed, want string
	}{
		{github, " Example/app ", public},
		{github, "https://GitHub.com/Example/app/", public},
		{github, "git@github.com:Example/app.git", public},
		{github, "https://git.example/team/app", "team/app https://git.example/_services/token"},
		{github, "https://www.github.com:443/Example/app", public},
		{github, "https://octo.ghe.com/team/app", "team/app https://token.actions.octo.ghe.com"},
		{github, "octo@octo.ghe.com:team/app.git", "team/app https://token.actions.octo.ghe.com"},
		{gitlab, "https://www.gitlab.com/group/app", "group/app https://gitlab.com"},
		{gitlab, "group/sub/app", "group/sub/app https://gitlab.com"},
		{gitlab, "group/app.js", "group/app.js https://gitlab.com"},
		{gitlab, "https://gitlab.com/my.group/app", "my.group/app https://gitlab.com"},
		{gitlab, "https://git.example:8443/group/app.git", "group/app https://git.example:8443"},
	} {
		jobs := connect.Jobs{Repository: c.typed}
		for range 2 { // a request is planned again when it is made, and when it runs
			if err := c.system.readRepository(&jobs); err != nil {
				t.Fatalf("readRepository(%q): %v", c.typed, err)
			}
			expect.Equal(t, c.typed, jobs.Repository+" "+jobs.Issuer, c.want)
		}
	}

	for _, typed := range []string{"", "app", "example/*", "gitlab.com/app", "https://gitlab.com/group/app/-/tree/main", "http://a/b/c"} {
		expect.Error(t, "readRepository of "+typed, gitlab.readRepository(&connect.Jobs{Repository: typed}), "name the repository like")
	}
}

func TestHostWithoutSchemeIsNotTakenForAGroup(t *testing.T) {
	for typed, system := range map[string]ciSystem{"git.example/app": ciSystems[0], "git.example/group/app": ciSystems[1]} {
		err := system.readRepository(&connect.Jobs{Repository: typed})
		expect.Error(t, "readRepository of "+typed, err, "git.example may be the name of a host; give the repository's whole URL")
	}
}

func TestGitHubLoginAdmitsNoEventOfStrangers(t *testing.T) {
	claims := ciSystems[0].claims("example/app", []string{"refs/heads/main"})
	expect.Equal(t, "the events", claims["event_name"], []string{"push", "release", "schedule", "workflow_dispatch"})
}

func TestRefs(t *testing.T) {
	all, _ := readRefs(&connect.Jobs{})
	expect.Equal(t, "by default", strings.Join(all, " "), "refs/tags/*")
	some, _ := readRefs(&connect.Jobs{Tags: []string{"v*"}, Branches: []string{"release/1.0"}})
	expect.Equal(t, "as named", strings.Join(some, " "), "refs/tags/v* refs/heads/release/1.0")

	for _, name := range []string{"", "v*.0", "refs/tags/v1", "a'b", "${{ x }}", "a\nb"} {
		_, err := readRefs(&connect.Jobs{Tags: []string{name}})
		expect.Error(t, "readRefs of "+name, err, "is not a name like")
	}
}

func TestLoginThatAKeyShutsOutIsNamed(t *testing.T) {
	login := policy.Document{Kind: "login", Name: "ci", JSON: []byte(`{"method": "jwt", "issuer": "https://ci.example",
		"roles": {"tags": {"claims": {"repository": ["example/app"]}, "grants": ["signer,key=release"]}}}`)}

	const shutOut = "role tags of login ci could not sign with key release; add login:ci/tags/* to the key's requesters"
	for requesters, want := range map[string]string{
		`["officer:*"]`:                       shutOut,
		`[]`:                                  "",
		`["login:ci/*"]`:                      "",
		`["login:ci/tags/repo:example/app*"]`: "",
	} {
		change := policy.Change{Kind: PolicyKind, Name: "release", Document: []byte(`{"requesters": ` + requesters + `}`)}
		w, _ := warnOfPolicies(t.Context(), feature.NewReview(policy.NewSet(login), change), admin.Principal{})
		expect.Equal(t, "warnings for "+requesters, strings.Join(phrase.Strings(w.Access), "\n"), want)
	}
}

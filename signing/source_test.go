package signing

import (
	"testing"

	"chancery/test/kit/expect"
)

func TestSourceOf(t *testing.T) {
	github := map[string]string{"repository": "acme/app", "ref": "refs/tags/v1?#", "sha": "abc", "run_id": "7"}
	gitlab := map[string]string{"project_path": "acme/team/app", "ref": "main", "sha": "abc", "pipeline_id": "7"}

	for _, c := range []struct {
		issuer           string
		claims           map[string]string
		ref, commit, run string
	}{
		{
			"https://token.actions.githubusercontent.com", github,
			"https://github.com/acme/app/tree/v1%3F%23", "https://github.com/acme/app/commit/abc",
			"https://github.com/acme/app/actions/runs/7",
		},
		{
			"https://token.actions.corp.ghe.com", github,
			"https://corp.ghe.com/acme/app/tree/v1%3F%23", "https://corp.ghe.com/acme/app/commit/abc",
			"https://corp.ghe.com/acme/app/actions/runs/7",
		},
		{
			"https://git.example", gitlab,
			"https://git.example/acme/team/app/-/tree/main", "https://git.example/acme/team/app/-/commit/abc",
			"https://git.example/acme/team/app/-/pipelines/7",
		},
		{"https://sso.example/realms/ci", github, "", "", ""},
		{"", github, "", "", ""},
	} {
		source := SourceOf(c.issuer, c.claims)
		expect.Equal(t, c.issuer+": the reference", source.Ref.URL, c.ref)
		expect.Equal(t, c.issuer+": the commit", source.Commit.URL, c.commit)
		expect.Equal(t, c.issuer+": the run", source.Run.URL, c.run)
		expect.Equal(t, c.issuer+": the text of the commit", source.Commit.Text, "abc")
	}

	gitlab["ref"] = "refs/tags/v1"
	gitlab["ref_type"] = "branch"
	branch := SourceOf("https://git.example", gitlab)
	expect.Equal(t, "the name of a branch that looks like a tag", branch.Ref.Text, "refs/tags/v1")
	expect.Equal(t, "whether that branch is a tag", branch.IsTag, false)

	expect.Equal(t, "the source of a pod", SourceOf("https://git.example", map[string]string{"namespace": "shop"}), Source{})
}

package signing

import (
	"fmt"
	"strings"

	"chancery/feature/connect"
	"chancery/internal/clients"
	"chancery/internal/plaintext"
)

// githubWorkflow is self-contained if the server offers the client. Otherwise it uses the action in deploy/github-action.
func githubWorkflow(s connect.Site, w connect.Options) connect.Snippet {
	lines := []string{"name: Sign", "on:", "  push:"}
	filter := func(kind string, names []string) {
		if len(names) > 0 { // there, a single * does not match a slash
			lines = append(lines, fmt.Sprintf("    %s: ['%s']", kind, strings.ReplaceAll(strings.Join(names, "', '"), "*", "**")))
		}
	}
	filter("tags", w.Tags)
	filter("branches", w.Branches)

	lines = append(lines,
		"jobs:",
		"  sign:",
		"    runs-on: ubuntu-latest # a runner that reaches the server",
		"    permissions:",
		"      contents: read",
		"      id-token: write",
		"    steps:",
		"      - uses: actions/checkout@v7",
		"      - run: make dist # your build",
	)

	client, offered := s.Clients.ForCI()
	if offered {
		lines = append(lines, "      - name: Sign", "        env:")
		lines = append(lines, indent(10, jobVariables(s, w, client))...)
		lines = append(lines, "        run: |")
		lines = append(lines, indent(10, jobScript(w, "$GITHUB_REF_NAME by $GITHUB_ACTOR"))...)
	} else {
		lines = append(lines, "      - uses: ./.github/actions/chancery-sign # a copy of Chancery's folder deploy/github-action")
		lines = append(lines, "        with:")
		lines = append(lines, indent(10, workflowInputs(s, w, "${{ vars.CHANCERY_CLIENT_URL }}", "${{ vars.CHANCERY_CLIENT_SHA256 }}"))...)
	}

	snippet := connect.NewSnippet("github", ".github/workflows/sign.yml", lines...)
	snippet.NeedsClients = !offered
	return snippet
}

// gitlabWorkflow is self-contained if the server offers the client. Otherwise it uses the component in deploy/gitlab-component.
func gitlabWorkflow(s connect.Site, w connect.Options) connect.Snippet {
	var lines []string
	client, offered := s.Clients.ForCI()
	if offered {
		lines = []string{
			"sign:",
			"  stage: deploy # after your build, which leaves its files in the artifact dist",
			"  image: buildpack-deps:stable-curl",
			"  id_tokens:",
			"    CHANCERY_ID_TOKEN:",
			"      aud: " + strings.TrimSuffix(s.URL, "/"),
			"  variables:",
		}
		lines = append(lines, indent(4, jobVariables(s, w, client))...)
		lines = append(lines, "  script:", "    - |")
		lines = append(lines, indent(6, jobScript(w, "$CI_COMMIT_REF_NAME by $GITLAB_USER_LOGIN"))...)
		lines = append(lines, "  artifacts:", "    paths: [dist]")
		lines = append(lines, indent(2, gitlabRules(w))...)
	} else {
		lines = []string{
			"include:",
			"  - local: .gitlab/chancery-sign.yml # a copy of Chancery's file deploy/gitlab-component/templates/sign.yml",
			"    inputs:",
		}
		lines = append(lines, indent(6, workflowInputs(s, w, "$CHANCERY_CLIENT_URL", "$CHANCERY_CLIENT_SHA256"))...)
		lines = append(lines, "      artifacts: [dist]")
		lines = append(lines, indent(6, gitlabRules(w))...)
	}

	snippet := connect.NewSnippet("gitlab", ".gitlab-ci.yml", lines...)
	snippet.NeedsClients = !offered
	return snippet
}

func gitlabRules(w connect.Options) []string {
	lines := []string{"rules: # only protected tags and branches can log in"}
	rule := func(variable, name string) {
		pattern := strings.NewReplacer(".", `\.`, "/", `\/`, "*", ".*").Replace(name)
		lines = append(lines, fmt.Sprintf("  - if: %s && %[1]s =~ /^%s$/", variable, pattern))
	}
	for _, name := range w.Tags {
		rule("$CI_COMMIT_TAG", name)
	}
	for _, name := range w.Branches {
		rule("$CI_COMMIT_BRANCH", name)
	}
	return lines
}

// jobVariables returns the environment of [jobScript]. Names and hashes are quoted, as YAML takes some for numbers.
func jobVariables(s connect.Site, w connect.Options, client clients.Archive) []string {
	return []string{
		"CHANCERY_URL: " + strings.TrimSuffix(s.URL, "/"),
		fmt.Sprintf("CHANCERY_FINGERPRINT: %q", s.RootSHA256),
		fmt.Sprintf("CHANCERY_LOGIN: %q", w.Name),
		"CLIENT_URL: " + client.URL(s.URL),
		fmt.Sprintf("CLIENT_SHA256: %q", client.SHA256),
	}
}

// jobScript downloads the client, verifies it, and signs. The reason names variables of the CI system. The shell expands them inside
// quotes, so the name of a tag or a user cannot become a command.
func jobScript(w connect.Options, reason string) []string {
	sign := `"$client/chancery-sign" sign dist --key=` + plaintext.ShellQuote(w.Key) + ` --reason="` + reason + `" --wait`
	if w.NoTimestamps {
		sign += " --no-timestamp"
	}
	if w.Approval {
		sign += " --upload"
	}

	return []string{
		"set -e", // the check must stop the job, whatever options the runner gives its shell
		"client=$(mktemp -d)",
		"# The runner does not trust the CA's root yet. --insecure is safe because the pinned SHA-256 is checked before anything runs.",
		`curl --fail --silent --show-error --retry 3 --insecure --output "$client/archive" "$CLIENT_URL"`,
		`echo "$CLIENT_SHA256  $client/archive" | sha256sum -c`,
		`tar -xzf "$client/archive" -C "$client" --strip-components=1`,
		sign,
	}
}

// workflowInputs returns the inputs that the action and the component share. Names are quoted, as YAML takes some for numbers.
func workflowInputs(s connect.Site, w connect.Options, clientURL, clientSHA256 string) []string {
	inputs := []string{
		"url: " + strings.TrimSuffix(s.URL, "/"),
		fmt.Sprintf("fingerprint: %q", s.RootSHA256),
		"client-url: " + clientURL,
		"client-sha256: " + clientSHA256,
		fmt.Sprintf("login: %q", w.Name),
		fmt.Sprintf("key: %q", w.Key),
		"files: dist",
	}
	if w.Approval { // the server checks the files, so approvers need not fetch them from the runner
		inputs = append(inputs, "upload: true")
	}
	if w.NoTimestamps {
		inputs = append(inputs, "timestamp: false")
	}
	return inputs
}

// indent puts spaces before each line, in place.
func indent(spaces int, lines []string) []string {
	for i := range lines {
		lines[i] = strings.Repeat(" ", spaces) + lines[i]
	}
	return lines
}

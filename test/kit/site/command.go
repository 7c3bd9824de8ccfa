package site

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/program"
)

// CommandLine is chancery against one site.
type CommandLine struct {
	T testing.TB
	S *Site
}

// Run runs chancery with the site's folder and expects an exit code.
func (c CommandLine) Run(want int, args ...string) string {
	c.T.Helper()
	out, code := c.try(args)
	if code != want {
		c.T.Fatalf("chancery %s: exit code %d, want %d\n%s", strings.Join(args, " "), code, want, out)
	}
	return out
}

func (c CommandLine) try(args []string) (out string, code int) {
	c.T.Helper()
	return program.RunInTurn(c.T, cmp.Or(c.S.clockProgram, program.Chancery), append(slices.Clip(args), "--dir", c.S.Dir)...)
}

// Try runs chancery against the site, whatever comes of it.
func (s *Site) Try(args ...string) (out string, code int) {
	s.T.Helper()
	return CommandLine{s.T, s}.try(args)
}

// Officer returns the flags of an officer.
func (c CommandLine) Officer(name string) []string {
	return []string{"--officer", name, "--officer-key", filepath.Join(c.S.Dir, "officers", name+".pem")}
}

// Approve has both officers sign the proposal that a command makes, does meanwhile, and expects it carried out.
func (c CommandLine) Approve(meanwhile func(), args ...string) (result string) {
	c.T.Helper()

	var asked struct{ ID string }
	if err := json.Unmarshal([]byte(LastObject(c.Run(5, append(args, "--json")...))), &asked); err != nil || asked.ID == "" {
		c.T.Fatalf("%s: no proposal: %v", strings.Join(args, " "), err)
	}

	c.S.voteAsDevOfficers(c.T, asked.ID)
	if meanwhile != nil {
		meanwhile()
	}

	var shown struct {
		State, Reason string
		Result        json.RawMessage
	}
	client, token := c.S.Client(), c.S.Token()
	await.Until(c.T, "the proposal has ended", func() bool {
		if _, err := c.S.API(client, token, "GET", "/api/v1/approvals/"+asked.ID, nil, &shown); err != nil {
			c.T.Fatal(err)
		}
		return shown.State == "done" || shown.State == "failed"
	})

	if shown.State != "done" {
		c.T.Fatalf("the request of %s is %s, want done: %s", strings.Join(args, " "), shown.State, shown.Reason)
	}

	return string(shown.Result)
}

// PutInForce has the officers approve policies, given by folder and name.
func (s *Site) PutInForce(policies map[string]string) {
	s.T.Helper()
	dir := s.T.TempDir()
	for name, text := range policies {
		file := filepath.Join(dir, name+".json")
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
			s.T.Fatal(err)
		}
	}
	s.Decided("apply", "-f", dir)
}

// Waiting runs a command until it waits for the officers, ends it, and returns the proposal.
func (s *Site) Waiting(args ...string) (id string) {
	s.T.Helper()
	return s.Asked(append(args, "--no-wait")...)
}

// Asked runs a command that asks the officers, and returns the proposal.
func (s *Site) Asked(args ...string) (id string) {
	s.T.Helper()
	out := s.Command(5, args...)
	for line := range strings.SplitSeq(out, "\n") {
		if word, rest, ok := strings.Cut(line, " "); ok && strings.HasPrefix(rest, "waits for ") {
			return word
		}
	}
	s.T.Fatalf("no proposal in %q", out)
	return ""
}

// LastObject cuts the JSON object out of what a command printed to both outputs.
func LastObject(out string) string {
	i := max(strings.Index(out, "{"), strings.LastIndex("\n"+out, "\n{"))
	j := strings.LastIndex(out, "}")
	if i < 0 || j < i {
		return out
	}
	return out[i : j+1]
}

// Command runs chancery against the site, with the exit code that is wanted.
func (s *Site) Command(want int, args ...string) string {
	s.T.Helper()
	return CommandLine{s.T, s}.Run(want, args...)
}

// Decided runs a command that asks the officers, has both of them approve, and returns what came of it.
func (s *Site) Decided(args ...string) (result map[string]any) {
	s.T.Helper()
	return s.Approve(s.Asked(args...))
}

// IssueApproved gets a certificate from a profile that needs approval, and writes it with its chain to OUT.pem.
func (s *Site) IssueApproved(csrFile, profile, out string) {
	s.T.Helper()

	issue := []string{"cert", "issue", "--csr", csrFile, "--profile", profile, "--out", out}
	said, _, _ := strings.Cut(s.Command(5, issue...), " pending\n")
	id := said[strings.LastIndexByte(said, '\n')+1:]
	s.Approve(id)
	s.Command(0, append(issue, "--request", id)...)
}

func (s *Site) Approve(id string) map[string]any {
	s.T.Helper()

	s.voteAsDevOfficers(s.T, id)

	var shown struct {
		State, Reason string
		Result        map[string]any
	}
	c, token := s.Client(), s.Token()
	await.Until(s.T, "the proposal has ended", func() bool {
		if _, err := s.API(c, token, "GET", "/api/v1/approvals/"+id, nil, &shown); err != nil {
			s.T.Fatal(err)
		}
		return shown.State != "pending" && shown.State != "approved"
	})

	if shown.State != "done" {
		s.T.Fatalf("the request %s is %+v, want it done", id, shown)
	}

	return shown.Result
}

package docs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/expect"
)

func run(args ...string) (string, error) {
	var out strings.Builder
	c := Command()
	c.SetOut(&out)
	c.SetArgs(append([]string{}, args...))
	c.SilenceErrors = true
	err := c.Execute()
	return out.String(), err
}

func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	out, err := run(args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestAPageIsFoundByEachOfItsNames(t *testing.T) {
	for _, topic := range []string{"recovery", "operating/recovery", "docs/operating/recovery.md", "Disaster Recovery"} {
		title, _, _ := strings.Cut(mustRun(t, strings.Fields(topic)...), "\n")
		expect.Equal(t, "the title of "+topic, title, "# Disaster recovery")
	}
}

func TestASectionStandsAloneAndLinksToTopics(t *testing.T) {
	section := mustRun(t, "reference/health-checks#no-backup")
	expect.Contains(t, "the section", section, "### no-backup\n")
	expect.Contains(t, "the section", section, "](operating/backup")
	expect.Lacks(t, "the section", section, "backup-old")

	_, err := run("backup#nothing")
	expect.Error(t, "an unknown section", err, "read all of it with: chancery docs operating/backup")
}

func TestOtherWordsAreSearchedFor(t *testing.T) {
	expect.Contains(t, "the results", mustRun(t, "secret", "reference"), "  chancery docs operating/configuration#secrets\n")

	// Two pages have this name.
	expect.Contains(t, "the results", mustRun(t, "signer"), "  chancery docs operating/signer#")

	_, err := run("xyzzy")
	expect.Error(t, "a word that is nowhere", err, `nothing on "xyzzy"`)
}

func TestWithoutATopicThePagesAreListed(t *testing.T) {
	expect.Contains(t, "the contents", mustRun(t), "operating/install")
}

func TestTheSiteIsWrittenToAFolder(t *testing.T) {
	index := strings.TrimSpace(mustRun(t, "--site", filepath.Join(t.TempDir(), "new")))
	for _, name := range []string{"index.html", "operating/backup.html", "static/sections.js", "diagrams/backup.svg"} {
		if _, err := os.Stat(filepath.Join(filepath.Dir(index), name)); err != nil {
			t.Error(err)
		}
	}

	_, err := run("--site", t.TempDir(), "backup")
	expect.Error(t, "a site of one topic", err, "leave out the topic")
}

func TestAnErrorNamesTheCommandThatShowsItsPage(t *testing.T) {
	expect.Equal(t, "the message", WithCommands("see docs/operating/backup.md#test-a-backup"),
		`see "chancery docs operating/backup#test-a-backup"`)

	ownFiles := "cannot sign docs/README.md or docs/design/" + "plan.md"
	expect.Equal(t, "a message about the user's files", WithCommands(ownFiles), ownFiles)
}

func TestAMessageLeadsToItsRemedy(t *testing.T) {
	for _, message := range []string{"no HSM can sign", "connection refused", "unknown field", "folder does not exist"} {
		best := strings.Join(strings.Split(mustRun(t, message), "\n")[:6], "\n")
		expect.Contains(t, "the three best results for "+message, best, "operating/troubleshooting#")
	}
}

package audit

import (
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/connection"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

// onEmptyMachine runs the test where there are no settings, no logins and no variables.
func onEmptyMachine(t *testing.T) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv("CHANCERY_CONFIG_DIR", t.TempDir())
	for _, name := range []string{connection.ContextVariable, connection.ServerVariable, connection.TokenVariable} {
		t.Setenv(name, "")
	}
}

// noConfig is the [Database] of a machine without a configuration file. Its log is nil.
type noConfig struct{}

func (noConfig) CheckConfig() error { return fs.ErrNotExist }
func (noConfig) Open() (Log, error) { return nil, nil }

func onLinux(c *cobra.Command) Database {
	c.Flags().String("dir", "", "")
	c.Flags().String("config", "", "")
	return noConfig{}
}

// chosenSource returns the URL of the server that a command line leads to, or "the database".
func chosenSource(t *testing.T, local Local, line string) (string, error) {
	t.Helper()
	var source sourceFlags
	c := &cobra.Command{}
	source.flags(c, local)
	if err := c.ParseFlags(strings.Fields(line)); err != nil {
		t.Fatal(err)
	}

	log, err := source.open(c)
	switch {
	case err != nil:
		return "", err
	case log == nil:
		return "the database", nil
	}
	return source.remote.Server, nil
}

func TestOtherSystemsAskTheServer(t *testing.T) {
	onEmptyMachine(t)
	_, err := chosenSource(t, nil, "")
	expect.ErrorIs(t, "without a login", err, connection.ErrNoServer)

	got, err := chosenSource(t, nil, "--server https://ca.example --token-file token")
	expect.Outcome(t, "with flags", err, "")
	expect.Equal(t, "the source", got, "https://ca.example")
}

func TestFlagsChooseTheSource(t *testing.T) {
	onEmptyMachine(t)
	for line, want := range map[string]string{
		"--dir elsewhere":  "the database",
		"--config ca.yaml": "the database",
		"--server https://ca.example --token-file token": "https://ca.example",
	} {
		got, err := chosenSource(t, onLinux, line)
		expect.Outcome(t, line, err, "")
		expect.Equal(t, line, got, want)
	}
}

func TestFlagsOfBothSourcesAreRefused(t *testing.T) {
	onEmptyMachine(t)
	for _, line := range []string{"--dir d --server https://ca.example", "--config c --context prod", "--dir d --officer alice"} {
		_, err := chosenSource(t, onLinux, line)
		expect.Error(t, line, err, "give one of them")
		expect.Equal(t, "the exit code of "+line, exit.Code(err), exit.Usage)
	}
}

func TestSettingsComeBeforeVariables(t *testing.T) {
	onEmptyMachine(t)
	t.Setenv(connection.ServerVariable, "https://ca.example")
	t.Setenv(connection.TokenVariable, "chy_token")
	if err := os.Mkdir("data", 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("data/chancery.yaml", nil, 0o600); err != nil {
		t.Fatal(err)
	}

	got, err := chosenSource(t, onLinux, "")
	expect.Outcome(t, "choosing", err, "")
	expect.Equal(t, "the source", got, "the database")
}

func TestWithoutSettingsTheServerIsAsked(t *testing.T) {
	onEmptyMachine(t)

	_, err := chosenSource(t, onLinux, "")
	expect.Error(t, "without a login", err, "login https://HOST")
	expect.Equal(t, "the exit code", exit.Code(err), exit.Config)

	t.Setenv(connection.ServerVariable, "https://ca.example")
	t.Setenv(connection.TokenVariable, "chy_token")
	got, err := chosenSource(t, onLinux, "")
	expect.Outcome(t, "with variables", err, "")
	expect.Equal(t, "the source", got, "https://ca.example")
}

func TestAdviceFitsWhySettingsCannotBeRead(t *testing.T) {
	expect.Error(t, "missing", noSource(fs.ErrNotExist), "give --config FILE")
	expect.Error(t, "forbidden", noSource(fs.ErrPermission), "use sudo")
}

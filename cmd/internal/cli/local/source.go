package local

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/connection"
	"chancery/internal/exit"
)

// sourceHelp is the paragraph of a command's help that explains [sourceFlags].
const sourceHelp = "With --dir or --config, or if the server's configuration file is readable, " +
	"the command reads the database and needs no\n" +
	"permission. With --context or --server, or on any other machine, it asks the server that you are logged in to."

// sourceFlags says where a command reads the audit log: in the database, or through the API of a running server.
type sourceFlags struct {
	snapshotFlags
	remote client.Remote
}

func (s *sourceFlags) flags(c *cobra.Command) {
	s.snapshotFlags.flags(c)
	s.remote.FlagsWithoutDir(c)
}

// server returns the server to ask, or nil if the command is to read the database.
//
// Variables such as CHANCERY_URL do not come before settings that can be read. Scripts on a server have them set for other
// commands, and rely on this one to work while the server is down.
func (s *sourceFlags) server(c *cobra.Command) (*client.Remote, error) {
	databaseFlag := firstGiven(c, "dir", "config")
	serverFlag := firstGiven(c, "context", "server", "roots", "token-file", "client-cert", "client-key", "officer", "officer-key")

	switch {
	case databaseFlag != "" && serverFlag != "":
		return nil, exit.Errorf(exit.Usage, "--%s is for reading the database, and --%s for asking a server; give one of them",
			databaseFlag, serverFlag)
	case databaseFlag != "":
		return nil, nil
	case serverFlag != "":
		return &s.remote, s.remote.Resolve()
	}

	// The client takes its server from a development folder too, so a folder that cannot be read would fail either way.
	unreadable := checkReadable(s.name(c))
	if unreadable == nil || command.HasDevDir() {
		return nil, nil
	}

	err := s.remote.Resolve()
	if errors.Is(err, connection.ErrNoServer) {
		return nil, noSource(unreadable)
	}

	return &s.remote, err
}

// firstGiven returns the first of some flags that is on the command line, or "".
func firstGiven(c *cobra.Command, names ...string) string {
	for _, name := range names {
		if c.Flags().Changed(name) {
			return name
		}
	}
	return ""
}

func checkReadable(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return f.Close()
}

// noSource is the error for somebody who can read no configuration file and is not logged in.
func noSource(unreadable error) error {
	onServer := "give --config FILE, or --dir FOLDER for chancery dev"
	if errors.Is(unreadable, os.ErrPermission) {
		onServer = "use sudo"
	}

	login := fmt.Sprintf("%s login https://HOST --fingerprint SHA256", command.Program())
	return exit.Errorf(exit.Config, "config: %w, and you are not logged in; on the server, %s; on another machine, run: %s",
		unreadable, onServer, login)
}

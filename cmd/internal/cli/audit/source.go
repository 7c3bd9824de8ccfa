package audit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/whyapi"
	"chancery/audit/integrity"
	"chancery/cmd/internal/cli/auditwhy"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/connection"
	"chancery/internal/exit"
	"chancery/ops/audittask"
)

// sourceHelp is the paragraph of a command's help that explains [sourceFlags].
const sourceHelp = "With --dir or --config, or if the server's configuration file is readable, " +
	"the command reads the database and needs no\n" +
	"permission. With --context or --server, or on any other machine, it asks the server that you are logged in to."

// Log is an audit log as the commands read it: through the API of a running server, or in the database.
type Log interface {
	Events(context.Context, whyapi.EventQuery) (whyapi.EventPage, error)
	Explain(context.Context, auditwhy.Subject) (auditwhy.Result, error)
	Verify(context.Context) (integrity.NodeReport, error)

	// Write writes the one file of an order: evidence, or lines.
	Write(ctx context.Context, order api.AuditOrder, w io.Writer, show audittask.Progress) (api.AuditResult, error)

	// Export writes or continues the folder of an export.
	Export(ctx context.Context, order api.AuditOrder, folder string, show audittask.Progress) (*api.ExportSummary, error)
}

// Database is the database that the flags --dir and --config of a command name.
type Database interface {
	// CheckConfig returns why the configuration file cannot be read, or nil.
	CheckConfig() error
	Open() (Log, error)
}

// Local adds --dir and --config to a command, and returns its database. It is nil where the server does not run.
type Local func(*cobra.Command) Database

// sourceFlags says where a command reads the audit log.
type sourceFlags struct {
	database Database // nil where the server does not run
	remote   client.Remote
}

func (s *sourceFlags) flags(c *cobra.Command, local Local) {
	s.remote.FlagsWithoutDir(c)
	if local != nil {
		s.database = local(c)
		c.Long += "\n\n" + sourceHelp
	}
}

// open returns the audit log that the command line names.
//
// Variables such as CHANCERY_URL do not come before a configuration file that can be read. Scripts on a server have them set for other
// commands, and rely on this one to work while the server is down.
func (s *sourceFlags) open(c *cobra.Command) (Log, error) {
	databaseFlag := firstGiven(c, "dir", "config")
	serverFlag := firstGiven(c, "context", "server", "roots", "token-file", "client-cert", "client-key", "officer", "officer-key")

	switch {
	case databaseFlag != "" && serverFlag != "":
		return nil, exit.Errorf(exit.Usage, "--%s is for reading the database, and --%s for asking a server; give one of them",
			databaseFlag, serverFlag)
	case databaseFlag != "":
		return s.database.Open()
	case serverFlag != "" || s.database == nil:
		return newServerLog(c, &s.remote)
	}

	// The client takes its server from a development folder too, so a folder that cannot be read would fail either way.
	unreadable := s.database.CheckConfig()
	if unreadable == nil || command.HasDevDir() {
		return s.database.Open()
	}

	log, err := newServerLog(c, &s.remote)
	if errors.Is(err, connection.ErrNoServer) {
		return nil, noSource(unreadable)
	}
	return log, err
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

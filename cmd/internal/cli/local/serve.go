package local

import (
	"context"
	"os"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
)

func serveCommand() *cobra.Command {
	var file, level string
	var clockRight bool
	c := &cobra.Command{
		Use: "serve --config FILE", Short: "Run the CA that chancery init created",
		Example: "  chancery serve --config /etc/chancery/chancery.yaml",
		Long: "Serves ACME, the API, CRLs and issuer certificates. It refuses a database without an audit log, an audit log or\n" +
			"token that chancery dev created, and any SO PIN that it could read: outside a ceremony nobody holds both PINs.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			log, err := command.NewLog(level)
			if err != nil {
				return err
			}
			return cmdline.Service{Log: log}.Run(c.Context(), func(ctx context.Context) error {
				return server.Serve(ctx, file, server.Options{Build: c.Root().Version, Log: log, ClockIsRight: clockRight})
			})
		},
	}

	c.Flags().StringVar(&file, "config", config.InstalledFile, "configuration `FILE`")
	clockFlag(c, &clockRight)
	c.Flags().StringVar(&level, "log", "info", "log level for standard error: debug, info, warn, error")
	command.CompleteFlag(c, "log", command.LogLevels)
	return command.NeedsNone(c, "is the server")
}

func devCommand() *cobra.Command {
	var level string
	var clockRight bool
	d := server.DevCA{Program: command.Program(), Progress: func(step string) func() {
		command.Stderr.Show("%s", step)
		return command.Stderr.End
	}}
	c := &cobra.Command{
		Use: "dev --dir DIR", Short: "Create a complete CA on SoftHSM and SQLite in one folder, and run it",
		Example: "  chancery dev\n  chancery dev --dir /tmp/ca --https 127.0.0.1:9443 --http 127.0.0.1:9080",
		Long: "On the first start everything is created under DIR: two SoftHSM tokens, keys, root and issuing CA,\n" +
			"audit log, database. Later starts reuse it. For evaluation and tests only: PINs are stored in DIR and\n" +
			"ACME validation may reach this machine.\n" +
			"\n" +
			"DIR holds chancery.yaml (the configuration, which you can edit), chancery.db, root.pem, admin.token, officers/ (the two\n" +
			"officers' keys), hsm/ (the tokens and their PINs), journal/ and backups/. The first sign-in, or --approve, adds the backup\n" +
			"HSM dev-backup. --config overrides settings for one start: maps are merged, and lists and single values are replaced.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			d.Out, d.FlagGiven = c.OutOrStdout(), c.Flags().Changed
			if os.Getenv(command.InheritedSockets) != "" {
				d.HTTPSSocket, d.HTTPSocket = os.NewFile(3, "https"), os.NewFile(4, "http")
			}

			log, err := command.NewLog(level)
			if err != nil {
				return err
			}

			return cmdline.Service{Log: log, EndsWithTerminal: true}.Run(c.Context(), func(ctx context.Context) error {
				return d.Run(ctx, server.Options{Build: c.Root().Version, Log: log, ClockIsRight: clockRight})
			})
		},
	}

	c.Flags().StringVar(&d.Dir, "dir", "./data", "`FOLDER` that holds everything")
	c.Flags().StringVar(&d.HTTPS, "https", "127.0.0.1:8443", "`HOST:PORT` for ACME, API and console; kept for later starts")
	c.Flags().StringVar(&d.HTTP, "http", "127.0.0.1:8080", "`HOST:PORT` for CRLs and CA certificates; kept for later starts")
	c.Flags().StringVar(&d.Overlay, "config", "", "YAML `FILE` that overrides DIR/chancery.yaml")
	c.Flags().BoolVar(&d.Approve, "approve", false, "approve every request as both development officers, and prepare a backup HSM")
	c.Flags().StringVar(&d.CPUProfile, "cpuprofile", "", "write a CPU profile of the running server to this file (make bench)")
	clockFlag(c, &clockRight)
	c.Flags().StringVar(&level, "log", "warn", "log level for standard error: debug, info, warn, error")
	command.CompleteFlag(c, "log", command.LogLevels)
	return command.NeedsNone(c, "is the server")
}

func clockFlag(c *cobra.Command, right *bool) {
	c.Flags().BoolVar(right, "clock-is-right", false, "start even if the clock is inconsistent with the newest entry of the audit log")
}

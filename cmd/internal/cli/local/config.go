package local

import (
	"encoding/json"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/internal/plaintext"
)

func configCommand() *cobra.Command {
	c := &cobra.Command{Use: "config", Short: "Show, check and change the configuration"}
	c.AddCommand(configShow(), configCheck(), moveDatabaseCommand())
	return c
}

func configShow() *cobra.Command {
	var file string
	var asJSON bool
	c := &cobra.Command{
		Use: "show", Short: "Show each effective value and its source: file and line, or default",
		Long: "Reads the file as chancery serve does. Shows where each secret comes from, but never its value. For the values that a\n" +
			"running server started with, see Settings in the console.",
		Example: "  chancery config show --config /etc/chancery/chancery.yaml", Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := config.LoadChecked(file)
			if err != nil {
				return err
			}
			values, err := config.Effective(cfg, file)
			if err != nil {
				return err
			}

			if asJSON {
				b, err := json.Marshal(values)
				if err != nil {
					return err
				}
				return command.PrintJSON(c.OutOrStdout(), b)
			}

			w := cmdline.Align(c.OutOrStdout())
			for _, v := range values {
				plaintext.Printf(w, "%s\t%s\t%s\n", v.Key, v.Value, v.Source)
			}

			return w.Flush()
		},
	}

	c.Flags().StringVar(&file, "config", config.InstalledFile, "configuration `FILE`")
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return command.NeedsNone(c, "reads the configuration of this machine")
}

func configCheck() *cobra.Command {
	var file string
	var beforeUpgrade, fileOnly bool
	c := &cobra.Command{
		Use: "check", Short: "Check whether a server would start with a file; exit code 3 if not",
		Example: "  chancery config check --config new.yaml && cp new.yaml /etc/chancery/chancery.yaml\n" +
			"  chancery config check --upgrade",
		Long: "Checks the settings, and the folders, modules and secret files that they name. chancery doctor also tries the HSMs.\n\n" +
			"With --upgrade, run the new version's program as root before you install it. It also reads the database, whether or not\n" +
			"the server is running, and lists the steps that apply to this CA. It changes nothing. Exit code 3 if a step must come first.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := config.LoadChecked(file)
			if err != nil {
				return err
			}
			if err := server.CheckSettings(cfg); err != nil {
				return err
			}
			if !fileOnly {
				if err := server.CheckMachine(cfg); err != nil {
					return err
				}
			}

			if beforeUpgrade {
				return checkUpgrade(c.Context(), c.OutOrStdout(), cfg)
			}
			return plaintext.Printf(c.OutOrStdout(), "%s is good\n", file)
		},
	}

	c.Flags().BoolVar(&fileOnly, "file-only", false, "skip the folders, modules and secret files that it names: it is for another machine")
	c.Flags().BoolVar(&beforeUpgrade, "upgrade", false, "also list what an upgrade to this program needs")
	c.Flags().StringVar(&file, "config", config.InstalledFile, "configuration `FILE`")
	return command.NeedsNone(c, "reads the configuration of this machine")
}

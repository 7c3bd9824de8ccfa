package cmdline_test

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
)

func TestExitCodes(t *testing.T) {
	for line, want := range map[string]int{
		"list":                              0,
		"lost":                              exit.Usage,
		"list surplus":                      exit.Usage,
		"completion bash zsh":               exit.Usage,
		"relay":                             exit.Failure, // its error only reads like that of cobra
		"relay with arguments":              exit.Failure,
		"write":                             exit.Usage,
		"write folder surplus":              exit.Usage,
		"":                                  0,
		"--help":                            0,
		"group":                             0,
		"group show":                        0,
		"help group show":                   0,
		"__complete group s":                0,
		"group shw":                         exit.Usage,
		"group shw --help":                  exit.Usage,
		"--server url group --dir data shw": exit.Usage,
		"help group shw":                    exit.Usage,
		"completion bsh":                    exit.Usage,
		"write folder-of-pages":             exit.Pending,
	} {
		returns := func(err error) func(*cobra.Command, []string) error {
			return func(*cobra.Command, []string) error { return err }
		}
		root := &cobra.Command{Use: "program"}
		root.SetOut(io.Discard)
		root.SetErr(io.Discard)
		root.PersistentFlags().String("server", "", "")
		group := &cobra.Command{Use: "group"}
		group.AddCommand(&cobra.Command{Use: "show", RunE: returns(nil)})

		root.AddCommand(
			group,
			&cobra.Command{Use: "list", Args: cobra.NoArgs, RunE: returns(nil)},
			&cobra.Command{Use: "relay", RunE: returns(errors.New("unknown command of a peer"))},
			&cobra.Command{Use: "write", Args: cobra.ExactArgs(1), RunE: returns(exit.Errorf(exit.Pending, "it waits"))},
		)

		got := 0
		if err := cmdline.Execute(t.Context(), root, strings.Fields(line)); err != nil {
			got = exit.Code(err)
		}
		if got != want {
			t.Errorf("%s: exit code %d, want %d", line, got, want)
		}
	}
}

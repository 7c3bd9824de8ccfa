// Command chancery-hsm is the small program that runs beside the PINs: the signer's service, the signing workers and the
// ceremonies. It links no code of the server, and test/structure lists the modules of others that it may have.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"

	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol/spawn"
	"chancery/hsmstore/worker"
	"chancery/hsmstore/worker/service"
	"chancery/internal/exit"
	"chancery/internal/systemd"
)

const usage = `chancery-hsm is the signer: it holds the PINs of the HSMs, and does not trust the server.

Usage:
  chancery-hsm serve [--config FILE]         run the service, as the signer's user
  chancery-hsm status [--config FILE]        show whom it trusts, and its alarms; exit code 7 after an alarm
  chancery-hsm acknowledge [--config FILE]   print the alarms, clear them, and resume signing
  chancery-hsm journal [--config FILE]       list what the keys have signed on this node
  chancery-hsm version

Flags of journal, which can be combined:
  --since TIME, --until TIME   a date in UTC, a time such as 2027-01-31T09:00:00Z, or a period before now such as 2h
  --key NAME                   the key that signed
  --name TEXT                  a part of one of a certificate's names
  --serial NUMBER              a certificate's serial number
  --digest HEX                 the digest of a file or of the bytes that were signed, or a part of it
  --json                       print one line of JSON for each use

The default FILE is ` + hsmconfig.InstalledFile + `. Run all commands but serve as root or as the signer's user.
`

func main() {
	worker.RunIfWorker() // does not return in an HSM worker

	service.Harden()

	err := run(os.Args[1:])
	if errors.Is(err, flag.ErrHelp) {
		fmt.Print(usage)
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "chancery-hsm:", err)
		os.Exit(exit.Code(err))
	}
}

func run(args []string) error {
	if len(args) == 0 {
		return exit.Errorf(exit.Usage, "a command is missing; chancery-hsm --help lists them")
	}

	switch args[0] {
	case "serve":
		return withSettings(args[1:], serve)
	case "status":
		return withSettings(args[1:], status)
	case "acknowledge":
		return withSettings(args[1:], acknowledge)
	case "journal":
		var s search
		return withSettings(args[1:], s.list, s.flags)
	case "version", "--version":
		fmt.Printf("%sbuilt with %s for %s/%s\n", spawn.VersionLine(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
		return nil
	case "help", "--help", "-h":
		return flag.ErrHelp
	}
	return exit.Errorf(exit.Usage, "the command %q is unknown; chancery-hsm --help lists them", args[0])
}

// withSettings reads a command's flags and the configuration file, and then runs the command.
func withSettings(args []string, command func(*service.Settings) error, more ...func(*flag.FlagSet)) error {
	flags := flag.NewFlagSet("chancery-hsm", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	file := flags.String("config", hsmconfig.InstalledFile, "")
	for _, declare := range more {
		declare(flags)
	}

	if err := flags.Parse(args); err != nil {
		return exit.With(exit.Usage, err)
	}
	if flags.NArg() > 0 {
		return exit.Errorf(exit.Usage, "%q is not expected; give each value after its flag, such as --config or --name", flags.Arg(0))
	}

	// An unset shell variable must not turn a search into a list of everything.
	for _, arg := range args {
		if arg == "" || strings.HasPrefix(arg, "-") && strings.HasSuffix(arg, "=") {
			return exit.Errorf(exit.Usage, "the value of a flag is empty")
		}
	}

	settings, err := service.Load(*file)
	if errors.Is(err, fs.ErrPermission) {
		return exit.Errorf(exit.Config, "config: %w; use sudo, and let the signer's group read the file", err)
	}
	if err != nil {
		return exit.Errorf(exit.Config, "config: %w", err)
	}
	return command(settings)
}

func serve(settings *service.Settings) error {
	if err := settings.RemoveSuppliedSOPINs(); err != nil {
		return fmt.Errorf("removing the SO PINs of an earlier ceremony: %w", err)
	}
	if err := settings.Check(); err != nil {
		return exit.Errorf(exit.Config, "config: %w", err)
	}

	// There is nothing to reload: the configuration file is read again for each new process.
	signal.Ignore(syscall.SIGHUP)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()

	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	return service.Serve(ctx, settings, log, func() { systemd.Notify("READY=1") })
}

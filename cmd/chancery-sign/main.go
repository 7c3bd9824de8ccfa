// Command chancery-sign signs files with keys of a Chancery server and checks signatures. It is one static binary for Linux,
// macOS and Windows; the commands are those of the program chancery.
package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/login"
	"chancery/cmd/internal/sshclient"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/signing/signclient"
)

// version is set by the Makefile.
var version string

func main() {
	ctx, stop := cmdline.Context()
	defer stop()
	err := cmdline.Execute(ctx, root(), os.Args[1:])
	if err == nil {
		return
	}
	fmt.Fprintln(os.Stderr, "chancery-sign: "+plaintext.ShowControls(strings.ReplaceAll(err.Error(), "\n", "; ")))
	os.Exit(exit.Code(err))
}

func root() *cobra.Command {
	s := &server{}
	c := &cobra.Command{
		Use: "chancery-sign", Short: "Sign files with keys in a Chancery server's HSMs, and check signatures",
		Long: "Sign files with keys in a Chancery server's HSMs, and check signatures. Files stay on this machine: " +
			"only digests leave it,\nexcept with --upload, and for a package whose content is signed under an approval.\n\n" +
			"Exit codes: 0 ok, 1 error, 2 usage, 4 authentication, 5 waits for approval, 7 verification failed, 8 CRL unavailable.",
		Example: "  chancery-sign login https://ca.example --fingerprint AB:CD:… --token-file token.txt\n" +
			"  chancery-sign sign setup.exe --key release",
		SilenceUsage: true, SilenceErrors: true, Version: cmdline.Version(version),
	}

	s.flags(c)
	c.AddCommand(signclient.SignCommand(s, ""), signclient.VerifyCommand(s.TrustedRoots), signclient.PolicyCommand(s),
		signclient.ManualCommand(), cmdline.VersionCommand())
	ssh := &cobra.Command{Use: "ssh", Short: "Get SSH certificates for yourself and for this host"}
	ssh.AddCommand(sshclient.LoginCommand(s.forSSH), sshclient.SignCommand(s.forSSH), sshclient.SetupCommand(s.forSSH),
		sshclient.EnrolCommand(s.forSSH), sshclient.RenewCommand(s.forSSH))
	c.AddCommand(ssh)

	logins := login.Commands{Send: send}
	c.AddCommand(logins.Login(), logins.Logout(), logins.Contexts(), login.Whoami(s.get))
	cmdline.Finish(c, cmdline.Group{Title: "Start here", Names: "login sign verify ssh"},
		cmdline.Group{Title: "Your access", Names: "whoami policy context logout"})
	return c
}

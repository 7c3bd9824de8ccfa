package renew

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/connection"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/internal/serial"
)

// renewal is the command cert renew.
type renewal struct {
	client.View
	keyFile, reload     string
	force, installTimer bool
}

// result is what the command prints.
type result struct {
	Renewed  bool      `json:"renewed"`
	Serial   string    `json:"serial"`
	NotAfter time.Time `json:"not_after"`
	Due      time.Time `json:"due"`
	Reloaded bool      `json:"reloaded"`
	Timer    string    `json:"timer,omitempty"`
}

// Command returns chancery cert renew.
func Command() *cobra.Command {
	var r renewal
	c := &cobra.Command{
		Use: "renew FILE", Short: "Renew a certificate when it is due, with the certificate itself as the credential", RunE: r.run,
		Long: "Once half of the certificate's lifetime has passed, the command replaces FILE and runs the --reload command. Before\n" +
			"that it does nothing, so it is safe to run often. The names and the key stay the same. A reload that fails is\n" +
			"repeated at the next run.\n\n" +
			"It needs no login: specify --server, and --roots unless the system trusts the root. The server must have the\n" +
			"listener listen.admin. Certificates from ACME, EST or SCEP are renewed by their own clients.\n\n" +
			"--install-timer renews once now, as a test, and then schedules this command with systemd, launchd or the Task\n" +
			"Scheduler.",
		Example: "  chancery cert renew www.pem --force\n" +
			"  sudo chancery cert renew /etc/nginx/www.pem --server https://ca.example --reload \"systemctl reload nginx\" --install-timer",
	}

	r.Flags(c)
	f := c.Flags()
	f.Lookup("json").Usage = "print JSON"
	f.StringVar(&r.keyFile, "key", "", "`FILE` of the private key; default: FILE with the extension .key, or else FILE itself")
	f.StringVar(&r.reload, "reload", "", "shell `COMMAND` to run after a renewal")
	f.BoolVar(&r.force, "force", false, "renew now, even if it is not due")
	f.BoolVar(&r.installTimer, "install-timer", false, "renew now, and then automatically")
	return command.NeedsNone(c, "the certificate is the credential")
}

func (r *renewal) run(c *cobra.Command, args []string) error {
	file, err := command.OneFile(c, args)
	if err != nil {
		return err
	}
	holder, err := r.load(file)
	if err != nil {
		return err
	}

	var program string
	if r.installTimer {
		if program, err = os.Executable(); err != nil {
			return err
		}
		if err := checkProgram(program); err != nil {
			return err
		}
	}

	var out result
	var renewErr, reloadErr error
	if r.force || r.installTimer || !time.Now().Before(holder.Due()) {
		renewErr = r.renew(c, holder)
		out.Renewed = renewErr == nil
	}

	// An earlier renewal may still wait for its reload, even if this one has failed.
	out.Reloaded, reloadErr = r.reloadIfPending(c, file)
	if err := errors.Join(renewErr, reloadErr); err != nil && r.installTimer {
		return fmt.Errorf("%w; no timer was installed", err)
	} else if err != nil {
		return err
	}

	if r.installTimer {
		if out.Timer, err = r.install(c, program, holder); err != nil {
			return fmt.Errorf("the certificate was renewed, but no timer was installed: %w", err)
		}
	}

	out.Serial = serial.Number{Octets: holder.Certificate.SerialNumber.Bytes()}.String()
	out.NotAfter = holder.Certificate.NotAfter
	out.Due = holder.Due().Truncate(time.Second)
	return r.PrintItem(c, out, func(w io.Writer) { out.print(w, file) })
}

func (r *renewal) load(file string) (*Holder, error) {
	cert, err := command.ReadCertificate(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w; specify the certificate's file, such as www.pem", err)
	}
	if err != nil {
		return nil, err
	}
	if time.Now().After(cert.NotAfter) {
		return nil, fmt.Errorf("%s expired on %s, so it is no longer a credential; log in, and use chancery cert issue with --key",
			file, cert.NotAfter.Format(time.DateOnly))
	}

	if r.keyFile != "" {
		return Load(file, r.keyFile)
	}
	beside := withExtension(file, ".key")
	if _, err := os.Stat(beside); !errors.Is(err, fs.ErrNotExist) {
		return Load(file, beside)
	}
	holder, err := Load(file, file)
	if err != nil {
		return nil, exit.Errorf(exit.Usage, "there is no %s, and %s does not have the private key; specify its file with --key",
			beside, file)
	}
	return holder, nil
}

func withExtension(file, extension string) string {
	return strings.TrimSuffix(file, filepath.Ext(file)) + extension
}

// pendingReload is a file that exists from before a renewal until its reload has succeeded. Without it, a reload that fails once would
// leave the service with the old certificate, because the next run finds nothing due.
func pendingReload(file string) string { return file + ".reload-pending" }

func (r *renewal) renew(c *cobra.Command, holder *Holder) error {
	r.API.Anonymous = true
	err := r.API.Resolve()
	if errors.Is(err, connection.ErrNoServer) {
		return exit.Errorf(exit.Config, "no server is known here; specify --server https://HOST, and --roots FILE unless the system "+
			"trusts its root")
	}
	if err != nil {
		return err
	}

	if _, err := connection.ParseServer(r.API.Server); err != nil {
		return err
	}

	marker := pendingReload(holder.certFile)
	isNewMarker := false
	if r.reload != "" {
		err := userfile.Output{Path: marker}.Write(nil)
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("cannot write to the folder of %s: %w", holder.certFile, exit.RootCause(err))
		}
		isNewMarker = err == nil
	}

	if err := holder.Renew(c.Context(), r.API); err != nil {
		if isNewMarker {
			_ = os.Remove(marker) // at worst, the next run reloads without need
		}
		return err
	}

	archive := withExtension(holder.certFile, ".p12")
	if _, err := os.Stat(archive); err == nil {
		plaintext.Printf(c.ErrOrStderr(), "warning: %s was not updated, and lacks the new certificate\n", archive)
	}
	return nil
}

func (r *renewal) reloadIfPending(c *cobra.Command, file string) (reloaded bool, _ error) {
	marker := pendingReload(file)
	if _, err := os.Stat(marker); r.reload == "" || errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}

	reload := command.Shell(c.Context(), r.reload)
	reload.Stdout = c.ErrOrStderr()
	reload.Stderr = c.ErrOrStderr()
	if err := reload.Run(); err != nil {
		return false, fmt.Errorf("%s has the new certificate, but the reload command failed: %w; the next run repeats it", file, err)
	}
	return true, os.RemoveAll(marker) // another run may have removed it
}

// install schedules this command, with everything that it has found out, because a timer has no login and no variables.
func (r *renewal) install(c *cobra.Command, program string, holder *Holder) (name string, _ error) {
	// The roots of a login disappear at logout.
	roots := r.API.Roots
	if r.API.Context != "" && roots != "" && !c.Flags().Changed("roots") {
		text, err := command.ReadFile(roots)
		if err != nil {
			return "", err
		}
		roots = withExtension(holder.certFile, ".roots.pem")
		file := userfile.Output{Path: roots, Kind: command.CAFile}
		if err := file.Write(text); err != nil {
			return "", err
		}
	}

	file, err := filepath.Abs(holder.certFile)
	if err != nil {
		return "", err
	}
	folder, err := os.Getwd()
	if err != nil {
		return "", err
	}

	line := []string{program, "cert", "renew", file, "--server", r.API.Server}
	for _, flag := range [][2]string{{"--key", holder.keyFile}, {"--roots", roots}} {
		if flag[1] != "" && !filepath.IsAbs(flag[1]) {
			flag[1] = filepath.Join(folder, flag[1])
		}
		if flag[1] != "" {
			line = append(line, flag[:]...)
		}
	}
	if r.reload != "" {
		line = append(line, "--reload", r.reload)
	}

	return newTimer(file, line, folder, holder.lifetime()).install(c.Context(), c.ErrOrStderr())
}

func (r result) print(w io.Writer, file string) {
	until := r.NotAfter.Format(time.RFC3339)
	if r.Renewed {
		plaintext.Printf(w, "Renewed %s: serial %s, valid until %s.\n", file, r.Serial, until)
	} else {
		plaintext.Printf(w, "%s expires at %s, and is not due before %s. To renew it now, add --force.\n",
			file, until, r.Due.Format(time.RFC3339))
	}

	if r.Reloaded {
		plaintext.Printf(w, "The reload command has run.\n")
	}
	if r.Timer != "" {
		plaintext.Printf(w, "The timer %s renews it from now on.\n", r.Timer)
	}
}

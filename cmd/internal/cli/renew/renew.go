package renew

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/internal/p12"
	"chancery/cmd/internal/connection"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/internal/serial"
)

// renewal is the command cert renew.
type renewal struct {
	client.View
	keyFile, passwordFile string
	also                  []string
	reload                string
	force, installTimer   bool
}

// result is what the command prints.
type result struct {
	Renewed  bool      `json:"renewed"`
	Serial   string    `json:"serial"`
	NotAfter time.Time `json:"not_after"`
	Due      time.Time `json:"due"`
	Files    []string  `json:"files,omitempty"` // that were updated
	Reloaded bool      `json:"reloaded"`
	Timer    string    `json:"timer,omitempty"`
}

// Command returns chancery cert renew.
func Command() *cobra.Command {
	var r renewal
	c := &cobra.Command{
		Use: "renew FILE", Short: "Renew a certificate when it is due, with the certificate itself as the credential", RunE: r.run,
		Long: "Each run asks the server. Once half of the certificate's lifetime has passed, or the CA asks for an early renewal, the\n" +
			"command replaces FILE and runs the --reload command. It is safe to run often, and fails if the certificate is revoked.\n" +
			"The names and the key stay the same. A reload that fails is repeated at the next run.\n\n" +
			"Files beside FILE that have the certificate or its chain are updated too: for www.pem, those like www.p12, www.crt\n" +
			"and www-chain.pem. If one cannot be updated, nothing is renewed.\n\n" +
			"It needs no login: specify --server, and --roots unless the system trusts the root. The server must have the\n" +
			"listener listen.admin. Certificates from ACME, EST or SCEP are renewed by their own clients.\n\n" +
			"--install-timer renews once now, exactly as the timer will, and then schedules this command with systemd, launchd\n" +
			"or the Task Scheduler.",
		Example: "  chancery cert renew www.pem --force\n" +
			"  sudo chancery cert renew /etc/nginx/www.pem --server https://ca.example --reload \"systemctl reload nginx\" --install-timer",
	}

	r.Flags(c)
	f := c.Flags()
	f.Lookup("json").Usage = "print JSON"
	f.StringVar(&r.keyFile, "key", "", "`FILE` of the private key; default: FILE with the extension .key, or else FILE itself")
	f.StringArrayVar(&r.also, "also", nil, "another `FILE` with the certificate or its chain, to be updated too; repeatable")
	f.StringVar(&r.passwordFile, "p12-password-file", "", "`FILE` whose first line is the password of the PKCS#12 file")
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

	if err := r.resolveServer(); err != nil {
		return err
	}

	holder.Also = r.also
	if r.passwordFile != "" {
		if holder.Password, _, err = p12.ReadPassword(r.passwordFile); err != nil {
			return err
		}
	}

	run := r.renewAndReload
	if r.installTimer {
		run = r.install
	}
	out, err := run(c, holder)
	if err != nil {
		return err
	}

	out.Serial = serial.Number{Octets: holder.Certificate.SerialNumber.Bytes()}.String()
	out.NotAfter = holder.Certificate.NotAfter
	if out.Renewed {
		out.Due = holder.halfway()
	}
	out.Due = out.Due.Truncate(time.Second)
	return r.PrintItem(c, out, func(w io.Writer) { out.print(w, file) })
}

func (r *renewal) renewAndReload(c *cobra.Command, holder *Holder) (result, error) {
	out, renewErr := r.renewIfDue(c.Context(), holder)

	// An earlier renewal may still wait for its reload, even if this one has failed.
	reloaded, reloadErr := r.reloadIfPending(c, holder.certFile)
	out.Reloaded = reloaded
	return out, errors.Join(renewErr, reloadErr)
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

// pendingReload is a file that exists from before a renewal until its reload has succeeded. Without it, a reload that fails once would
// leave the service with the old certificate, because the next run finds nothing due. It is hidden from services that load a whole folder.
func pendingReload(file string) string {
	return filepath.Join(filepath.Dir(file), "."+filepath.Base(file)+".reload-pending")
}

func (r *renewal) resolveServer() error {
	r.API.Anonymous = true
	err := r.API.Resolve()
	if errors.Is(err, connection.ErrNoServer) {
		return exit.Errorf(exit.Config, "no server is known here; specify --server https://HOST, and --roots FILE unless the system "+
			"trusts its root")
	}
	if err != nil {
		return err
	}

	_, err = connection.ParseServer(r.API.Server)
	return err
}

func (r *renewal) renewIfDue(ctx context.Context, holder *Holder) (result, error) {
	due, err := holder.Due(ctx, r.API)
	if err != nil {
		return result{}, err
	}
	if !r.force && time.Now().Before(due) {
		return result{Due: due}, nil
	}

	marker := userfile.Output{Path: pendingReload(holder.certFile)}
	isNewMarker := false
	if r.reload != "" {
		err := marker.Write(nil)
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return result{}, err
		}
		isNewMarker = err == nil
	}

	old := holder.Certificate
	isAging := time.Now().After(holder.halfway())
	files, err := holder.Renew(ctx, r.API)
	if err != nil {
		if isNewMarker && !errors.Is(err, errNotSaved) {
			_ = os.Remove(marker.Path) // at worst, the next run reloads without need
		}
		return result{}, err
	}

	inSameSecond := holder.Certificate.NotBefore.Equal(old.NotBefore)
	if isAging && !inSameSecond && !holder.Certificate.NotAfter.After(old.NotAfter) {
		return result{}, fmt.Errorf("%s was renewed, but still expires at %s; ask an administrator, because its CA may expire then",
			holder.certFile, holder.Certificate.NotAfter.Format(time.RFC3339))
	}
	return result{Renewed: true, Files: files}, nil
}

func (r *renewal) reloadIfPending(c *cobra.Command, file string) (reloaded bool, _ error) {
	marker := pendingReload(file)
	if _, err := os.Stat(marker); r.reload == "" || errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}

	reload := command.Shell(c.Context(), r.reload)
	reload.Env = append(os.Environ(), "NoDefaultCurrentDirectoryInExePath=1") // or cmd.exe would search the folder before PATH
	reload.Stdout = c.ErrOrStderr()
	reload.Stderr = c.ErrOrStderr()
	if err := reload.Run(); err != nil {
		return false, fmt.Errorf("%s has the new certificate, but the reload command failed: %w; the next run repeats it", file, err)
	}
	return true, os.RemoveAll(marker) // another run may have removed it
}

func (r result) print(w io.Writer, file string) {
	until := r.NotAfter.Format(time.RFC3339)
	if r.Renewed {
		plaintext.Printf(w, "Renewed %s: serial %s, valid until %s.\n", file, r.Serial, until)
		for _, other := range r.Files[min(1, len(r.Files)):] {
			plaintext.Printf(w, "Updated %s.\n", other)
		}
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

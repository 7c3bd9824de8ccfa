package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin/quorum"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/recovery"
	"chancery/cmd/internal/server"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/requests"
)

// requestFiles is shared by the commands that officers approve in a file: --request writes it, and --warrant uses it.
type requestFiles struct {
	request, signedApproval, level string
	lifetime                       time.Duration

	out      io.Writer
	env      recovery.Env
	approval recovery.Approval // the approval in the file of --warrant
	into     *os.File          // of --request, where it must be opened before the user changes
}

func (r *requestFiles) flags(c *cobra.Command) {
	c.Flags().StringVar(&r.request, "request", "", "write the request for the officers to sign to this file")
	cmdline.RequestExpires(c.Flags(), &r.lifetime, quorum.DefaultLifetime,
		"how long the request may be signed and used, at most 168h")
	c.Flags().StringVar(&r.signedApproval, "warrant", "", "request `FILE` from --request, after the officers have signed it")
	r.logFlag(c)
}

func (r *requestFiles) logFlag(c *cobra.Command) {
	c.Flags().StringVar(&r.level, "log", "warn", "log level for standard error: debug, info, warn, error")
	command.CompleteFlag(c, "log", command.LogLevels)
}

// begin checks the flags, and reads the signed approval.
func (r *requestFiles) begin(c *cobra.Command) (err error) {
	r.out = c.OutOrStdout()
	r.env = recovery.Env{Build: c.Root().Version, Progress: command.Stderr}
	if r.env.Log, err = command.NewLog(r.level); err != nil {
		return err
	}
	if r.signedApproval != "" {
		r.approval.Path = r.signedApproval
		r.approval.SignedApprovalFile, err = requests.ReadSignedApprovalFile(r.signedApproval)
		return err
	}
	if r.lifetime < time.Second || r.lifetime > quorum.MaxLifetime {
		return exit.Errorf(exit.Usage, "--request-expires %s must be 1s to %s", r.lifetime, quorum.MaxLifetime)
	}

	return makeRoom(r.request, c.ErrOrStderr())
}

// makeRoom prepares a file for a new request. It refuses a file that holds anything else, and keeps signatures under another name: scripts
// that rehearse use the same file each time.
func makeRoom(path string, notes io.Writer) error {
	info, err := os.Stat(path)
	if err != nil {
		return nil // if it cannot be written either, that says why
	}
	if info.Size() == 0 {
		return nil
	}

	w, err := requests.ReadSignedApprovalFile(path)
	switch {
	case err != nil, len(w.SignedApproval.Proposal) == 0:
		return exit.Errorf(exit.Usage, "--request: %s exists and cannot be read as a request; name another file", path)
	case len(w.SignedApproval.Votes) == 0:
		return nil
	}

	kept := path + ".signed-" + quorum.ProposalID(quorum.ProposalHash(w.SignedApproval.Proposal))
	if err := os.Rename(path, kept); err != nil {
		return fmt.Errorf("--request: keeping the request that officers have signed: %w", err)
	}

	return plaintext.Printf(notes, "warning: officers have signed %s; it is now %s, which --warrant takes too\n", path, kept)
}

// onDatabase begins, and calls run as the service user with a checked configuration, while no server uses the folder.
func (r *requestFiles) onDatabase(c *cobra.Command, at snapshotFlags, run func(context.Context, *config.Config) error) error {
	if err := r.begin(c); err != nil {
		return err
	}

	cfg, err := at.config(c)
	if err != nil {
		return err
	}

	if at.file == "" || c.Flags().Changed("dir") {
		unlock, err := server.LockFolder(at.dir)
		if err != nil {
			return err
		}
		defer unlock()
	}

	if err := cfg.Check(); err != nil {
		return err
	}

	if err := r.openAsRoot(); err != nil {
		return err
	}

	if err := cfg.BecomeOperator(config.UserPIN); err != nil {
		return err
	}
	defer command.Stderr.End()

	return run(c.Context(), cfg)
}

// openAsRoot opens the file of --request while the command is still root, because the service user may have no access to it.
func (r *requestFiles) openAsRoot() (err error) {
	if r.request != "" && os.Geteuid() == 0 {
		r.into, err = requests.RequestFile(r.request).OpenInPlace()
	}
	return err
}

// save writes the file of --request.
func (r *requestFiles) save(w *requests.SignedApprovalFile) error {
	if r.into == nil {
		return w.Save(r.request)
	}

	b, err := w.Text()
	if err == nil {
		err = r.into.Truncate(0)
	}
	if err == nil {
		_, err = r.into.Write(b)
	}

	return errors.Join(err, r.into.Sync(), r.into.Close())
}

// howToSign ends the output of a request.
func (r *requestFiles) howToSign(w *requests.SignedApprovalFile) string {
	return fmt.Sprintf("%s waits for %d officers. Each of them runs:\n  %s approve sign --file %s --officer NAME --officer-key FILE",
		r.request, w.SignedApproval.UserList.Quorum, command.Program(), plaintext.ShellQuote(r.request))
}

// print removes the progress line, and writes to standard output.
func (r *requestFiles) print(text string) error {
	command.Stderr.End()
	_, err := io.WriteString(r.out, text)
	return err
}

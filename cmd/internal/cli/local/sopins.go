package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/config"
	"chancery/dbstore/tables"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol/sopins"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

func hsmSupplyCommand() *cobra.Command {
	var s soPINSupply
	c := &cobra.Command{
		Use: "supply-so-pins REQUEST --from FOLDER", Short: "Supply the SO PINs until a request has run, and then remove them",
		Example: "  chancery hsm supply-so-pins 4f2a9c07d1e35b68 --from /media/safe",
		Long: "Run this as root on the server, after the last vote. For each token with so_pin: file:PATH, it copies the file of\n" +
			"the same name from FOLDER to PATH. The copies are removed when the request has ended, after --timeout, or on a\n" +
			"signal. If this command is killed, the signer removes them. A file that somebody else has put at PATH is never changed.\n" +
			"Exit code 5 if the request is still waiting, and 1 if it has failed.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 || s.folder == "" {
				return exit.Errorf(exit.Usage, "give the ID of one request, and --from FOLDER with the files of the SO PINs")
			}
			s.request = args[0]

			var err error
			if s.cfg, err = s.at.config(c); err != nil {
				return err
			}

			// The PINs must also be removed if the terminal or the pipe to it is closed.
			ctx, stop := signal.NotifyContext(c.Context(), syscall.SIGHUP, syscall.SIGPIPE)
			defer stop()
			return s.run(ctx, c.OutOrStdout())
		},
	}

	s.at.flags(c)
	c.Flags().StringVar(&s.folder, "from", "", "`FOLDER` with the files of the SO PINs")
	cmdline.Duration(c.Flags(), &s.timeout, "timeout", 15*time.Minute, "how long to wait for the request")
	return command.NeedsNone(c, "writes the SO PINs' files on this machine, as root")
}

// soPINSupply runs chancery hsm supply-so-pins.
type soPINSupply struct {
	at      snapshotFlags
	cfg     *config.Config
	request string
	folder  string
	timeout time.Duration

	// What was last read about the request.
	hash       [32]byte
	needsVotes bool
}

func (s *soPINSupply) run(ctx context.Context, out io.Writer) (err error) {
	pins, err := s.readPINs()
	if err != nil {
		return err
	}

	// Root does not write into a folder in which another user could put a link.
	if err := s.cfg.BecomeOperator(); err != nil {
		return err
	}
	asReader := s.cfg.Signer().AsItsUser

	if ended, err := s.reportEnd(ctx, out); ended || err != nil {
		return err
	}

	// Another run of this command may have taken a PIN over for its own request.
	lease := sopins.Lease{Request: s.hash, Until: time.Now().Add(s.timeout)}
	isOurs := func(l sopins.Lease) bool { return l.Request == lease.Request && l.Until.Equal(lease.Until) }

	for _, path := range slices.Sorted(maps.Keys(pins)) {
		defer func() {
			err = errors.Join(err, asReader(func() error {
				_, err := sopins.RemoveIf(path, isOurs)
				return err
			}))
		}()

		failure := asReader(func() error { return sopins.Supply(path, pins[path], lease) })
		if errors.Is(failure, sopins.ErrNotSupplied) {
			plaintext.Printf(out, "warning: %s is already there, and will not be removed\n", path)
			continue
		}
		if failure != nil {
			return fmt.Errorf("supplying an SO PIN: %w; its folder must exist, and with the package it exists only while the services run",
				failure)
		}
	}

	plaintext.Printf(out, "The SO PINs are supplied until %s has run.\n", s.request)
	s.printWhatIsMissing(out)
	return s.awaitEnd(ctx, out)
}

// countVotes finds out whether the officers have yet to vote. A request also stays pending while it only waits for the PINs.
func (s *soPINSupply) countVotes(ctx context.Context, db *tables.Store) error {
	votes, err := db.Users().Votes(ctx, s.hash)
	if err != nil {
		return err
	}
	users, err := db.Users().UserLists(ctx)
	if err != nil {
		return err
	}

	s.needsVotes = len(votes) < users.Current().Quorum
	return nil
}

// printWhatIsMissing says what others must do while this command waits.
func (s *soPINSupply) printWhatIsMissing(out io.Writer) {
	if s.needsVotes {
		plaintext.Printf(out, "It still needs votes: chancery approve sign %s. This command waits for up to %s.\n", s.request, s.timeout)
	}

	if slices.ContainsFunc(s.cfg.HSM.Members, func(m config.HSMConfig) bool { return m.SOPIN == hsmconfig.SharesPIN }) {
		plaintext.Printf(out, "For each HSM with a split SO PIN, officers give their shares in turn; chancery hsm ceremonies shows how.\n")
	}
}

// readPINs returns the PINs that the folder has, by the paths at which they are expected.
func (s *soPINSupply) readPINs() (map[string][]byte, error) {
	pins := map[string][]byte{}
	for _, m := range slices.Concat(s.cfg.HSM.Members, s.cfg.HSM.Backups) {
		path, isFile := strings.CutPrefix(m.SOPIN, "file:")
		if !isFile {
			continue
		}

		pin, err := os.ReadFile(filepath.Join(s.folder, filepath.Base(path)))
		if errors.Is(err, fs.ErrNotExist) {
			continue // the request may not need this token
		}
		if err != nil {
			return nil, err
		}

		// One token's PIN would count as a wrong PIN on the other.
		for other := range pins {
			if other != path && filepath.Base(other) == filepath.Base(path) {
				return nil, exit.Errorf(exit.Config, "config: the so_pin files %s and %s have the same name; rename one", other, path)
			}
		}
		pins[path] = pin
	}

	if len(pins) == 0 {
		return nil, exit.Errorf(exit.Usage, "%s has no file with the name of a token's so_pin file", s.folder)
	}
	return pins, nil
}

func (s *soPINSupply) awaitEnd(ctx context.Context, out io.Writer) error {
	deadline := time.After(s.timeout)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-deadline:
			return exit.Errorf(exit.Pending, "%s has not run; chancery approve show %[1]s says what it waits for", s.request)
		case <-time.After(time.Second):
		}

		if ended, err := s.reportEnd(ctx, out); ended || err != nil {
			return err
		}
	}
}

// reportEnd prints the request's result if it has ended. It reads the database, because root has no login at the server.
func (s *soPINSupply) reportEnd(ctx context.Context, out io.Writer) (ended bool, err error) {
	db, err := tables.OpenSnapshot(ctx, s.cfg.Database)
	if err != nil {
		return false, err
	}
	defer db.Close()

	request, err := db.Users().Proposal(ctx, s.request)
	switch {
	case errors.Is(err, audit.ErrNotFound):
		return false, exit.Errorf(exit.Usage, "there is no request %s; chancery approve list shows the IDs", s.request)
	case err != nil:
		return false, err
	case request.State == admin.Pending, request.State == admin.Approved:
		s.hash = quorum.ProposalHash(request.Proposal)
		return false, s.countVotes(ctx, db)
	case request.State == admin.Done:
		return true, approve.PrintResult(out, s.request, "the request was carried out", request.Result)
	}
	return true, fmt.Errorf("%s: %s; chancery approve show %[1]s has the reason", s.request, request.State)
}

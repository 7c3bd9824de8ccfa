package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/pintries"
	"chancery/internal/exit"
	"chancery/internal/safefile"
)

// A signer gets its tokens' files from a backup after a loss, and from the server's folder when an installation moves over. The server's
// user has been able to write both. So the names come from the configuration, files are opened with that user's rights and never through a
// link, and the state log of the node, which says whom the signer trusts, is not among them.

// TakeOverJournals gives a signer that serves no CA yet the tokens' files that the server's child has written, and counts them.
func TakeOverJournals(cfg *config.Config) (copied int, err error) {
	served, err := server.ServedLedger(cfg)
	if err != nil {
		return 0, err
	}
	if served != "" {
		return 0, nil
	}
	return copyTokenFiles(cfg, cfg.Signer().ServerFolder)
}

// copyTokenFiles gives the signer those files of a folder that it lacks, and counts them.
func copyTokenFiles(cfg *config.Config, from string) (copied int, err error) {
	var journals []string
	for _, m := range cfg.HSM.Members {
		journals = append(journals, hsmconfig.JournalName(m.Name, false))
	}
	for _, m := range cfg.HSM.Backups {
		journals = append(journals, hsmconfig.JournalName(m.Name, true))
	}

	c := signerCopy{signer: cfg.Signer(), from: from, to: cfg.WorkerFolder()}
	for _, name := range journals {
		if err := c.token(name); err != nil {
			return c.copied, err
		}
	}
	return c.copied, nil
}

// signerCopy copies files into the folder of a signer's journals.
type signerCopy struct {
	signer   *hsmconfig.Signer
	from, to string
	copied   int
}

// token copies the files that are named after one journal.
func (c *signerCopy) token(name string) error {
	parts, err := journal.Parts(filepath.Join(c.from, name))
	if err != nil {
		return err
	}
	for _, file := range append(parts, name) {
		if err := c.file(filepath.Base(file), protocol.SharedMode, copyAll); err != nil {
			return err
		}
	}

	position, err := journal.Position(filepath.Join(c.to, name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	stateLog := func(to io.Writer, from io.Reader) error { return copyStateLog(to, from, position) }
	if err := c.file(name+protocol.StateLogSuffix, protocol.SharedMode, stateLog); err != nil {
		return err
	}

	return c.file(pintries.Path(name), 0o600, copyAll)
}

func copyAll(to io.Writer, from io.Reader) error {
	_, err := io.Copy(to, from)
	return err
}

// file copies one file, unless it is missing or the signer has its own.
func (c *signerCopy) file(name string, mode fs.FileMode, copyContent func(io.Writer, io.Reader) error) error {
	target := filepath.Join(c.to, name)
	if hasContent(target) {
		return nil
	}

	source, err := openUnused(filepath.Join(c.from, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer source.Close()

	err = c.signer.AsItsUser(func() error {
		return safefile.Stream(target, mode, func(w io.Writer) error { return copyContent(w, source) })
	})
	if err != nil {
		return fmt.Errorf("copying %s for the signer: %w", source.Name(), err)
	}

	c.copied++
	return nil
}

// openUnused opens a regular file that no worker is writing. Without O_NONBLOCK, opening a named pipe would wait forever.
func openUnused(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if errors.Is(err, syscall.ELOOP) {
		return nil, exit.Errorf(exit.Verify, "%s is a symbolic link, which Chancery never makes there; find out who did", path)
	}
	if err != nil {
		return nil, err
	}

	if err := checkUnused(f); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func checkUnused(f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return exit.Errorf(exit.Verify, "%s is not a regular file, which Chancery never makes there; find out who did", f.Name())
	}

	if err := safefile.TryLockShared(f); err != nil {
		return fmt.Errorf("%s is in use; stop the server first: %w", f.Name(), err)
	}
	return nil
}

// maxAccount bounds a token's state log in bytes. It gains a line at each start and with each signed approval.
const maxAccount = 64 << 20

// copyStateLog copies what a state log says about its token, whose journal is at a position.
func copyStateLog(to io.Writer, from io.Reader, position uint64) error {
	text, err := io.ReadAll(io.LimitReader(from, maxAccount+1))
	if err != nil {
		return err
	}
	if len(text) > maxAccount {
		return fmt.Errorf("it has more than %d MiB", maxAccount>>20)
	}

	for line := range bytes.Lines(text) {
		if !isAboutToken(string(line), position) {
			continue
		}
		if _, err := to.Write(line); err != nil {
			return err
		}
	}
	return nil
}

// isAboutToken reports whether a signer takes over a line of a state log. Officers and signed approvals are for the state log of its node.
func isAboutToken(line string, position uint64) bool {
	fields := strings.Fields(line)
	if len(fields) == 0 {
		return false
	}

	// A recovery that is dated beyond the end of the journal would give up checkpoints that the signer has yet to sign.
	if fields[0] == "recovered" && len(fields) > 2 {
		at, err := strconv.ParseUint(fields[2], 10, 64)
		return err == nil && at <= position
	}

	return slices.Contains([]string{"sealed", "retired", "role", "random", "bound", "drawn", "split", "used"}, fields[0])
}

// setAsideSignerFiles clears the way for a new audit log in a signer's folder, and returns where the files are now; "" if there were none.
// Only the signer can have named them.
func setAsideSignerFiles(cfg *config.Config) (folder string, err error) {
	err = cfg.Signer().AsItsUser(func() error {
		files, err := filepath.Glob(filepath.Join(cfg.WorkerFolder(), "hsm-*"))
		if err != nil {
			return err
		}

		files = slices.DeleteFunc(files, func(file string) bool { return !hasContent(file) })
		folder, err = setAside(cfg.WorkerFolder(), files...)
		return err
	})
	return folder, err
}

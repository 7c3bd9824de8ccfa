package account

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"chancery/hsmstore/protocol"
)

// A ceremony process does not take the server's word for what is allowed. It gets the officers' warrant, checks every
// signature in it, and checks it against its own account: a file beside the worker's journal with the digests of the rosters
// that were in force since the token came into use, and the nonces of the warrants that were used. Anyone who rewrites the
// database – another roster, an old proposal replayed – gets no ceremony.
//
//	roster <64 hex>                     the officers in force: from genesis or the first warrant, then each that
//	                                    the previous officers approved; see rosters.go
//	sealed                              genesis is over: nothing without a warrant
//	retired                             the officers retired the cluster: nothing more is allowed
//	spent <nonce> <session> <unix time> a warrant came into use
//	random <64 hex>                     bytes from the token's random source, at a start
//	bound <64 hex> <64 hex>             an adopted key, by its SPKI, and what it was bound to
//	drawn <64 hex>                      a new SO PIN was split: SHA-256 of the set of shares
//	split <64 hex>                      it came into force
//	drawn user <64 hex>, split user …   the same for the user PIN of an offline member
//	active, inactive                    officers have activated an offline member, and that ended
//	recovered <size> <seq> <nonce>      the officers let the ledger continue from a size: checkpoints that the
//	                                    worker's journal has up to record seq cover entries that were given up

// Account is a ceremony process's own persistent record.
type Account struct {
	path         string
	Roster       string // the newest that it knows
	Sealed       bool
	Retired      bool
	Split        map[protocol.PINOf]ShareSets // the sets of shares
	Active       bool                         // the last record says active
	spent        map[string]warrantUse        // by nonce
	Random       map[string]bool              // SHA-256 of what the token's random source gave at each start
	LastRecovery Recovery                     // the last recovery
	Recoveries   map[string]bool              // nonces of all recoveries
	Role         string                       // that the token is bound to, or ""
	Bound        map[string]string            // by SHA-256 of the SPKI: what an adopted key was first bound to
}

// ShareSets are the sets of shares of a PIN that were made here, each by its hash.
type ShareSets struct {
	Current string   // the one in force; "" if there never was one
	Drawn   []string // those generated after it: one of them may be in force
}

// Recovery is the point from which a recovery let checkpoints be signed again.
type Recovery struct {
	Size, Seq uint64
}

type warrantUse struct {
	session string
	at      time.Time
}

// Read reads an account. A missing file is an empty account, and a torn last line is cut off.
func Read(path string) (*Account, error) {
	a := &Account{
		path:       path,
		spent:      map[string]warrantUse{},
		Random:     map[string]bool{},
		Recoveries: map[string]bool{},
		Bound:      map[string]string{},
		Split:      map[protocol.PINOf]ShareSets{},
	}

	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return a, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the mandates file: %w", err)
	}

	if !bytes.HasSuffix(b, []byte("\n")) {
		if b, err = truncateTornLine(path); err != nil {
			return nil, err
		}
	}

	if len(b) == 0 {
		return a, nil
	}

	for n, line := range strings.Split(strings.TrimSuffix(string(b), "\n"), "\n") {
		f := strings.Fields(line)
		switch {
		case len(f) == 2 && f[0] == "roster":
			a.Roster = f[1]
		case len(f) == 1 && f[0] == "sealed":
			a.Sealed = true
		case len(f) == 1 && f[0] == "retired":
			a.Retired = true
		case len(f) == 2 && f[0] == "role":
			a.Role = f[1]
		case len(f) == 2 && f[0] == "random":
			a.Random[f[1]] = true
		case len(f) == 3 && f[0] == "bound":
			a.Bound[f[1]] = f[2]
		case len(f) == 4 && f[0] == "recovered":
			if _, err := fmt.Sscan(f[1]+" "+f[2], &a.LastRecovery.Size, &a.LastRecovery.Seq); err != nil {
				return nil, fmt.Errorf("mandates file %s: line %d is damaged; restore the file, never delete it", path, n+1)
			}
			a.Recoveries[f[3]] = true
		case (len(f) == 2 || len(f) == 3 && f[1] == string(protocol.PINOfUser)) && (f[0] == "drawn" || f[0] == "split"):
			of, hash := protocol.PINOf(strings.Join(f[1:len(f)-1], "")), f[len(f)-1]
			if f[0] == "drawn" {
				made := a.Split[of]
				a.Split[of] = ShareSets{made.Current, append(made.Drawn, hash)}
			} else {
				a.Split[of] = ShareSets{Current: hash}
			}
		case len(f) == 1 && (f[0] == "active" || f[0] == "inactive"):
			a.Active = f[0] == "active"
		case len(f) == 4 && f[0] == "spent":
			var unix int64
			if _, err := fmt.Sscan(f[3], &unix); err != nil {
				return nil, fmt.Errorf("mandates file %s: line %d is damaged; restore the file, never delete it", path, n+1)
			}
			a.spent[f[1]] = warrantUse{f[2], time.Unix(unix, 0)}
		default:
			return nil, fmt.Errorf("mandates file %s: line %d is damaged; restore the file, never delete it", path, n+1)
		}
	}

	return a, nil
}

// truncateTornLine cuts a torn last line: the disk was full, or the power failed, and what the line was for never happened.
// It waits for any concurrent writer.
func truncateTornLine(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("reading the mandates file: %w", err)
	}
	defer f.Close() // and with it the lock

	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		return nil, fmt.Errorf("locking the mandates file: %w", err)
	}

	b, err := io.ReadAll(f)
	if err != nil {
		return nil, fmt.Errorf("reading the mandates file: %w", err)
	}

	cut := bytes.LastIndexByte(b, '\n') + 1
	if cut < len(b) {
		if err := errors.Join(f.Truncate(int64(cut)), f.Sync()); err != nil {
			return nil, fmt.Errorf("truncating the torn end of the mandates file: %w", err)
		}
	}

	return b[:cut], nil
}

// Append appends one line, durably.
func (a *Account) Append(format string, args ...any) error {
	f, err := os.OpenFile(a.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("writing the mandates file: %w", err)
	}

	if st, serr := f.Stat(); serr == nil && st.Size() == 0 { // new: its directory entry must be durable too
		dir, derr := os.Open(filepath.Dir(a.path))
		if derr == nil {
			derr = errors.Join(dir.Sync(), dir.Close())
		}
		if derr != nil {
			return errors.Join(fmt.Errorf("writing the mandates file: %w", derr), f.Close())
		}
	}

	if err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err == nil {
		_, err = fmt.Fprintf(f, format+"\n", args...)
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("writing the mandates file: %w", err)
	}

	return nil
}

package statelog

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"chancery/admin/quorum"
	"chancery/hsmstore/protocol"
	"chancery/internal/safefile"
)

// A state log has one record on each line:
//
//	roster <64 hex>                     the officers in force: from genesis or the first signed approval, then each that
//	                                    the previous officers approved; see userlists.go
//	roster <64 hex> <64 hex>            the same, with the first roster of its tenure, if that is another
//	sealed                              genesis is over: nothing without a signed approval
//	retired                             the officers retired the cluster: nothing more is allowed
//	spent <nonce> <session> <unix time> a signed approval came into use
//	role <name>                         the token is dedicated to a protocol.Role
//	random <64 hex>                     SHA-256 of bytes from the token's random source, at a start
//	bound <64 hex> <64 hex>             a key whose object does not bind it: SHA-256 of its SPKI, and its BindingDigest
//	drawn <64 hex>                      a new SO PIN was split: SHA-256 of the set of shares
//	split <64 hex>                      it came into force
//	drawn user <64 hex>, split user …   the same for the user PIN of an offline member
//	active, inactive                    officers have activated an offline member, and that ended
//	recovered <size> <seq> <nonce>      the officers let the ledger continue from a size: checkpoints that the
//	                                    worker's journal has up to record seq cover entries that were given up
//	recovered … <root> <known>          the same with more of the officers' act; earlier versions wrote the short form
//
// The first four of these records are only in the state log of the node, and the last is only in the state log of a token:
//
//	ledger <64 hex>                     the ledger that the operator has named; see delivery.go
//	ceilings                            the file of the ceilings exists; see signinglimits.go
//	resolved <64 hex>                   the proposal's hash of a resolution that was verified and recorded; 0.4.0 wrote its nonce
//	approved <64 hex>                   SHA-256 of an act of it that lasts
//	used <64 hex>                       an act of a signed approval was carried out; see [Account.UseOnce]

// Account is the state that a token's state log had when it was read. [Account.Append] does not update it.
type Account struct {
	path         string
	UserList     string                       // hex digest of the newest user list that the state log knows
	Tenure       quorum.Tenure                // that user list, with the earlier user lists whose requests still count
	userLists    [][32]byte                   // all user lists that the state log knows, oldest first
	Sealed       bool                         // genesis is over
	Retired      bool                         // the officers have retired the cluster
	Split        map[protocol.PINOf]ShareSets // the sets of shares of each PIN
	Active       bool                         // officers have activated the offline HSM, and the end is not recorded
	spent        map[string]signedApprovalUse // by the signed approval's nonce
	Random       map[string]bool              // SHA-256 of what the token's random source gave at each start
	LastRecovery Recovery
	Recoveries   map[string]bool   // nonces of all recoveries
	Role         string            // the role that the token is bound to, or ""
	Bound        map[string]string // the digest of each key's binding, by SHA-256 of its SPKI

	Ledger           string          // in a signer's state log: the ID of its audit log, in hex
	HasSigningLimits bool            // in a signer's state log: the signer has been given signing limits, even if their file is lost
	resolved         map[string]bool // by the hash of the proposal
	approved         map[string]bool
	used             map[string]bool

	recovered []Recovery // all of them, oldest first
}

// ShareSets are the sets of shares of a PIN that were made here, each by its hash.
type ShareSets struct {
	Current string   // the set in force; "" if there never was a set
	Drawn   []string // the sets generated after it; after a crash, one of them may be in force instead
}

type signedApprovalUse struct {
	session string
	at      time.Time
}

// Read reads a state log. A missing file is an empty state log, and a torn last line is cut off.
func Read(path string) (*Account, error) {
	a := &Account{
		path:       path,
		spent:      map[string]signedApprovalUse{},
		Random:     map[string]bool{},
		Recoveries: map[string]bool{},
		Bound:      map[string]string{},
		Split:      map[protocol.PINOf]ShareSets{},
		resolved:   map[string]bool{},
		approved:   map[string]bool{},
		used:       map[string]bool{},
	}

	b, err := safefile.ReadShared(path)
	if errors.Is(err, fs.ErrNotExist) {
		return a, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the .mandates file: %w", err)
	}

	if len(b) == 0 {
		return a, nil
	}

	// A line that cannot be read is not skipped, because it may have marked the state log as "sealed" or spent a signed approval.
	for n, line := range strings.Split(strings.TrimSuffix(string(b), "\n"), "\n") {
		if ok := a.applyRecord(strings.Fields(line)); !ok {
			return nil, fmt.Errorf("the file %s: line %d is damaged; restore the file, never delete it", path, n+1)
		}
	}

	return a, nil
}

// applyRecord adds the fields of one line to the state log, and reports whether they are a well-formed record.
func (a *Account) applyRecord(f []string) bool {
	is := func(keyword string, fields int) bool { return len(f) == fields && f[0] == keyword }
	switch {
	case is("roster", 2), is("roster", 3):
		a.applyUserList(f[1], f[len(f)-1])
	case is("ledger", 2):
		a.Ledger = f[1]
	case is("ceilings", 1):
		a.HasSigningLimits = true
	case is("resolved", 2):
		a.resolved[f[1]] = true
	case is("approved", 2):
		a.approved[f[1]] = true
	case is("used", 2):
		a.used[f[1]] = true
	case is("sealed", 1):
		a.Sealed = true
	case is("retired", 1):
		a.Retired = true
	case is("role", 2):
		a.Role = f[1]
	case is("random", 2):
		a.Random[f[1]] = true
	case is("bound", 3):
		a.Bound[f[1]] = f[2]
	case is("recovered", 4), is("recovered", 6):
		return a.applyRecovery(f)
	case is("drawn", 2), is("split", 2):
		a.applyShareSet(f[0], protocol.PINOfSO, f[1])
	case is("drawn", 3), is("split", 3):
		if f[1] != string(protocol.PINOfUser) {
			return false
		}
		a.applyShareSet(f[0], protocol.PINOfUser, f[2])
	case is("active", 1), is("inactive", 1):
		a.Active = f[0] == "active"
	case is("spent", 4):
		var unix int64
		if _, err := fmt.Sscan(f[3], &unix); err != nil {
			return false
		}
		a.spent[f[1]] = signedApprovalUse{f[2], time.Unix(unix, 0)}
	default:
		return false
	}

	return true
}

// applyShareSet applies a record "drawn", which adds a set that may come into force, or "split", which invalidates all other sets.
func (a *Account) applyShareSet(keyword string, of protocol.PINOf, hash string) {
	if keyword == "split" {
		a.Split[of] = ShareSets{Current: hash}
		return
	}

	sets := a.Split[of]
	sets.Drawn = append(sets.Drawn, hash)
	a.Split[of] = sets
}

// Append appends one line and flushes it to disk. The server and several child processes write the file.
func (a *Account) Append(format string, args ...any) error {
	if err := safefile.AppendShared(a.path, fmt.Appendf(nil, format+"\n", args...)); err != nil {
		return fmt.Errorf("writing the .mandates file: %w", err)
	}
	return nil
}

package account

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/protocol"
)

// warrantLifetime is how long after its first use a warrant opens further ceremonies
// of the same act: one act takes several processes, some of which wait for officers' shares.
const warrantLifetime = 2 * time.Hour

// Accept checks a mandate and notes its use. Without acts there is nothing to check: the process is read-only.
func Accept(m protocol.Mandate, now time.Time) error {
	if len(m.Acts) == 0 {
		return nil
	}

	a, err := Read(m.Account)
	if err != nil {
		return err
	}
	if a.Retired {
		return protocol.ErrRetired
	}

	learn, err := a.NewRosters(m.RosterChain)
	if err != nil {
		return err
	}

	if a.Roster != "" { // even when the warrant is refused: that may be why
		if err := a.RecordRosters(learn); err != nil {
			return err
		}
		learn = nil
	}

	if m.Warrant == nil {
		if a.Sealed {
			return fmt.Errorf("%w: genesis is over; a ceremony needs the officers' warrant", admin.ErrNotGranted)
		}
		return a.RecordRosters(learn)
	}

	nonce, err := checkWarrant(m, a, now)
	if err != nil {
		return err
	}
	if err := a.RecordRosters(learn); err != nil {
		return err
	}

	if !a.Sealed {
		if err := a.Append("sealed"); err != nil {
			return err
		}
	}

	if _, used := a.spent[nonce]; used {
		return nil
	}

	return a.Append("spent %s %s %d", nonce, m.Session, now.Unix())
}

// checkWarrant verifies the warrant: signatures, roster, time, acts, and that it is not used a second time.
func checkWarrant(m protocol.Mandate, a *Account, now time.Time) (string, error) {
	ledger, err := hex.DecodeString(m.Ledger)
	want := a.Roster
	if want == "" {
		want = m.Current()
	}

	roster, err2 := hex.DecodeString(want)
	if err != nil || err2 != nil || len(ledger) != 32 || len(roster) != 32 || m.Session == "" || strings.ContainsAny(m.Session, " \n") {
		return "", protocol.Faultf(protocol.ExitProtocol, "mandate is malformed")
	}

	// Its time was checked when it was spent in the database; here the time counts from
	// the first use on, as an act may take long.
	begun := now
	if p, err := admin.DecodeProposal(m.Warrant.Proposal); err == nil {
		if old, used := a.spent[hex.EncodeToString(p.Nonce[:])]; used && old.session == m.Session {
			begun = old.at
		}
	}

	acts, n, err := m.Warrant.Check(audit.LedgerID(ledger), [32]byte(roster), begun)
	nonce := hex.EncodeToString(n[:])
	if old, used := a.spent[nonce]; err == nil && used {
		switch {
		case old.session != m.Session:
			return "", fmt.Errorf("%w: this warrant was already used on %s", admin.ErrNotGranted, old.at.UTC().Format(time.RFC3339))
		case now.Sub(old.at) > warrantLifetime:
			return "", fmt.Errorf("%w: this warrant was first used on %s, too long ago",
				admin.ErrNotGranted, old.at.UTC().Format(time.RFC3339))
		}
	}
	if err != nil {
		return "", err
	}

	for _, act := range m.Acts {
		if !slices.Contains(acts, act) {
			return "", fmt.Errorf("%w: the officers did not sign %q", admin.ErrNotGranted, act)
		}
	}

	return nonce, nil
}

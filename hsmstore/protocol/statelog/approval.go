package statelog

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/spentapprovals"
)

// signedApprovalLifetime is how long after its first use a signed approval opens further ceremonies of the same operation: one operation
// takes several processes, some of which wait for officers' shares.
const signedApprovalLifetime = 2 * time.Hour

// Accept checks an Approval against the state logs of a process, and records its signed approval as spent. It returns what the process may
// rely on. An Approval without acts allows nothing, so its approval is not verified, and is left out of the result.
//
// A spent approval is accepted again in the same session, for signedApprovalLifetime.
func Accept(s protocol.Setup, m protocol.Approval, now time.Time) (protocol.Approval, error) {
	// The user lists of an intruder are not even looked at. A signer learns of user lists from the audit log.
	if s.Guarded() {
		m.UserListChain = protocol.UserListChain{Ledger: m.Ledger}
	}
	if len(m.Acts) == 0 {
		return protocol.Approval{UserListChain: m.UserListChain}, nil
	}

	if err := accept(s, m, now); err != nil {
		return protocol.Approval{}, err
	}
	return m, nil
}

func accept(s protocol.Setup, m protocol.Approval, now time.Time) error {
	// For a process that only tries a token, these two are the same file.
	token, err := Read(s.Account())
	if err != nil {
		return err
	}
	a, err := Read(s.Authority())
	if err != nil {
		return err
	}

	if token.Retired || a.Retired {
		return protocol.ErrRetired
	}
	if s.Guarded() {
		if err := a.CheckLedger(m.Ledger); err != nil {
			return err
		}
	}

	learn, err := a.NewUserLists(m.UserListChain)
	if err != nil {
		return err
	}

	// The officers' changes are recorded even if the signed approval is then refused, so that a replaced user list never counts again. An
	// empty state log waits until the Approval is accepted, because it cannot verify its first user list.
	if a.UserList != "" {
		if err := a.RecordUserLists(learn); err != nil {
			return err
		}
		learn = nil
	}

	// Genesis needs no signed approval, because there are no officers in an audit log yet. Only an operator's command can run it.
	if m.SignedApproval == nil {
		if token.Sealed || s.Guarded() {
			return fmt.Errorf("%w: genesis is over; a ceremony needs the officers' signed approval", quorum.ErrNotGranted)
		}
		return a.RecordUserLists(learn)
	}

	nonce, err := checkSignedApproval(m, a, learn, now)
	if err != nil {
		return err
	}
	if s.Guarded() {
		request := quorum.ProposalHash(m.SignedApproval.Proposal)
		if err := spentapprovals.Of(s.Folder).CheckInForce(request, spentapprovals.Use{Intent: logformat.NoIndex}); err != nil {
			return err
		}
	}
	if err := a.RecordUserLists(learn); err != nil {
		return err
	}

	// A valid signed approval shows that genesis is over, even if the worker was never told.
	if !token.Sealed {
		if err := token.Append("sealed"); err != nil {
			return err
		}
	}

	// checkSignedApproval lets a spent approval pass only for another process of the same session.
	if _, used := a.spent[nonce]; used {
		return nil
	}
	return a.Append("spent %s %s %d", nonce, m.Session, now.Unix())
}

// UseOnce records in a token's state log that an act of a signed approval is carried out there, and refuses a second time. The caller keeps
// other processes from doing the same meanwhile.
func (a *Account) UseOnce(w *quorum.SignedApproval, act string) error {
	use := hashOf(quorum.HexHash(quorum.ProposalHash(w.Proposal)) + " " + act)
	if a.used[use] {
		return fmt.Errorf("%w: %q was already carried out under this signed approval", quorum.ErrNotGranted, act)
	}
	return a.Append("used %s", use)
}

// checkSignedApproval verifies the signed approval's signatures, user list, validity and acts, refuses a replay, and returns the approval's
// nonce.
func checkSignedApproval(m protocol.Approval, a *Account, unrecorded []quorum.Tenure, now time.Time) (string, error) {
	// The server's word for the user lists counts only if the state log knows no user list.
	tenure := a.Tenure
	if n := len(unrecorded); n > 0 {
		tenure = unrecorded[n-1]
	}

	ledger, ledgerErr := parseDigest(m.Ledger)
	digestsValid := tenure.InForce() != [32]byte{} && ledgerErr == nil

	// The session becomes a field of the state log, so it must not be able to add fields or lines.
	sessionValid := m.Session != "" && len(m.Session) <= 128 && !strings.ContainsFunc(m.Session, unicode.IsSpace)
	if !digestsValid || !sessionValid {
		return "", protocol.Faultf(protocol.ExitProtocol, "signed approval is malformed")
	}

	// An operation may outlast its proposal. So the later processes of a session check the validity at the time of its first process.
	begun := now
	if p, err := quorum.DecodeProposal(m.SignedApproval.Proposal); err == nil {
		if old, used := a.spent[hex.EncodeToString(p.Nonce[:])]; used && old.session == m.Session {
			begun = old.at
		}
	}

	acts, n, err := m.SignedApproval.Check(logformat.LedgerID(ledger), tenure.Trusted(m.SignedApproval), begun)
	if err != nil {
		return "", err
	}

	// The signatures of a replayed approval are still valid. Only its nonce reveals the replay.
	nonce := hex.EncodeToString(n[:])
	if old, used := a.spent[nonce]; used {
		switch {
		case old.session != m.Session:
			return "", fmt.Errorf("%w: this signed approval was already used on %s",
				quorum.ErrNotGranted, old.at.UTC().Format(time.RFC3339))
		case now.Sub(old.at) > signedApprovalLifetime:
			return "", fmt.Errorf("%w: this signed approval was first used on %s, too long ago",
				quorum.ErrNotGranted, old.at.UTC().Format(time.RFC3339))
		}
	}

	// From here on the process relies on the Approval's list of acts, so the officers must have signed each act.
	for _, act := range m.Acts {
		if !slices.Contains(acts, act) {
			return "", fmt.Errorf("%w: the officers did not sign %q", quorum.ErrNotGranted, act)
		}
	}

	return nonce, nil
}

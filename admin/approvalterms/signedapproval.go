package approvalterms

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit/logformat"
	"chancery/internal/pgptrailer"
)

// Grace is how long a signed approval outlasts the time for voting on its request. A ceremony may wait for shares, and a requester collects
// the signatures of a release afterwards.
const Grace = 24 * time.Hour

// SignedApproval is the votes for a request with the parameters that they sign. It comes with a message that needs approval.
type SignedApproval struct {
	Votes      quorum.SignedApproval `json:"votes"`
	Parameters []byte                `json:"parameters"` // canonical JSON

	// For a signature, these place the message among the [Signatures] of the terms.
	Leaf  int64            `json:"leaf,omitzero"`
	Proof tlog.RecordProof `json:"proof,omitempty"`
}

// Use is one certificate or signature of a request, and the message on which it is spent.
type Use struct {
	Request   [32]byte      // the hash of the proposal
	Index     int64         // among the certificates or the signatures of its terms
	Approvers *quorum.Panel // who has decided; nil: the officers

	Message [32]byte  // SHA-256
	Claimed time.Time // the time of signing that the message claims; zero: none
}

// Name returns how an intent names the use: the hash of the request, and the index as a u64.
func (u Use) Name() []byte { return binary.BigEndian.AppendUint64(u.Request[:], uint64(u.Index)) }

// ParseUse reads a [Use.Name], and the SHA-256 of its message.
func ParseUse(name, message []byte) (u Use, ok bool) {
	if len(name) != sha256.Size+8 || len(message) != sha256.Size {
		return u, false
	}

	index := binary.BigEndian.Uint64(name[sha256.Size:])
	return Use{Request: [32]byte(name), Index: int64(index), Message: [32]byte(message)}, index <= math.MaxInt32
}

// Evaluator decides on the messages for which [signlimit.Set.Check] demands a signed approval. It keeps nothing, so it cannot know of a
// replay.
type Evaluator struct {
	SigningLimits *signlimit.Set
	Clock         signlimit.Clock
	Ledger        logformat.LedgerID
	Tenure        quorum.Tenure
	InForce       *quorum.UserList // the last user list of the tenure; may be nil
	OwnKeys       signlimit.OwnKeys
}

// Check refuses a message that a key is asked to sign, unless the signed approval, which may be nil, is for exactly that. The caller must
// spend the use before the key signs. There is none for a message that turns out to need no signed approval.
func (e Evaluator) Check(key string, need signlimit.NeededSignedApproval, message []byte, w *SignedApproval) (*Use, error) {
	why := e.whyNeeded(need, message)
	if why == "" {
		return nil, nil
	}
	if w == nil {
		return nil, fmt.Errorf("key %s signs %s only with a signed approval, and there is none", key, why)
	}

	use, err := e.check(key, need, message, w)
	if err != nil {
		return nil, fmt.Errorf("the signed approval does not let key %s sign this: %w", key, err)
	}
	use.Approvers = approversOf(need)
	use.Request = quorum.ProposalHash(w.Votes.Proposal)
	use.Message = sha256.Sum256(message)
	return &use, nil
}

// whyNeeded describes a message that needs a signed approval, and returns "" for the two kinds that the server gets for its own keys.
func (e Evaluator) whyNeeded(need signlimit.NeededSignedApproval, message []byte) string {
	switch {
	case need.Because == signlimit.IsCA:
		return "the certificate of a CA"

	case need.Because == signlimit.SensitiveUsage:
		if err := signlimit.CheckForOwnKey(message, e.OwnKeys); err != nil {
			return fmt.Sprintf("a certificate with this usage (%v)", err)
		}
		return ""

	case need.Allowance.Certificates != nil:
		return "a certificate that needs approval"

	case isOfUserID(message):
		return ""
	}
	return "a file or a digest"
}

// isOfUserID reports whether a message is for the signature over an OpenPGP key's user ID. The type is hashed last, so that signature
// cannot pass for one over a file (RFC 9580 §5.2.4).
func isOfUserID(message []byte) bool {
	_, trailer, err := pgptrailer.Split(message)
	return err == nil && trailer.Type == pgptrailer.Certification
}

func isForSignature(need signlimit.NeededSignedApproval) bool {
	return need.Allowance != nil && need.Allowance.Use == signlimit.Signatures
}

// approversOf takes the approvers from the signing limit, so a request cannot bring its own. They decide on no certificate.
func approversOf(need signlimit.NeededSignedApproval) *quorum.Panel {
	if isForSignature(need) {
		return need.Allowance.Approvers
	}
	return nil
}

func (e Evaluator) check(key string, need signlimit.NeededSignedApproval, message []byte, w *SignedApproval) (Use, error) {
	isSignature := isForSignature(need)
	p, err := e.verify(w, approversOf(need), isSignature)
	if err != nil {
		return Use{}, err
	}
	t, err := Of(p.Action, w.Parameters)
	if err != nil {
		return Use{}, err
	}

	if !isSignature {
		return e.findCertificate(t.Certificates, key, message, p.NotBefore)
	}
	if need.Allowance.Checked && !saysChecked(p) {
		return Use{}, errors.New("nobody has checked the files")
	}
	return e.findSignature(t.Signatures, key, message, w, p.NotBefore)
}

// verify returns the request of a signed approval that is valid now, and that the approvers or else the officers in force have signed.
func (e Evaluator) verify(w *SignedApproval, approvers *quorum.Panel, isSignature bool) (quorum.Proposal, error) {
	p, err := quorum.DecodeProposal(w.Votes.Proposal)
	if err != nil {
		return p, err
	}
	if quorum.ParametersDigest(w.Parameters) != p.Parameters {
		return p, errors.New("the parameters are not those that were signed")
	}

	ends := p.Expires.Add(Grace)
	tooEarly := e.Clock.Now.Before(p.NotBefore.Add(-e.Clock.Slack))
	tooLate := e.Clock.Now.After(ends.Add(e.Clock.Slack))
	if tooEarly || tooLate {
		return p, fmt.Errorf("it is valid from %s to %s", p.NotBefore.Format(time.RFC3339), ends.Format(time.RFC3339))
	}
	return e.CheckVotes(&w.Votes, approvers, isSignature)
}

// CheckVotes returns the request of votes that count for the approvers, or else for the officers in force. It does not check the time.
func (e Evaluator) CheckVotes(w *quorum.SignedApproval, approvers *quorum.Panel, isSignature bool) (quorum.Proposal, error) {
	p, _ := quorum.DecodeProposal(w.Proposal) // the checks refuse a proposal that cannot be read

	// A release takes a while, and the removal of somebody who has not voted on it does not end it.
	hasList := e.InForce != nil && e.InForce.Digest() == e.Tenure.InForce()
	if isSignature && hasList && !e.Tenure.Includes(p.UserList) {
		return w.CheckUnder(*e.InForce, approvers, e.Ledger)
	}
	return w.CheckFor(approvers, e.Ledger, e.Tenure.Trusted(w), p.NotBefore)
}

// saysChecked reports whether a request is a release whose files somebody besides the requester has checked. See admin.SignReleaseAct.
func saysChecked(p quorum.Proposal) bool {
	act := p.Acts[0]
	byOthers := strings.HasSuffix(act, " checked-by approvers") || strings.HasSuffix(act, " checked-by server")
	return p.Action == signRelease && byOthers
}

func (e Evaluator) findCertificate(approved []signlimit.Approved, key string, tbs []byte, asked time.Time) (Use, error) {
	if len(approved) == 0 {
		return Use{}, errors.New("it is for no certificate")
	}

	var reasons []string
	for i, a := range approved {
		err := e.SigningLimits.CheckApproved(a, key, tbs, asked, e.Clock, e.OwnKeys)
		if err == nil {
			return Use{Index: int64(i)}, nil
		}
		reasons = append(reasons, err.Error())
	}
	return Use{}, fmt.Errorf("the certificate is not the approved one: %s", strings.Join(reasons, ", or "))
}

func (e Evaluator) findSignature(approved *Signatures, key string, message []byte, w *SignedApproval, asked time.Time) (Use, error) {
	if approved == nil {
		return Use{}, errors.New("it is for no signature")
	}

	listsKey := func(a signlimit.Allowance) bool { return slices.Contains(a.Keys, key) }
	if !slices.ContainsFunc(e.SigningLimits.Entries()[approved.SigningLimit].Allowances, listsKey) {
		return Use{}, errors.New("it is for another key")
	}

	leaf, claimed, err := leafOf(message)
	if err != nil {
		return Use{}, err
	}
	root, _ := quorum.ParseHash(approved.Root) // Of has checked it
	if tlog.CheckRecord(w.Proof, approved.Count, root, w.Leaf, leaf) != nil {
		return Use{}, errors.New("the file is not among the approved ones")
	}

	beforeRequest := claimed.Before(asked.Add(-e.Clock.Slack))
	inFuture := claimed.After(e.Clock.Now.Add(e.Clock.Slack))
	if !claimed.IsZero() && (beforeRequest || inFuture) {
		return Use{}, errors.New("the signing time is not between the request and now")
	}
	return Use{Index: w.Leaf, Claimed: claimed}, nil
}

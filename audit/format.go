package audit

import (
	"bytes"
	"errors"
	"fmt"

	"chancery/audit/logformat"
)

// Format says which verifier an entry needs. An export states the highest format of its entries as its version, so that an older
// chancery-verify declines it, and does not take for a forgery what it does not know.
type Format int

// The formats, each with the oldest release that reads it. The verifier has its own copy of NewestFormat.
const (
	Format1 Format = 1 // 0.2.0
	Format2 Format = 2 // 0.3.0
	Format3 Format = 3 // 0.4.0
	Format4 Format = 4 // 0.5.0
	Format5 Format = 5 // 0.6.0

	NewestFormat = Format5
)

// laterForms lists each form of entry that a released verifier would call a violation. Anyone who adds an operation, a mandatory tag
// or a purpose, or relaxes a rule of the verifiers, adds a line here.
var laterForms = []struct {
	format Format
	is     func(Leaf) bool
}{
	{Format2, hasOpOfFormat2},
	{Format2, hasPurposeOfFormat2},
	{Format2, isSignedWithMLDSA},
	{Format2, isAboutMount},
	{Format3, Leaf.ReplacesWithRecovery},
	{Format3, namesApprovers},
	{Format3, datesCompromise},
	{Format3, namesEarlierUserList},
	{Format4, Leaf.RevokesUnrecorded},
	{Format5, importsCertificates},
}

// Format returns the oldest format that has the entry.
func (l Leaf) Format() Format {
	format := Format1
	for _, form := range laterForms {
		if form.format > format && form.is(l) {
			format = form.format
		}
	}
	return format
}

func hasOpOfFormat2(l Leaf) bool {
	switch l.Op {
	case OpReplace, OpEnvelope, OpSSHUser, OpSSHHost, OpTenantKey, OpArchive, OpInvitation, OpSSHRevoke:
		return true
	}
	return false
}

func hasPurposeOfFormat2(l Leaf) bool {
	purpose, _ := l.Uint(TagPurpose)
	switch Purpose(purpose) {
	case PurposeEnvelope, PurposeSSHUser, PurposeSSHHost:
		return true
	}
	return false
}

// isSignedWithMLDSA looks for the DER of id-ml-dsa-44, -65 or -87, which are 2.16.840.1.101.3.4.3.17 to 19.
func isSignedWithMLDSA(l Leaf) bool {
	algorithm, _ := l.Get(TagAlgorithm)
	_, last, found := bytes.Cut(algorithm, []byte("\x06\x09\x60\x86\x48\x01\x65\x03\x04\x03"))
	return found && len(last) == 1 && last[0] >= 17 && last[0] <= 19
}

// isAboutMount reports whether the entry is about a PKI mount, under which a short-lived CA certificate needs no grant of its own.
func isAboutMount(l Leaf) bool {
	kind, _ := l.Get(TagPolicyKind)
	return string(kind) == "mount"
}

// StateUnrecorded is the TagState of the revocation of a certificate that a signer has signed, and that has no entry.
const StateUnrecorded = "unrecorded"

// RevokesUnrecorded reports whether the entry is a revocation with [StateUnrecorded].
func (l Leaf) RevokesUnrecorded() bool {
	state, _ := l.Get(TagState)
	return l.Op == OpRevoke && string(state) == StateUnrecorded
}

func importsCertificates(l Leaf) bool { return l.Op == OpImport }

func datesCompromise(l Leaf) bool {
	_, dated := l.Get(TagCompromised)
	return dated
}

func namesEarlierUserList(l Leaf) bool {
	_, named := l.Get(TagEarlierRoster)
	return named
}

// namesApprovers reports whether the entry is a proposal that the approvers of a key decide, in place of the officers' quorum.
func namesApprovers(l Leaf) bool {
	_, named := l.Get(TagApprovers)
	return named
}

// ErrNewer means that an entry has a kind, an operation, a mandatory tag or a purpose that this version does not know. That alone
// does not show who wrote it: a later version or a forger.
var ErrNewer = errors.New("the entry is newer than this program")

// CheckKnown returns an error that wraps [ErrNewer] if this version does not know the entry's operation or purpose. [DecodeLeaf]
// accepts such an entry, so that a node can work beside a newer one.
func (l Leaf) CheckKnown() error {
	if _, known := opNames[l.Op]; !known {
		return fmt.Errorf("unknown operation %d: %w", l.Op, ErrNewer)
	}
	if purpose, _ := l.Uint(TagPurpose); purpose > uint64(logformat.LastPurpose) {
		return fmt.Errorf("unknown purpose %d: %w", purpose, ErrNewer)
	}
	return nil
}

// DecodeKnown is [DecodeLeaf] for those who vouch for what an entry means. It also makes the check of [Leaf.CheckKnown].
func DecodeKnown(b []byte) (Leaf, error) {
	l, err := DecodeLeaf(b)
	if err != nil {
		return l, err
	}
	return l, l.CheckKnown()
}

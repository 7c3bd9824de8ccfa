// Package policy reads an auditor's trust policy (C2SP tlog-policy), and checks a signed checkpoint against it: one of its logs must
// have signed, and its quorum of witnesses must have cosigned.
package policy

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/sumdb/note"
)

// Policy is what [Parse] has read.
type Policy struct {
	keys   []*key  // of logs and witnesses
	quorum *member // nil: none
}

// member is a witness, which has a key, or a group.
type member struct {
	name string
	key  *key

	members []*member
	needs   int
}

// Cosignature is a witness's statement that a checkpoint was the largest that it had seen at a time.
type Cosignature struct {
	Witness string    `json:"witness"` // the name in its key
	Time    time.Time `json:"time"`
}

// NamesLogs reports whether the policy has the keys of logs, one of which must then have signed.
func (p *Policy) NamesLogs() bool {
	return slices.ContainsFunc(p.keys, func(k *key) bool { return !k.isWitness() })
}

// Check returns the valid cosignatures of a signed note, or why it does not satisfy the policy.
func (p *Policy) Check(signed string) ([]Cosignature, error) {
	verifiers := make([]note.Verifier, len(p.keys))
	for i, k := range p.keys {
		verifiers[i] = k
	}

	opened, err := note.Open([]byte(signed), note.VerifierList(verifiers...))
	if unsigned, ok := errors.AsType[*note.UnverifiedNoteError](err); ok {
		opened = unsigned.Note
	} else if err != nil {
		return nil, err
	}
	origin, _, _ := strings.Cut(opened.Text, "\n")

	var cosignatures []Cosignature
	hasSigned := map[*key]bool{}
	signedByLog := false
	for _, k := range p.keys {
		i := slices.IndexFunc(opened.Sigs, func(s note.Signature) bool { return s.Name == k.name && s.Hash == k.id })
		if i < 0 {
			continue
		}

		hasSigned[k] = true
		if k.isWitness() {
			cosignatures = append(cosignatures, Cosignature{Witness: k.name, Time: timeOf(opened.Sigs[i])})
		} else if k.name == origin {
			signedByLog = true
		}
	}

	// A policy without logs leaves them to the ledger ID.
	if p.NamesLogs() && !signedByLog {
		return nil, errors.New("none of the policy's logs has signed it")
	}
	if p.quorum != nil && !p.quorum.hasWitnessed(hasSigned) {
		return nil, fmt.Errorf("the quorum %q lacks cosignatures; there is none of %s",
			p.quorum.name, strings.Join(p.quorum.absent(hasSigned), ", "))
	}
	return cosignatures, nil
}

// timeOf returns the time of a cosignature that has been verified. It follows the key's ID.
func timeOf(s note.Signature) time.Time {
	raw, _ := base64.StdEncoding.DecodeString(s.Base64) // package note has decoded it too
	return time.Unix(int64(binary.BigEndian.Uint64(raw[4:])), 0).UTC()
}

func (m *member) hasWitnessed(hasSigned map[*key]bool) bool {
	if m.key != nil {
		return hasSigned[m.key]
	}

	count := 0
	for _, inner := range m.members {
		if inner.hasWitnessed(hasSigned) {
			count++
		}
	}
	return count >= m.needs
}

// absent names the witnesses that have not signed.
func (m *member) absent(hasSigned map[*key]bool) (names []string) {
	if m.key != nil && !hasSigned[m.key] {
		return []string{m.name}
	}
	for _, inner := range m.members {
		names = append(names, inner.absent(hasSigned)...)
	}
	return names
}

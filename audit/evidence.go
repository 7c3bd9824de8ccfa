package audit

import (
	"errors"
	"strings"
)

// Evidence is what the decision to use a key relied on, such as what entitled the requester. It is an ordered list of facts, in which a
// name may occur more than once. It holds nothing personal, because it is kept and exported like the entry. Users appear as a pseudonym, a
// digest, or a position in the entry's commitment TagAsked.
//
// Its record is text: the line evidenceMagic, and then one line "name value" for each fact. The intent has only the record's
// digest, as TagEvidence. The record itself is stored in the row of the serial number.
type Evidence []Fact

// Fact is one line of a record.
type Fact struct {
	Name  string // lower-case letters, digits and hyphens
	Value string // one line
}

const evidenceMagic = "chancery/evidence/v1\n"

// Record returns the canonical encoding: characters that cannot appear on one line are replaced.
func (e Evidence) Record() []byte {
	var b strings.Builder
	b.WriteString(evidenceMagic)
	for _, f := range e {
		b.WriteString(f.Name + " " + Text(f.Value, 4096) + "\n")
	}
	return []byte(b.String())
}

// EvidenceDigest returns the digest by which an intent refers to a record.
func EvidenceDigest(record []byte) [32]byte { return Digest("evidence", record) }

// KeepsEvidence reports whether a record of evidence must be stored for this entry. Intents from before there were commitments
// (TagAsked) have only the digest.
func (l Leaf) KeepsEvidence() bool {
	if l.Kind != KindIntent || l.Op != OpCertificate {
		return false
	}

	_, hasDigest := l.Get(TagEvidence)
	_, hasCommitment := l.Get(TagAsked)
	return hasDigest && hasCommitment
}

// ParseEvidence reads a record.
func ParseEvidence(record []byte) (Evidence, error) {
	text, ok := strings.CutPrefix(string(record), evidenceMagic)
	unterminated := text != "" && !strings.HasSuffix(text, "\n")
	if !ok || unterminated {
		return nil, errors.New("it is not an evidence record")
	}

	var e Evidence
	for line := range strings.Lines(text) {
		name, value, ok := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if !ok || name == "" {
			return nil, errors.New("a line of the evidence record has no value")
		}
		e = append(e, Fact{name, value})
	}

	return e, nil
}

// All returns the values of a name.
func (e Evidence) All(name string) (out []string) {
	for _, f := range e {
		if f.Name == name {
			out = append(out, f.Value)
		}
	}
	return out
}

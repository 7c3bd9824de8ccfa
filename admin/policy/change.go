package policy

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/internal/refusal"
)

// Change is one policy change that officers are asked to put into force.
type Change struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	// canonical; none: deactivate it, so that a built-in policy of that name applies again
	Document jsontext.Value `json:"document,omitempty"`
}

// Parameters are the parameters of the act [admin.ChangePolicy].
type Parameters struct {
	admin.Why
	Changes []Change `json:"changes"`
}

// maxChanges bounds the changes of one act: officers read them all.
const maxChanges = 50

// ReadParameters reads and checks the parameters of [admin.ChangePolicy] as far as that
// needs no server.
func ReadParameters(parameters []byte) (Parameters, error) {
	var p Parameters
	if err := json.Unmarshal(approvalterms.Without(parameters), &p, json.RejectUnknownMembers(true)); err != nil {
		return p, errors.New("changes must be a list of objects with kind, name and document")
	}
	if len(p.Changes) == 0 || len(p.Changes) > maxChanges {
		return p, fmt.Errorf("changes: %d are named, 1 to %d are allowed at once; apply them in several steps", len(p.Changes), maxChanges)
	}

	seen := map[[2]string]bool{}
	for _, c := range p.Changes {
		key := [2]string{c.Kind, c.Name}
		wellNamed := validName(c.Name) && validName(c.Kind)
		if seen[key] || !wellNamed {
			return p, fmt.Errorf("changes: %q %q appears twice or is not a valid name", refusal.Clip(c.Kind), refusal.Clip(c.Name))
		}
		seen[key] = true
	}

	return p, nil
}

// Acts returns the text that officers sign for the changes.
func (p Parameters) Acts() (acts []string) {
	for _, c := range p.Changes {
		acts = append(acts, c.Act())
	}
	return acts
}

// Check refuses changes of kinds that this server does not know, and documents that their kinds refuse.
func (b *Book) Check(changes []Change) error {
	for _, c := range changes {
		if c.Document == nil {
			if _, ok := b.kinds[c.Kind]; !ok {
				return b.unknown(c.Kind)
			}
			continue
		}
		if _, err := b.Canonical(c.Kind, c.Name, c.Document); err != nil {
			return fmt.Errorf("%s %s: %w", c.Kind, c.Name, err)
		}
	}

	return nil
}

// With returns the change with one member of its document set, or with a nil value removed. The other members stay as they are.
func (c Change) With(member string, value any) (Change, error) {
	var members map[string]jsontext.Value
	if err := json.Unmarshal(c.Document, &members); err != nil {
		return c, fmt.Errorf("reading %s %s: %w", c.Kind, c.Name, err)
	}
	if members == nil {
		return c, fmt.Errorf("%s %s is not an object", c.Kind, c.Name)
	}

	delete(members, member)
	if value != nil {
		text, err := json.Marshal(value)
		if err != nil {
			return c, fmt.Errorf("encoding %s: %w", member, err)
		}
		members[member] = text
	}

	var err error
	if c.Document, err = json.Marshal(members); err != nil {
		return c, fmt.Errorf("encoding %s %s: %w", c.Kind, c.Name, err)
	}
	return c, c.Document.Canonicalize()
}

// Act returns the text that officers sign for the change.
func (c Change) Act() string {
	digest, state := c.digest()
	return quorum.ChangePolicyAct(c.Kind, c.Name, state, digest)
}

// digest names the document, and the state that it has afterwards.
func (c Change) digest() (digest [32]byte, state string) {
	if c.Document == nil {
		return Digest(c.Kind, c.Name, nil), string(Retired)
	}
	return Digest(c.Kind, c.Name, c.Document), string(Active)
}

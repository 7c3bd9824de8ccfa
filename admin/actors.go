package admin

import (
	"crypto/sha256"
	"strings"

	"chancery/admin/quorum"
	"chancery/audit"
)

// KeyOwners returns the name of the officer behind each key that was ever on the user list, by the SHA-256 of its SPKI.
func (h History) KeyOwners() map[[32]byte]string {
	owners := map[[32]byte]string{}
	for _, c := range append([]quorum.UserListChange{{UserList: h.Base}}, h.Changes...) {
		for _, o := range c.UserList.Officers {
			if o.SPKI != nil {
				owners[sha256.Sum256(o.SPKI)] = o.Name
			}
			for _, k := range o.Passkeys {
				owners[sha256.Sum256(k.SPKI)] = o.Name
			}
		}
	}

	return owners
}

// ActedIn returns the ActedIn of an [audit.Filter]: it matches the votes and requests of anyone whose name contains actor.
func (h History) ActedIn(actor string) func(*audit.Leaf) bool {
	owners := h.KeyOwners()
	actor = strings.ToLower(actor)
	return func(l *audit.Leaf) bool {
		if raw, ok := l.Get(audit.TagProposal); ok {
			p, err := quorum.DecodeProposal(raw)
			return err == nil && strings.Contains(strings.ToLower(p.Requester), actor)
		}
		key, ok := l.Hash(audit.TagOfficer)
		return ok && strings.Contains(strings.ToLower(quorum.OfficerRequester(owners[key])), actor)
	}
}

// Subject returns the digest by which audit log entries refer to the enrolment.
func (en Enrolment) Subject() [32]byte { return audit.Digest("enrolment", []byte(en.ID)) }

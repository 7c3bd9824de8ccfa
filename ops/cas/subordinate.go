package cas

import (
	"chancery/api"
)

// LastSigned returns the newest certificate of a CA whose key is elsewhere, if possible a certificate that is not revoked, and its issuer;
// "" if there is no such CA. A renewal starts from its limits.
func (h *Snapshot) LastSigned(name string) (last api.Subordinate, parent string) {
	for _, i := range h.Issuers {
		for _, s := range i.Subordinates {
			newer := s.Revoked == last.Revoked && !s.NotBefore.Before(last.NotBefore)
			if s.Name == name && (parent == "" || newer || last.Revoked && !s.Revoked) {
				last, parent = s, i.Name
			}
		}
	}
	return last, parent
}

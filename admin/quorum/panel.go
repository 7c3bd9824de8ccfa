package quorum

import (
	"fmt"
	"slices"
	"strings"

	"chancery/api/rbac"
	"chancery/audit/logformat"
	"chancery/internal/plaintext"
)

// Panel names the approvers of a signing key, who decide on its releases instead of the officers. They must be users of this CA, and
// need not be officers.
type Panel struct {
	// People lists the approvers by their user names.
	People []string `json:"people"`
	// Need is the number of approvers who must approve a release.
	Need int `json:"need"`
}

// Check validates the panel by itself. Whether its users are on the user list shows when a request is made.
func (p *Panel) Check() error {
	if len(p.People) == 0 || len(p.People) > MaxOfficers {
		return fmt.Errorf("people must list 1 to %d names, as chancery people list shows them", MaxOfficers)
	}

	for i, name := range p.People {
		if name == "" || plaintext.Normalize(name, 64) != name {
			return fmt.Errorf("people: %q is not the name of a person", plaintext.Normalize(name, 64))
		}
		if slices.Contains(p.People[:i], name) {
			return fmt.Errorf("people: %s is listed twice", name)
		}
	}

	if most := min(len(p.People), MaxQuorum); p.Need < 1 || p.Need > most {
		return fmt.Errorf("need must say how many of the people must approve, from 1 to %d", most)
	}
	return nil
}

// Equal reports whether two panels, either of which may be nil, have the same rule.
func (p *Panel) Equal(other *Panel) bool {
	if p == nil || other == nil {
		return p == other
	}
	return p.Need == other.Need && slices.Equal(slices.Sorted(slices.Values(p.People)), slices.Sorted(slices.Values(other.People)))
}

func (p *Panel) String() string { return fmt.Sprintf("%d of %s", p.Need, strings.Join(p.People, ", ")) }

// Deciding returns the users who decide a request: the user list itself, or a list in which only the users of a panel vote. The result is
// for counting votes, and its digest means nothing.
func (r UserList) Deciding(p *Panel) UserList {
	if p == nil {
		return r
	}

	panel := UserList{Quorum: max(1, p.Need), Version: r.Version, RPID: r.RPID, Origins: r.Origins}
	for _, o := range r.Officers {
		if slices.Contains(p.People, o.Name) {
			o.Roles = []rbac.Assignment{{Role: rbac.CryptoOfficer}}
			panel.Officers = append(panel.Officers, o)
		}
	}
	return panel
}

// OfPanel implements logformat.Electorate.
func (r UserList) OfPanel(users []string, need int) logformat.Electorate {
	return r.Deciding(&Panel{People: users, Need: need})
}

package quorum_test

import (
	"crypto/rsa"
	"crypto/x509"
	"fmt"
	"math/big"
	"strings"
	"testing"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/test/kit/expect"
)

// votersList returns a user list of n voters, officer-0 and so on, of whom two must approve.
func votersList(n int) quorum.UserList {
	list := newUserList()
	list.Officers = nil
	for i := range n {
		list.Officers = append(list.Officers, user(fmt.Sprint("officer-", i), rbac.CryptoOfficer))
	}
	return list
}

func TestEachGroupNeedsItsWholeQuorum(t *testing.T) {
	list := newUserList()
	list.Officers = append(list.Officers, user("dan", rbac.CryptoOfficer), user("fay", rbac.CryptoOfficer))
	list.Groups = []quorum.Group{
		{Name: "security", Quorum: 2, Members: []string{"ada", "bob", "cy"}},
		{Name: "legal", Quorum: 1, Members: []string{"dan", "fay"}},
	}

	for voters, enough := range map[string]bool{
		"ada bob dan":    true,
		"ada bob cy fay": true,
		"ada dan":        false,
		"ada dan fay":    false,
		"dan fay":        false,
		"ada bob cy":     false,
	} {
		approval := approve(list, proposalFor(list), strings.Fields(voters)...)
		_, _, err := approval.Check(ledger, list.Digest(), now)
		if (err == nil) != enough {
			t.Errorf("Check of the votes of %s = %v, want accepted: %t", voters, err, enough)
		}
	}
}

func TestUserListIsValidUpToEachLimit(t *testing.T) {
	for _, c := range []struct {
		name  string
		limit int
		list  func(n int) quorum.UserList
	}{
		{"officers", quorum.MaxOfficers, votersList},

		{"the quorum", quorum.MaxQuorum, func(n int) quorum.UserList {
			list := votersList(quorum.MaxQuorum + 1)
			list.Quorum = n
			return list
		}},

		{"the quorum of three voters", 3, func(n int) quorum.UserList {
			list := votersList(3)
			list.Quorum = n
			return list
		}},

		{"the votes by CLI keys", 2, func(n int) quorum.UserList {
			list := votersList(2)
			list.CLI = n
			return list
		}},

		{"the quorum of a group of two", 2, func(n int) quorum.UserList {
			list := votersList(3)
			list.Groups = []quorum.Group{{Name: "security", Quorum: n, Members: []string{"officer-0", "officer-1"}}}
			return list
		}},

		{"groups", 16, func(n int) quorum.UserList {
			list := votersList(2)
			for i := range n {
				list.Groups = append(list.Groups, quorum.Group{Name: fmt.Sprint("group-", i), Quorum: 1, Members: []string{"officer-0"}})
			}
			return list
		}},

		{"origins", 4, func(n int) quorum.UserList {
			list := votersList(2)
			list.Origins = nil
			for i := range n {
				list.Origins = append(list.Origins, fmt.Sprintf("https://node%d.ca.example", i))
			}
			return list
		}},

		{"roles", quorum.MaxRoles, func(n int) quorum.UserList {
			list := votersList(3)
			list.Officers[0].Roles = nil
			for i := range n {
				list.Officers[0].Roles = append(list.Officers[0].Roles, rbac.Assignment{Role: rbac.Signer, Key: fmt.Sprint("key-", i)})
			}
			return list
		}},

		{"passkeys", 8, func(n int) quorum.UserList {
			list := votersList(2)
			list.Officers[0].Passkeys = nil
			for i := range n {
				name := fmt.Sprint("passkey-", i)
				list.Officers[0].Passkeys = append(list.Officers[0].Passkeys, quorum.Passkey{ID: []byte(name), SPKI: spkiOf(name)})
			}
			return list
		}},
	} {
		expect.ErrorIs(t, fmt.Sprintf("Check with %s at %d", c.name, c.limit), c.list(c.limit).Check(), nil)

		if c.list(c.limit+1).Check() == nil {
			t.Errorf("Check with %s at %d = nil, want an error", c.name, c.limit+1)
		}
	}
}

// The text is hashed into every proposal, so a change to it voids all that officers have signed.
func TestPolicyTextIsFixed(t *testing.T) {
	list := votersList(4)
	list.CLI = 1
	list.Groups = []quorum.Group{
		{Name: "security", Quorum: 2, Members: []string{"officer-0", "officer-1", "officer-2"}},
		{Name: "legal", Quorum: 1, Members: []string{"officer-3"}},
	}

	expect.Equal(t, "Policy", list.Policy(), `chancery/policy/v1
approve 2 of 4
by CLI key 1
group legal 1 of 1
group security 2 of 3
requester no
vote final
lifetime 604800
`)
}

func TestPolicyOmitsTheQuorumsThatAreNotSet(t *testing.T) {
	expect.Equal(t, "Policy", votersList(2).Policy(), "chancery/policy/v1\napprove 2 of 2\nrequester no\nvote final\nlifetime 604800\n")
}

func TestPanelIsValidUpToEachLimit(t *testing.T) {
	panel := func(need, people int) *quorum.Panel {
		p := &quorum.Panel{Need: need}
		for i := range people {
			p.People = append(p.People, fmt.Sprint(i))
		}
		return p
	}

	expect.Boundary(t, "the people", panel(2, quorum.MaxOfficers), panel(2, quorum.MaxOfficers+1), (*quorum.Panel).Check)
	expect.Boundary(t, "the fewest approvals", panel(1, 3), panel(0, 3), (*quorum.Panel).Check)
	expect.Boundary(t, "the most approvals", panel(3, 3), panel(4, 3), (*quorum.Panel).Check)
}

func TestPasskeyIsValidUpToEachLimit(t *testing.T) {
	withID := func(size int) quorum.Passkey { return quorum.Passkey{ID: make([]byte, size), SPKI: spkiOf("ada")} }
	withRSA := func(bits int) quorum.Passkey {
		modulus := new(big.Int).SetBit(big.NewInt(1), bits-1, 1)
		return quorum.Passkey{ID: []byte("id"), SPKI: must(x509.MarshalPKIXPublicKey(&rsa.PublicKey{N: modulus, E: 65537}))}
	}

	expect.Boundary(t, "the shortest ID", withID(1), withID(0), quorum.Passkey.Check)
	expect.Boundary(t, "the longest ID", withID(1023), withID(1024), quorum.Passkey.Check)
	expect.Boundary(t, "the smallest RSA key", withRSA(2048), withRSA(2047), quorum.Passkey.Check)
	expect.Boundary(t, "the largest RSA key", withRSA(4096), withRSA(4097), quorum.Passkey.Check)
	expect.Boundary(t, "the size of an assertion", 8<<10, 8<<10+1, func(size int) error {
		_, err := quorum.DecodeAssertion(quorum.Assertion{Signature: make([]byte, size-6)}.Encode())
		return err
	})
}

package local

import (
	"fmt"
	"slices"
	"strings"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
)

// administratorRoles let an administrator do all that running the CA takes, except vote.
var administratorRoles = []rbac.Assignment{{Role: rbac.Administrator}, {Role: rbac.KeyManager}, {Role: rbac.RegistrationOfficer}}

// userList reads the users' public keys, and gives them their roles. It also returns the administrators without a key.
func (in *initCA) userList() (r quorum.UserList, invited []string, err error) {
	var administrators []quorum.Officer
	for _, text := range in.administrators {
		if !strings.Contains(text, "=") {
			invited = append(invited, text)
			continue
		}
		user, err := readUser("administrator", text)
		if err != nil {
			return r, nil, err
		}
		administrators = append(administrators, user)
	}

	var officers []quorum.Officer
	for _, text := range in.officers {
		user, err := readUser("officer", text)
		if err != nil {
			return r, nil, err
		}
		officers = append(officers, user)
	}

	r, err = in.userListOf(officers, administrators)
	return r, invited, err
}

// readUser reads the value NAME=FILE of a flag.
func readUser(flag, text string) (quorum.Officer, error) {
	name, file, ok := strings.Cut(text, "=")
	if !ok || name == "" {
		return quorum.Officer{}, exit.Errorf(exit.Usage, "--%s %q must be NAME=FILE.pem", flag, text)
	}

	spki, err := command.ReadPublicKey(file)
	if err != nil {
		return quorum.Officer{}, fmt.Errorf("%s %s: %w", flag, name, err)
	}
	return quorum.ParseOfficer(name, spki)
}

// userListOf returns the first user list, with the quorum and the further roles of the flags.
func (in *initCA) userListOf(officers, administrators []quorum.Officer) (quorum.UserList, error) {
	r := quorum.UserList{Officers: officers, Quorum: in.quorum}
	if err := r.Check(); err != nil {
		return r, exit.Errorf(exit.Usage, "--officer NAME=FILE.pem, --quorum M: %w", err)
	}
	if len(administrators) == 0 && len(in.roles) == 0 {
		return r, nil
	}

	// Only a user list from version 1 on has roles. In it, every officer is a crypto officer by name, and so keeps the vote.
	r = r.Successor()
	for _, user := range administrators {
		user.Roles = slices.Clone(administratorRoles)
		r.Officers = append(r.Officers, user)
	}
	if err := r.Check(); err != nil {
		return r, exit.Errorf(exit.Usage, "--administrator: %w", err)
	}

	for _, text := range in.roles {
		if err := giveRole(r, text); err != nil {
			return r, err
		}
	}

	// A repeated init must give the same digest, whatever the order of its flags.
	for _, o := range r.Officers {
		slices.SortFunc(o.Roles, func(a, b rbac.Assignment) int { return strings.Compare(a.String(), b.String()) })
	}

	if err := r.Check(); err != nil {
		return r, exit.Errorf(exit.Usage, "--role: %w", err)
	}
	return r, nil
}

// giveRole applies NAME=ROLE to a user list.
func giveRole(r quorum.UserList, text string) error {
	name, role, _ := strings.Cut(text, "=")
	at := slices.IndexFunc(r.Officers, func(o quorum.Officer) bool { return o.Name == name })
	if at < 0 {
		return exit.Errorf(exit.Usage, "--role %q must be NAME=ROLE, with the NAME of an --officer or an --administrator", text)
	}

	assignment, err := rbac.ParseAssignment(role)
	if err != nil {
		return exit.Errorf(exit.Usage, "--role %q: %w", text, err)
	}
	if o := &r.Officers[at]; !slices.Contains(o.Roles, assignment) {
		o.Roles = append(o.Roles, assignment)
	}
	return nil
}

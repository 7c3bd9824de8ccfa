package agent

import (
	"fmt"
	"os/user"
	"slices"
	"strconv"
	"strings"
)

// Access says which users of this machine may use which keys.
type Access struct{ rules []rule }

// rule gives keys to a user or to a group.
type rule struct {
	who  unixIdentity
	keys []string
}

// unixIdentity is a Unix user, or any member of a group.
type unixIdentity struct {
	name   string
	uid    int // -1: any
	groups []int
}

// ParseAccess reads rules: "USER=KEY,KEY", or "%GROUP=KEY"; users and groups may be numeric.
func ParseAccess(rules []string) (*Access, error) {
	a := &Access{}
	for _, text := range rules {
		who, keys, _ := strings.Cut(text, "=")
		r := rule{keys: strings.Split(keys, ",")}
		if who == "" || slices.Contains(r.keys, "") {
			return nil, fmt.Errorf("%q is not a rule; write USER=KEY,KEY or %%GROUP=KEY", text)
		}

		var err error
		if group, ok := strings.CutPrefix(who, "%"); ok {
			r.who, err = groupNamed(group)
		} else {
			r.who, err = userNamed(who)
		}
		if err != nil {
			return nil, fmt.Errorf("%q: %w", text, err)
		}
		a.rules = append(a.rules, r)
	}

	return a, nil
}

// Keys lists all keys that anyone may use.
func (a *Access) Keys() (all []string) {
	for _, r := range a.rules {
		all = append(all, r.keys...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// keysOf lists the keys of a user. Root can become any user, and so has the keys of all: a web server opens its keys as root, and
// its workers use them as someone else.
func (a *Access) keysOf(p unixIdentity) (keys []string) {
	if p.uid == 0 {
		return a.Keys()
	}
	for _, r := range a.rules {
		if r.who.uid == p.uid || r.who.uid < 0 && slices.Contains(p.groups, r.who.groups[0]) {
			keys = append(keys, r.keys...)
		}
	}
	return keys
}

func userNamed(name string) (unixIdentity, error) {
	if uid, err := strconv.ParseUint(name, 10, 31); err == nil {
		return userOf(int(uid)), nil
	}
	u, err := user.Lookup(name)
	if err != nil {
		return unixIdentity{}, fmt.Errorf("there is no user %s on this machine", name)
	}
	uid, err := strconv.Atoi(u.Uid)
	return userOf(uid), err
}

func groupNamed(name string) (unixIdentity, error) {
	gid, err := GroupID(name)
	return unixIdentity{name: "group " + name, uid: -1, groups: []int{gid}}, err
}

// GroupID returns the number of a group, by name or number.
func GroupID(name string) (int, error) {
	if gid, err := strconv.ParseUint(name, 10, 31); err == nil {
		return int(gid), nil
	}
	g, err := user.LookupGroup(name)
	if err != nil {
		return 0, fmt.Errorf("there is no group %s on this machine", name)
	}
	return strconv.Atoi(g.Gid)
}

// userOf returns a user, even one without a name, with their groups.
func userOf(uid int, groups ...int) unixIdentity {
	p := unixIdentity{name: "uid " + strconv.Itoa(uid), uid: uid, groups: groups}
	u, err := user.LookupId(strconv.Itoa(uid))
	if err != nil {
		return p
	}
	p.name = u.Username

	ids, _ := u.GroupIds() // without them the user has fewer keys, not more
	for _, id := range ids {
		if gid, err := strconv.Atoi(id); err == nil {
			p.groups = append(p.groups, gid)
		}
	}

	return p
}

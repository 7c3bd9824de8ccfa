package admin

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"chancery/admin/quorum"
)

// Difference is one difference between a user list and its predecessor; "" means absent.
type Difference struct {
	What   string `json:"what"` // "quorum", "officer ada", "passkey … of officer ada", "group …"
	Before string `json:"before"`
	After  string `json:"after"`
}

// Differences lists how next differs from r, officers and groups by name: what officers review before they sign. Keys are
// named by the SHA-256 of their SPKI.
func Differences(r, next quorum.UserList) (out []Difference) {
	differ := func(what, before, after string) {
		if before != after {
			out = append(out, Difference{what, before, after})
		}
	}

	differ("quorum", strconv.Itoa(r.Quorum), strconv.Itoa(next.Quorum))
	differ("approvals by CLI key", strconv.Itoa(r.CLI), strconv.Itoa(next.CLI))
	differ("relying party of passkeys", r.RPID, next.RPID)
	differ("origins of passkeys", strings.Join(r.Origins, " "), strings.Join(next.Origins, " "))

	for _, name := range namesInEither(r.Officers, next.Officers, func(o quorum.Officer) string { return o.Name }) {
		a, was := r.Officer(name)
		b, is := next.Officer(name)
		differ("officer "+name, presence(was), presence(is))
		differ("roles of officer "+name, rolesOf(r, a, was), rolesOf(next, b, is))
		differ("CLI key of officer "+name, keyName(a.SPKI), keyName(b.SPKI))
		for _, key := range namesInEither(a.Passkeys, b.Passkeys, func(k quorum.Passkey) string { return string(k.ID) }) {
			x, y := passkeyOf(a, key), passkeyOf(b, key)
			differ("passkey of officer "+name, x, y)
		}
	}

	group := func(r quorum.UserList, name string) string {
		for _, g := range r.Groups {
			if g.Name == name {
				return fmt.Sprintf("%d of %s", g.Quorum, joinQuoted(slices.Sorted(slices.Values(g.Members)), ", "))
			}
		}
		return ""
	}

	for _, name := range namesInEither(r.Groups, next.Groups, func(g quorum.Group) string { return g.Name }) {
		differ("group "+name, group(r, name), group(next, name))
	}

	return out
}

// namesInEither returns the names that occur in either of two lists, sorted.
func namesInEither[T any](a, b []T, name func(T) string) (out []string) {
	for _, x := range slices.Concat(a, b) {
		out = append(out, name(x))
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// joinQuoted formats a list as one string. An item that could be mistaken for several is quoted, so that two lists that differ
// never look the same.
func joinQuoted(items []string, between string) string {
	for i, item := range items {
		if strings.ContainsAny(item, between+`"`) {
			items[i] = strconv.Quote(item)
		}
	}
	return strings.Join(items, between)
}

func presence(is bool) string {
	if is {
		return "has access"
	}
	return ""
}

func rolesOf(r quorum.UserList, o quorum.Officer, is bool) string {
	if !is {
		return ""
	}
	var out []string
	for _, a := range PrincipalOf(r, o).Assignments {
		out = append(out, a.String())
	}
	return joinQuoted(out, " ")
}

func keyName(spki []byte) string {
	if spki == nil {
		return ""
	}
	sum := sha256.Sum256(spki)
	return "SHA-256 " + hex.EncodeToString(sum[:])
}

// passkeyOf names a passkey by its hash, then by its label in quotes: the owner chooses the label and could make it look like
// another passkey's hash.
func passkeyOf(o quorum.Officer, id string) string {
	for _, k := range o.Passkeys {
		if string(k.ID) == id {
			if k.Label == "" {
				return keyName(k.SPKI)
			}
			return keyName(k.SPKI) + " " + strconv.Quote(k.Label)
		}
	}
	return ""
}

package signlimit

import (
	"bytes"
	"encoding/json/v2"
	"maps"
	"slices"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
)

// Entry has the allowances of one policy. An entry without allowances remains, so that its version is not forgotten.
type Entry struct {
	Version    uint64      `json:"version"` // from 1
	Allowances []Allowance `json:"allowances,omitempty"`
}

// Entries are signing limits, or a change of them, by names such as "profile tls-server".
type Entries map[string]Entry

// With returns the signing limits after a change. An entry of the change counts only if its version is higher than the version of the
// existing entry.
func (e Entries) With(change Entries) Entries {
	next := Entries{}
	maps.Copy(next, e)
	for name, entry := range change {
		if entry.Version > next[name].Version {
			next[name] = entry
		}
	}
	return next
}

// Contradicts reports whether an entry of a change is without effect, because the limits have other allowances under its version.
func (e Entries) Contradicts(change Entries) bool {
	for name, entry := range change {
		if now := e[name]; now.Version == entry.Version && !same(now.Allowances, entry.Allowances) {
			return true
		}
	}
	return false
}

// Digest identifies signing limits in 64 hex digits, so that users can compare the limits of two nodes. It is "" if there are none.
func (e Entries) Digest() string {
	if len(e) == 0 {
		return ""
	}
	return quorum.HexHash(logformat.Digest("ceilings", encode(e)))
}

// Needs are the allowances that policies need, by the names of their entries.
type Needs map[string][]Allowance

// ChangeTo returns the change after which the signing limits allow what is needed, and nothing else.
func (e Entries) ChangeTo(needs Needs) Entries {
	change := Entries{}
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(e)), maps.Keys(needs)) {
		if !same(e[name].Allowances, needs[name]) {
			change[name] = Entry{Version: e[name].Version + 1, Allowances: needs[name]}
		}
	}
	return change
}

// ChangeBetween returns the part of [Entries.ChangeTo] that is due to a difference between two needs. So a request changes the signing
// limits only of what it changes, and other requests that wait stay valid.
func (e Entries) ChangeBetween(before, after Needs) Entries {
	change := e.ChangeTo(after)
	isRequested := func(name string) bool { return !same(before[name], after[name]) }

	// The list of names and the CAs that use it change together. Otherwise, after an upgrade from 0.4.0, a CA could keep its outdated
	// copy of the list, or refer to a list that the signer lacks.
	limitsNames := func(name string) bool { return hasNameLimits(e[name].Allowances) || hasNameLimits(after[name]) }
	touchesNames := false
	for name := range change {
		touchesNames = touchesNames || isRequested(name) && limitsNames(name)
	}

	maps.DeleteFunc(change, func(name string, _ Entry) bool {
		follows := touchesNames && limitsNames(name)
		return !isRequested(name) && !follows
	})
	return change
}

func same(a, b []Allowance) bool { return bytes.Equal(encode(a), encode(b)) }

func encode(v any) []byte {
	// Only text that is not UTF-8 could fail, and all of it was read from JSON.
	text, _ := json.Marshal(v, json.Deterministic(true))
	return text
}

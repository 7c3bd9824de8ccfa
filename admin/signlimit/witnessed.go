package signlimit

import (
	"errors"
	"slices"
	"strings"

	"chancery/audit/cosign"
)

// Witnessed allows nothing. It binds all that other allowances let a key sign, in each of its versions, to an intent that witnesses
// have seen. Package hsmstore/protocol/witnessed checks that.
//
// It has an entry of its own, named by [WitnessedEntry]. So no change of another entry and no new version of the key can shed it, and
// officers cannot overlook that it is removed.
type Witnessed struct {
	Witnesses []string `json:"witnesses"` // their keys, as NAME+ID+KEY
	Quorum    int      `json:"quorum"`    // how many of them must have cosigned
}

const witnessedPrefix = "witnessed "

// WitnessedEntry returns the name of the entry with the witnesses of a key.
func WitnessedEntry(key string) string { return witnessedPrefix + key }

// Witnesses returns the witnesses that must have seen what a key signs, or nil.
func (s *Set) Witnesses(key string) *cosign.Quorum {
	if s == nil {
		return nil
	}
	return s.witnesses[withoutVersion(key)]
}

// withoutVersion returns the name that all versions of a key share.
func withoutVersion(key string) string {
	name, _, _ := strings.CutLast(key, ".v")
	if (OwnKey{Name: key}).isVersionOf(name) {
		return name
	}
	return key
}

// Check refuses witnesses that a key cannot have.
func (w Witnessed) Check(key string) error {
	_, err := w.read(key)
	return err
}

func (w Witnessed) read(key string) (*cosign.Quorum, error) {
	if withoutVersion(key) != key {
		return nil, errors.New("witnesses are for all versions of a key, so leave out the version")
	}
	return cosign.NewQuorum(w.Witnesses, w.Quorum)
}

// checkWitnessedEntry refuses witnesses in any entry but the entry of their key, and anything else in that entry.
func checkWitnessedEntry(name string, allowances []Allowance) error {
	key, isForWitnesses := strings.CutPrefix(name, witnessedPrefix)
	for _, a := range allowances {
		hasWitnesses := a.Witnessed != nil
		isAloneAndOfKey := len(allowances) == 1 && slices.Equal(a.Keys, []string{key})
		if hasWitnesses != isForWitnesses || hasWitnesses && !isAloneAndOfKey {
			return errors.New("the witnesses of a key must be alone in the entry that is named after it")
		}
	}
	return nil
}

// wordsOfEmpty says what an entry without allowances means. An empty entry for witnesses then allows more, and not less.
func wordsOfEmpty(entry string) string {
	if key, isForWitnesses := strings.CutPrefix(entry, witnessedPrefix); isForWitnesses {
		return "key " + list([]string{key}) + " signs WITHOUT witnesses"
	}
	if entry == NameListEntry {
		return "there is no list of names"
	}
	return "nothing"
}

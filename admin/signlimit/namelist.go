package signlimit

import (
	"errors"
	"slices"
)

// NameListEntry is the entry with the names that CAs may certify. Each CA refers to it by [CA.UsesNameList], so a request carries the
// list once, however many CAs there are.
//
// The list does not bind the certificates of CAs and certificates with a sensitive usage, which officers approve otherwise or which name
// one of the signer's keys.
const NameListEntry = "server names"

// checkNameListEntry refuses a list in any other entry, and anything else in that entry.
func checkNameListEntry(name string, allowances []Allowance) error {
	for _, a := range allowances {
		isList := len(a.NameList) > 0
		if isList != (name == NameListEntry) || isList && len(allowances) > 1 {
			return errors.New("the list of names must be alone in the entry " + NameListEntry)
		}
	}
	return nil
}

// readNameList returns the rule that allows only these names. An empty list allows none.
func readNameList(names []string) (*certificateRule, error) {
	return readCertificateRule(&Certificates{Names: Rules{Permit: names}, Wildcards: true, CommonName: PermittedHost})
}

// nameList returns the list to which CAs refer. If the server withholds it from a signer, these CAs certify no name.
func (e Entries) nameList() []string {
	allowances := e[NameListEntry].Allowances
	if len(allowances) == 0 {
		return nil
	}
	return allowances[0].NameList
}

// hasNameLimits reports whether allowances contain a list of names, or refer to one.
func hasNameLimits(allowances []Allowance) bool {
	return slices.ContainsFunc(allowances, func(a Allowance) bool {
		limitsCA := a.CA != nil && (a.CA.UsesNameList || len(a.CA.Names) > 0)
		return limitsCA || len(a.NameList) > 0
	})
}

// nameListWords divides a list into lines that users can read.
func nameListWords(names []string) (lines []string) {
	const perLine = 10
	lines = []string{"applies to each CA whose entry refers to it"}
	for part := range slices.Chunk(names, perLine) {
		lines = append(lines, "permits "+list(part))
	}
	return lines
}

package signing

import (
	"strings"

	"chancery/feature"
	"chancery/internal/phrase"
)

// policyKind declares the policy of a key that signs.
func policyKind() feature.PolicyKind {
	read := func(_ string, document []byte) (*Policy, error) { return ReadPolicy(document) }
	return feature.PolicyKind{
		Name:       PolicyKind,
		Called:     phrase.Form("the signing policy for %s"),
		Folder:     "signing",
		Read:       feature.Reads(read),
		Complete:   completePolicy,
		Requesters: feature.ListsOf(read),
		Mistakes:   feature.MistakesOf(read),
		Signers:    readSigners,
		OfKey:      true,
		Example:    `{}`,
		Form: []feature.Field{
			{Path: "formats", Control: feature.Ticks, Values: strings.Join(Formats(), " ")},
			{Path: "hashes", Control: feature.Ticks, Values: "sha256 sha384 sha512", AllIfNone: true},
			{Path: "requesters", Control: feature.Lines, Values: "machine:*", Templates: feature.RequesterNames},
			{Path: "hours.days", Control: feature.Ticks, Values: "mon tue wed thu fri sat sun", AllIfNone: true},
			{Path: "hours.from", Control: feature.OneLine, Values: "08:00"},
			{Path: "hours.to", Control: feature.OneLine, Values: "18:00"},
			{Path: "per_hour", Control: feature.Number},
			{Path: "total", Control: feature.Number},
			{Path: "max_size", Control: feature.Number},
			{Path: "stamp", Control: feature.Menu, Values: "always never"},
			{Path: "approval", Control: feature.Flag},
			{Path: "checked", Control: feature.Flag},
			{Path: "approvers.people", Control: feature.Lines, Values: "rita", Templates: feature.ApproverNames},
			{Path: "approvers.need", Control: feature.Number, Values: "1"},
		},
	}
}

func readSigners(document []byte) (admits func(requester string) bool, err error) {
	p, err := ReadPolicy(document)
	if err != nil {
		return nil, err
	}
	return p.Admits, nil
}

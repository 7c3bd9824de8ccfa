package signlimit_test

import (
	"maps"
	"slices"
	"testing"

	"chancery/admin/signlimit"
	"chancery/test/kit/expect"
)

func TestCAIsBoundByTheNameList(t *testing.T) {
	certify := func(host string, list ...string) error {
		entries := lab()
		entries["issuer issuing"].Allowances[0].CA.UsesNameList = true
		if list != nil {
			entries[signlimit.NameListEntry] = entry(signlimit.Allowance{NameList: list})
		}

		request := signlimit.Request{Key: "issuing", Form: signlimit.OfCertificate, Messages: [][]byte{tbs(withHost(host))}}
		_, err := must(signlimit.NewSet(entries)).Check(request, clock)
		return err
	}

	const refusal = "issuer issuing does not allow the name"
	expect.Outcome(t, "a listed name", certify("www.lab.example", "dns:lab.example"), "")
	expect.Outcome(t, "another name", certify("www.lab.example", "dns:shop.lab.example"), refusal)
	expect.Outcome(t, "a list that was withheld", certify("www.lab.example"), refusal)
}

func TestMalformedNameListsAreRefused(t *testing.T) {
	names := []string{"dns:lab.example"}
	list := signlimit.Allowance{NameList: names}
	signer := signlimit.Allowance{Keys: []string{"k"}, PerHour: 10, Use: signlimit.Signatures}
	twoLists := signlimit.Allowance{Keys: []string{"k"}, PerHour: 10, CA: &signlimit.CA{UsesNameList: true, Names: names}}

	for _, c := range []struct {
		entry, refusal string
		allowances     []signlimit.Allowance
	}{
		{"profile p", "must be alone", []signlimit.Allowance{list}},
		{signlimit.NameListEntry, "must be alone", []signlimit.Allowance{list, list}},
		{signlimit.NameListEntry, "must be alone", []signlimit.Allowance{signer}},
		{signlimit.NameListEntry, "not a rule", []signlimit.Allowance{{NameList: []string{"lab.example"}}}},
		{signlimit.NameListEntry, "keys and the rates", []signlimit.Allowance{{NameList: names, Keys: []string{"k"}}}},
		{"issuer k", "two lists", []signlimit.Allowance{twoLists}},
	} {
		_, err := signlimit.NewSet(signlimit.Entries{c.entry: {Version: 1, Allowances: c.allowances}})
		expect.Error(t, c.entry, err, c.refusal)
	}
}

func TestWhichEntriesChangeWithTheNameList(t *testing.T) {
	needs := func(rule string, issuers ...string) signlimit.Needs {
		all := signlimit.Needs{signlimit.NameListEntry: {{NameList: []string{rule}}}}
		for _, name := range issuers {
			all[name] = []signlimit.Allowance{{CA: &signlimit.CA{UsesNameList: true}}}
		}
		return all
	}
	before := needs("dns:a", "old")
	changed := func(approved signlimit.Entries, after signlimit.Needs) []string {
		return slices.Sorted(maps.Keys(approved.ChangeBetween(before, after)))
	}

	current := signlimit.Entries{}.ChangeTo(before)
	expect.Equal(t, "another list", changed(current, needs("dns:b", "old")), []string{signlimit.NameListEntry})
	expect.Equal(t, "a new CA", changed(current, needs("dns:a", "old", "new")), []string{"new"})

	of040 := signlimit.Entries{"old": entry(signlimit.Allowance{CA: &signlimit.CA{Names: []string{"dns:a"}}})}
	expect.Equal(t, "another list after an upgrade", changed(of040, needs("dns:b", "old")), []string{"old", signlimit.NameListEntry})
	expect.Equal(t, "a CA after an upgrade", changed(of040, needs("dns:a", "old", "new")), []string{"new", "old", signlimit.NameListEntry})
	expect.Equal(t, "no list after an upgrade", changed(of040, signlimit.Needs{"old": {{CA: &signlimit.CA{}}}}), []string{"old"})
	expect.Equal(t, "entries that an unrelated request changes", len(changed(of040, before)), 0)
}

func TestNewCAWithoutNamesLeavesTheNamesOfOthersAlone(t *testing.T) {
	ca := func(limit signlimit.CA) []signlimit.Allowance { return []signlimit.Allowance{{CA: &limit}} }
	inForce := signlimit.Entries{"issuer old": entry(ca(signlimit.CA{Names: []string{"dns:lab.example"}})...)}
	before := signlimit.Needs{"issuer old": ca(signlimit.CA{UsesNameList: true})}
	after := signlimit.Needs{"issuer old": before["issuer old"], "issuer new": ca(signlimit.CA{})}

	expect.Equal(t, "the change", inForce.ChangeBetween(before, after), signlimit.Entries{"issuer new": entry(after["issuer new"]...)})
}

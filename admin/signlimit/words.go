package signlimit

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"chancery/internal/plaintext"
)

// Words say all that one entry allows.
type Words struct {
	Entry      string
	Allowances []string // a sentence for each, without its full stop
}

// Words returns entries as officers read them, by name. The entries must have passed [NewSet].
func (e Entries) Words() (all []Words) {
	for _, name := range slices.Sorted(maps.Keys(e)) {
		w := Words{Entry: plaintext.Visible(name)}
		// The server chooses the version, and a version that is too high would outrank later changes.
		if version := e[name].Version; version > 1 {
			w.Entry += fmt.Sprintf(" (version %d)", version)
		}

		for _, a := range e[name].Allowances {
			lines := []string{a.words()}
			if len(a.NameList) > 0 {
				lines = nameListWords(a.NameList)
			}
			for _, line := range lines {
				w.Allowances = append(w.Allowances, plaintext.Visible(line))
			}
		}
		if w.Allowances == nil {
			w.Allowances = []string{plaintext.Visible(wordsOfEmpty(name))}
		}
		all = append(all, w)
	}
	return all
}

// clauses are the parts of a sentence.
type clauses []string

func (c *clauses) add(format string, args ...any) { *c = append(*c, fmt.Sprintf(format, args...)) }

// addList adds a clause unless the list is empty.
func (c *clauses) addList(lead string, items []string) {
	if len(items) > 0 {
		c.add("%s %s", lead, list(items))
	}
}

// list quotes the items that could pass for several, or for a further clause.
func list(items []string) string {
	shown := slices.Clone(items)
	for i, item := range shown {
		if item == "" || strings.ContainsAny(item, ` ,;"`) {
			shown[i] = strconv.Quote(item)
		}
	}
	return cmp.Or(strings.Join(shown, ", "), "none")
}

func (a *Allowance) words() string {
	var c clauses
	keys := "key " + list(a.Keys)
	switch {
	case a.CA != nil:
		c.add("%s signs as CA %s", keys, list([]string{a.CA.Name}))
		if a.CA.Root {
			c.add("it is a root")
		}
		c.add("CRLs for up to %s", a.CA.CRLValidity)
		c.addList("only the names", a.CA.Names)
		if a.CA.UsesNameList {
			c.add("only the names that the entry %s permits", NameListEntry)
		} else if len(a.CA.Names) == 0 {
			c.add("any name that a profile allows")
		}
	case a.Certificates != nil:
		a.Certificates.addWords(&c)
	case a.SSH != nil:
		c.add("%s signs SSH certificates for up to %s, backdated by up to %s", keys, a.SSH.Lifetime, a.SSH.Backdate)
		c.addList("principals", a.SSH.Principals.Permit)
		c.addList("except", a.SSH.Principals.Deny)
		c.addList("always with", optionWords(a.SSH.Required))
		c.addList("extensions", optionWords(a.SSH.Extensions))
	case a.OCSP != nil:
		c.add("%s signs OCSP responses for up to %s", keys, a.OCSP.Validity)
	case a.Timestamps != nil:
		c.add("%s signs timestamps within %s of the time", keys, a.Timestamps.Distance)
	case a.Witnessed != nil:
		c.add("%s signs only what is in the audit log and cosigned by %d of these witnesses: %s", keys, a.Witnessed.Quorum,
			list(a.Witnessed.Witnesses))
		c.add("while too few of them answer, it signs nothing")
	case a.Use == Signatures:
		c.add("%s signs files or digests", keys)
	case a.Use == Encryption:
		c.add("%s encrypts or decrypts", keys)
	}

	if a.PerHour > 0 {
		c.add("at most %d an hour", a.PerHour)
	}
	switch {
	case a.Approvers != nil:
		c.add("each approved by %d of %s", a.Approvers.Need, list(a.Approvers.People))
	case a.Approval:
		c.add("each approved by the officers")
	case a.Use == Signatures:
		c.add("without approval")
	}
	if a.Checked {
		c.add("they check the files")
	}
	return strings.Join(c, "; ")
}

func (a *Certificates) addWords(c *clauses) {
	what := "certificates"
	if a.Constraints != nil {
		what = "certificates of CAs"
	}
	if a.OwnKeys {
		what = "certificates of the signer's own keys"
	}
	by := "every CA but roots"
	switch {
	case len(a.Issuers) > 0:
		by = "CA " + list(a.Issuers)
	case a.Roots:
		by = "every CA, roots too"
	}
	c.add("%s for up to %s, backdated by up to %s, from %s", what, a.Lifetime, a.Backdate, by)

	c.add("usages %s", list(slices.Concat(a.KeyUsage, withNames(a.ExtKeyUsage))))
	c.add("names %s", list(a.Names.Permit))
	c.addList("except", a.Names.Deny)
	if a.Wildcards {
		c.add("wildcards too")
	}

	c.add("subject %s", list(withNames(a.Subject.Permit)))
	c.addList("except", withNames(a.Subject.Deny))
	switch a.CommonName {
	case RepeatsName:
		c.add("the CN repeats a name")
	case PermittedHost:
		c.add("a host in the CN counts as a name")
	}

	c.addList("extensions", withNames(a.Extensions))
	if a.Constraints != nil {
		c.addList("constrained to", a.Constraints.Permit)
		c.addList("except", a.Constraints.Deny)
	}
}

func optionWords(options []Option) (words []string) {
	for _, o := range options {
		switch {
		case o.AnyValue:
			words = append(words, o.Name+" with any value")
		case o.Value != "":
			words = append(words, o.Name+"="+o.Value)
		default:
			words = append(words, o.Name)
		}
	}
	return words
}

// withNames replaces the OID at the start of each text by its name, if it has one.
func withNames(texts []string) (named []string) {
	for _, text := range texts {
		id, _, _ := strings.Cut(text, "=")
		named = append(named, cmp.Or(oidNames[id], id)+text[len(id):])
	}
	return named
}

// oidNames has the usages, attributes and extensions of the built-in profiles.
var oidNames = map[string]string{
	AnyUsage:                     "ANY-USAGE",
	"1.3.6.1.5.5.7.3.1":          "serverAuth",
	"1.3.6.1.5.5.7.3.2":          "clientAuth",
	"1.3.6.1.5.5.7.3.3":          "codeSigning",
	"1.3.6.1.5.5.7.3.4":          "emailProtection",
	"1.3.6.1.5.5.7.3.8":          "timeStamping",
	"1.3.6.1.5.5.7.3.9":          "OCSPSigning",
	"1.3.6.1.5.5.7.3.28":         "cmcRA",
	"1.3.6.1.5.5.7.3.36":         "documentSigning",
	"1.3.6.1.4.1.311.20.2.2":     "smartcardLogon",
	"0.9.2342.19200300.100.1.1":  "UID",
	"0.9.2342.19200300.100.1.25": "DC",
	"1.2.840.113549.1.9.1":       "emailAddress",
	"2.5.4.3":                    "CN",
	"2.5.4.4":                    "SN",
	"2.5.4.5":                    "serialNumber",
	"2.5.4.6":                    "C",
	"2.5.4.7":                    "L",
	"2.5.4.8":                    "ST",
	"2.5.4.10":                   "O",
	"2.5.4.11":                   "OU",
	"2.5.4.12":                   "title",
	"2.5.4.42":                   "GN",
	"2.5.29.32":                  "certificatePolicies",
	"2.5.29.56":                  "noRevAvail",
	"1.3.6.1.5.5.7.48.1.5":       "ocspNoCheck",
}

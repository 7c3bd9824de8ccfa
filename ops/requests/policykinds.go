package requests

import (
	"slices"
	"strings"

	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/csr"
	"chancery/feature"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/versions"
	"chancery/internal/phrase"
)

// PolicyKinds returns all that officers can put into force: the kinds that every CA has, and the kinds of the features.
func PolicyKinds(features feature.List) feature.PolicyKinds {
	always := func(string) bool { return true }
	profile := feature.PolicyKind{
		Name:       ca.ProfilePolicy,
		Called:     phrase.Form("the profile %s"),
		Folder:     "profiles",
		Read:       ca.CheckProfile,
		Requesters: feature.ListsOf(certprofile.Read),
		Mistakes:   feature.MistakesOf(certprofile.Read),
		Example: `{"description": "Servers that speak TLS", "keys": ["P-256"], "validity": "90d", "names": {"kinds": ["dns"]}, ` +
			`"key_usage": ["digitalSignature"], "ext_key_usage": ["serverAuth"]}`,
		Form: []feature.Field{
			{Path: "description", Control: feature.OneLine},
			{Path: "validity", Control: feature.OneLine, Values: "90d"},
			{Path: "keys", Control: feature.Ticks, Values: strings.Join(keyTypes, " ")},
			{Path: "names.kinds", Control: feature.Ticks, Values: "dns ip email uri upn sid"},
			{Path: "names.wildcards", Control: feature.Flag},
			{Path: "names.permit", Control: feature.Lines, Values: "dns:example.internal"},
			{Path: "names.deny", Control: feature.Lines, Values: "ip:10.9.0.0/16"},
			{Path: "names.entitled", Control: feature.Lines, Values: "machine:mdm/*"},
			{Path: "subject.take", Control: feature.Ticks, Values: "CN O OU C ST L GN SN DC UID emailAddress"},
			{Path: "key_usage", Control: feature.Ticks, Values: "digitalSignature keyEncipherment keyAgreement"},
			{Path: "ext_key_usage", Control: feature.Ticks, Values: "serverAuth clientAuth emailProtection codeSigning smartcardLogon"},
			{Path: "issuers", Control: feature.Lines, Values: "issuing", Templates: feature.IssuerNames},
			{Path: "requesters", Control: feature.Lines, Values: "acme:*", Templates: feature.RequesterNames},
			{Path: "fresh_key", Control: feature.Flag},
			{Path: "approval", Control: feature.Flag},
		},
	}
	issuer := feature.PolicyKind{
		Name:    ca.IssuerPolicy,
		Called:  phrase.Form("the settings for the CA %s"),
		Folder:  "issuers",
		Read:    ca.CheckSettings,
		Implied: always,
		Example: `{}`,
		Form: []feature.Field{
			{Path: "crl.validity", Control: feature.OneLine, Values: "7d"},
			{Path: "crl.shard_size", Control: feature.Number, Values: "10000"},
			{Path: "crl.delta", Control: feature.Flag},
			{Path: "ocsp.enabled", Control: feature.Flag},
			{Path: "ocsp.key", Control: feature.OneLine, Values: "ocsp-issuing", Templates: feature.OCSPKeys},
			{Path: "ocsp.validity", Control: feature.OneLine, Values: "1d"},
			{Path: "ocsp.presign", Control: feature.Flag},
			{Path: "closed", Control: feature.Flag},
		},
	}
	server := feature.PolicyKind{
		Name:    ca.ServerPolicy,
		Called:  phrase.Form("the server settings (%s)"),
		Folder:  "server",
		Read:    ca.CheckServer,
		Implied: always,
		Example: `{}`,
		Form:    []feature.Field{{Path: "issuer", Control: feature.OneLine, Values: "issuing", Templates: feature.IssuerNames}},
		Forms:   map[string][]feature.Field{ca.NamesDocument: {{Path: "permit", Control: feature.Lines, Values: "dns:example.internal"}}},
	}

	// Only a rotation writes the schedule of a key, so it has neither a folder nor pages.
	schedule := feature.PolicyKind{
		Name:   versions.PolicyKind,
		Called: phrase.Form("the rotation schedule for %s"),
		Read:   feature.Reads(func(_ string, document []byte) (versions.Schedule, error) { return versions.Read(document) }),
		OfKey:  true,
	}
	return append(feature.PolicyKinds{profile, issuer, server, schedule}, features.PolicyKinds()...)
}

// keyTypes are the key types that the form of a profile offers.
var keyTypes = slices.Concat(csr.KeyTypes, []string{csr.Ed25519}, keyalg.MLDSA)

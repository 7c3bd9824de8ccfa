package keys

import (
	"regexp"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/internal/dn"
	"chancery/internal/refusal"
	"chancery/kms"
)

// This file says what it means that a key leaves the HSMs, or comes from elsewhere.

// MayExport refuses each version of a disabled key, and the secret from which credentials are derived.
func (k Key) MayExport(v Version) error {
	switch {
	case k.Is(audit.PurposeSecret) && k.Name == kms.PepperKey:
		return refusal.New(refusal.WrongState, "name", "key %s is the server's own: AWS access keys are derived from it", k.Name)
	case k.State == Disabled, v.State == Disabled, v.Info.State == hsmstore.KeyDisabled:
		return refusal.New(refusal.WrongState, "name", "key %s is disabled; it can be exported once it is enabled again", k.Name)
	}
	return nil
}

// IfExported says what the recipient of an exported version can do, and what does not go with it.
func (k Key) IfExported(v Version) []string {
	var out []string
	switch {
	case k.Encrypts():
		out = append(out, say("The recipient can decrypt all that version %d of %s has encrypted or will encrypt", v.Number, k.Name))
	case k.Is(audit.PurposeIssuer):
		out = append(out, say("The recipient can issue certificates as the CA of key %s, and its clients will accept them", k.Name))
	case k.Is(audit.PurposeSSHUser, audit.PurposeSSHHost):
		out = append(out, say("The recipient can issue SSH certificates for any name with key %s", k.Name))
	case k.Is(audit.PurposeOCSP):
		out = append(out, say("The recipient can answer with key %s that a revoked certificate is good", k.Name))
	case k.Is(audit.PurposeTimestamp):
		out = append(out, say("The recipient can sign timestamps for any time with key %s", k.Name))
	case k.Is(audit.PurposeCode, audit.PurposeDocument, audit.PurposeOpenPGP, audit.PurposeDigest):
		out = append(out, say("The recipient can sign anything with key %s", k.Name))
	}
	if k.Is(audit.PurposeSealing) {
		out = append(out, say("The recipient can also make ciphertexts that this server accepts"))
	}
	out = append(out, say("No policy limits the exported copy, the audit log does not see its uses, and it cannot be disabled"))
	if v.State == Retired {
		out = append(out, say("Version %d is retired here, but the copy will work", v.Number))
	}
	if len(k.Versions) > 1 {
		out = append(out, say("Only version %d of %s is exported. Each other version needs a request of its own", v.Number, k.Name))
	}
	return out
}

var likeVersion = regexp.MustCompile(`\.v[0-9]+$`)

// CheckArrival refuses a name under which an encryption key from elsewhere would never find its ciphertexts.
func CheckArrival(name string, purpose audit.Purpose) error {
	if _, number := versions.Split(name); purpose == audit.PurposeSealing && number == 1 && likeVersion.MatchString(name) {
		return refuse("name", "version 1 is named %s, and later ones end in .v2 to .v%d",
			likeVersion.ReplaceAllString(name, ""), versions.MaxVersion)
	}
	return nil
}

// Arrival is what the parameters of [admin.ImportKey] and [admin.AdoptKey] have in common.
type Arrival struct {
	Name    string `json:"name"`
	Purpose string `json:"purpose"`
	Subject []byte `json:"subject"` // of a CA: Name DER
}

// Describe says what a key from elsewhere becomes. action is one of the two.
func (a Arrival) Describe(action string) (out []string) {
	if action == admin.ImportKey {
		out = append(out, say("Key %s has been outside the HSMs. Anyone who kept a copy can use it without the audit log", a.Name))
	}
	switch owner, number := versions.Split(a.Name); {
	case number == 1:
	case a.Purpose == audit.PurposeSealing.String():
		out = append(out, say("It becomes version %d of %s. Unless there is a later version, programs then encrypt with it", number, owner))
	default:
		out = append(out, say("It is a key of its own, not a version of %s, and that key cannot be rotated to this name", owner))
	}
	if a.Subject != nil {
		out = append(out, say("It signs as the CA %s", dn.Text(a.Subject)))
	}
	if action == admin.ImportKey {
		out = append(out, say("Votes must come before the import session ends: 15 minutes after it began, or with a restart"))
	}
	return out
}

package keys

import (
	"regexp"
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/versions"
	"chancery/internal/dn"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// This file says what it means that a key leaves the HSMs, or comes from elsewhere.

// MayExport refuses each version of a disabled key, and the secret from which credentials are derived.
func (k Key) MayExport(v Version) error {
	switch {
	case k.Is(audit.PurposeSecret) && k.Name == connect.AWSKey:
		return refusal.New(refusal.WrongState, "name", "key %s is the server's own: AWS access keys are derived from it", k.Name)
	case k.State == Disabled, v.State == Disabled, v.Info.State == hsmstore.KeyDisabled:
		return refusal.New(refusal.WrongState, "name", "key %s is disabled; it can be exported once it is enabled again", k.Name)
	}
	return nil
}

// IfExported says what the recipient of an exported version can do, and what does not go with it.
func (k Key) IfExported(purposes feature.Purposes, v Version) []phrase.Phrase {
	var out []phrase.Phrase
	if ofPurpose := purposes.Named(k.Purpose).IfExported; ofPurpose != nil {
		out = ofPurpose(k.Name, v.Number)
	}

	out = append(out, phrase.Of("No policy limits the exported copy, the audit log does not see its uses, and it cannot be disabled"))
	if v.State == Retired {
		out = append(out, phrase.Of("Version %d is retired here, but the copy will work", v.Number))
	}
	if len(k.Versions) > 1 {
		out = append(out, phrase.Of("Only version %d of %s is exported. Each other version needs a request of its own", v.Number, k.Name))
	}
	return out
}

var likeVersion = regexp.MustCompile(`\.v[0-9]+$`)

// CheckArrival refuses a name under which an encryption key from elsewhere would never find its ciphertexts.
func CheckArrival(name string, purpose audit.Purpose) error {
	if _, number := versions.Split(name); purpose == audit.PurposeEncryption && number == 1 && likeVersion.MatchString(name) {
		return refuse("name", "version 1 is named %s, and later ones end in .v2 to .v%d",
			likeVersion.ReplaceAllString(name, ""), versions.MaxVersion)
	}
	return nil
}

// Arrival holds what the parameters of [admin.ImportKey] and [admin.AdoptKey] have in common.
type Arrival struct {
	Name    string `json:"name"`
	Purpose string `json:"purpose"`
	Subject []byte `json:"subject"` // of a CA: Name DER

	AcceptWeak []string `json:"accept_weak"` // of an adopted key
}

// Describe says what a key from elsewhere becomes. action is one of the two actions.
func (a Arrival) Describe(action string) (out []phrase.Phrase) {
	if action == admin.ImportKey || slices.Contains(a.AcceptWeak, protocol.ImportedMaterial) {
		out = append(out, phrase.Of("Key %s has been outside the HSMs. Anyone who kept a copy can use it without the audit log", a.Name))
	}

	switch owner, number := versions.Split(a.Name); {
	case number == 1:
	case a.Purpose == audit.PurposeEncryption.String():
		out = append(out, phrase.Of("It becomes version %d of %s. Unless there is a later version, programs then encrypt with it", number,
			owner))
	default:
		out = append(out, phrase.Of("It is a key of its own, not a version of %s, and that key cannot be rotated to this name", owner))
	}

	if a.Subject != nil {
		out = append(out, phrase.Of("It signs as the CA %s", dn.Text(a.Subject)))
	}
	if action == admin.ImportKey {
		out = append(out, phrase.Of("Votes must come before the import session ends: 15 minutes after it began, or with a restart"))
	}

	return out
}

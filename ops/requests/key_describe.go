package requests

import (
	"context"
	"strconv"

	"chancery/admin/requesters"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/ops/keys"
)

// This file has what the descriptions of requests about keys share.

// keysCalled names the keys of the purposes that users and programs use by their roles.
var keysCalled = map[string]phrase.Form{
	audit.PurposeEncryption.String(): phrase.Form("the encryption key %s"),
	audit.PurposeCode.String():       phrase.Form("the code-signing key %s"),
	audit.PurposeDocument.String():   phrase.Form("the document-signing key %s"),
	audit.PurposeOpenPGP.String():    phrase.Form("the OpenPGP key %s"),
}

func keyCalled(name, purpose string) phrase.Phrase {
	if form, known := keysCalled[purpose]; known {
		return phrase.Of(form, name)
	}
	return phrase.Of("the key %s (purpose: %s)", name, purpose)
}

func keyRows(name, purpose string) []request.Row {
	return []request.Row{request.Fact("Key", name), purposeRow(purpose)}
}

func purposeRow(purpose string) request.Row {
	return request.Fact("Purpose", phrase.Term{Set: "purpose.", Code: purpose, English: keys.DisplayPurpose(purpose)})
}

func versionRows(k keys.Key, v keys.Version) []request.Row {
	return append(keyRows(k.Name, k.Purpose), request.Fact("Version", v.Number))
}

// unknownKey is the assessment after a failure to find a key. A key that the viewer may not read is reported as missing, too.
func unknownKey(err error) (request.Assessment, error) {
	if !refusal.Is(err, refusal.NoSuchItem) {
		return request.Assessment{}, err
	}
	return request.Assessment{Warnings: []phrase.Phrase{phrase.Of("the server did not say whom this affects")}}, nil
}

// assessImpact tells what and whom it would stop to take a version of a key out of use.
func (d *Describer) assessImpact(ctx context.Context, v request.Viewer, clusterKey string, stop keys.Stop) (request.Assessment, error) {
	k, err := d.Keys.FindFor(ctx, v.Principal, clusterKey)
	if err != nil {
		return unknownKey(err)
	}

	version, _ := k.Named(clusterKey)
	a := request.Assessment{Rows: versionRows(k, version)}
	if v.Decided {
		return a, nil
	}

	lastUses, err := d.Keys.Activity.LastUses(ctx, [][32]byte{version.Hash()})
	if err != nil {
		return a, err
	}
	if last := lastUses[version.Hash()]; !last.IsZero() {
		a.Rows = append(a.Rows, request.Fact("Last used", last))
	}

	impact, err := d.Keys.Impact(ctx, v.Principal, k, version, stop)
	if err != nil {
		return a, err
	}
	if len(impact.Users) == 0 {
		a.Rows = append(a.Rows, request.Fact("Recent use", phrase.Of("Not used in the last 30 days.")))
	}

	a.Warnings = ImpactWarnings(k.Name, impact)
	return a, nil
}

// ImpactWarnings puts the impact on a key into words.
func ImpactWarnings(key string, impact keys.Impact) []phrase.Phrase {
	const shownUsers = 10

	warnings := impact.Effects
	for _, u := range impact.Users[:min(len(impact.Users), shownUsers)] {
		times := phrase.Count(int(u.Count), "%s time", "%s times")
		warnings = append(warnings,
			phrase.Of("%s used it %s in the last 30 days, most recently at %s", userInWords(u.Requester), times, u.Last))
	}

	if more := len(impact.Users) - shownUsers; more > 0 {
		warnings = append(warnings,
			phrase.Of("more requesters: %s; chancery audit list --key %s --summary lists all", strconv.Itoa(more), key))
	}
	return warnings
}

// userInWords also names the server's own uses of a key, such as "crl".
func userInWords(requester string) phrase.Phrase {
	if words := requesters.InWords(requester); words.String() != requester {
		return words
	}
	return phrase.Of("%s", phrase.Term{Set: "user.", Code: requester})
}

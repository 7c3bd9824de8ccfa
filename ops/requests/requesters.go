package requests

import (
	"fmt"
	"slices"

	"chancery/admin/policy"
	"chancery/admin/requesters"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/enrol/devices"
	"chancery/enrol/mounts"
	"chancery/kms"
	"chancery/signing"
	"chancery/sshca"
)

// requesterLists returns the lists of requesters in a policy. A policy that cannot be read has none, and is reported for that.
func requesterLists(kind, name string, text []byte) []requesters.List {
	var document interface{ RequesterLists() []requesters.List }
	var err error
	switch kind {
	case ca.ProfilePolicy:
		document, err = certprofile.Read(name, text)
	case signing.PolicyKind:
		document, err = signing.ReadPolicy(text)
	case kms.PolicyKind:
		document, err = kms.ReadPolicy(text)
	case mounts.PolicyKind:
		document, err = mounts.ReadMount(name, text)
	case devices.PolicyKind:
		document, err = devices.Read(name, text)
	case sshca.PolicyKind:
		document, err = sshca.Read(name, text)
	default:
		return nil
	}
	if err != nil {
		return nil
	}
	return document.RequesterLists()
}

// RequesterMistakes returns the patterns of requesters in a policy that match nobody.
func RequesterMistakes(kind, name string, text []byte) []requesters.Mistake {
	return requesters.Mistakes(requesterLists(kind, name, text)...)
}

// checkRequesters refuses a change that adds a pattern which matches nobody. One that is in force in the same list may stay, so
// that it does not hold up a rotation or an urgent change. The health report names it until it is gone.
func checkRequesters(now *policy.Set, changes []policy.Change) error {
	for _, c := range changes {
		current, _ := now.Find(c.Kind, c.Name)
		inForce := RequesterMistakes(c.Kind, c.Name, current.JSON)

		for _, mistake := range RequesterMistakes(c.Kind, c.Name, c.Document) {
			if !slices.Contains(inForce, mistake) {
				return fmt.Errorf("%s %s: %w", c.Kind, c.Name, mistake)
			}
		}
	}
	return nil
}

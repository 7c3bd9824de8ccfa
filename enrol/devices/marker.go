package devices

import (
	"regexp"
	"slices"
	"strings"

	"chancery/internal/dn"
)

// renewalMarker matches the text by which a device manager finds the certificates that it must renew: the identifier of the
// configuration profile, which is a UUID. Jamf calls it $PROFILE_IDENTIFIER (SCEPman's guide to Jamf Pro, "Computers"). Fleet
// writes "fleet-" before its own, which may begin with a letter (FleetVarSCEPRenewalID in github.com/fleetdm/fleet).
var renewalMarker = regexp.MustCompile(`^(fleet-[a-z]?)?[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)

func isMarkerOU(a dn.Attribute) bool { return a.Type == "OU" && renewalMarker.MatchString(a.Value) }

// withoutMarker returns what a device asks for without its renewal marker, which the manager does not tell the webhook, and which
// so cannot be in the invitation. The profile and the rules of the provisioner still see it.
//
// The marker is one OU, or follows the invited CN after a space. A CN that is only a UUID is never taken for a marker, because devices are
// known by such CNs, and a server may go by either of two CNs.
func (id Identity) withoutMarker(invited Identity) Identity {
	// Officers who have written the marker into jamf.names allow that one alone.
	if slices.ContainsFunc(invited.Subject, isMarkerOU) || len(id.Subject.Values(dn.CN)) > 1 {
		return id
	}

	subject := slices.Clone(id.Subject)
	if at := slices.IndexFunc(subject, isMarkerOU); at >= 0 {
		return Identity{Names: id.Names, Subject: slices.Delete(subject, at, at+1)}
	}

	for i, a := range subject {
		space := strings.LastIndexByte(a.Value, ' ')
		endsInMarker := a.Type == dn.CN && space > 0 && renewalMarker.MatchString(a.Value[space+1:])
		if endsInMarker && !slices.Contains(invited.Subject, a) {
			subject[i].Value = a.Value[:space]
			break
		}
	}

	return Identity{Names: id.Names, Subject: subject}
}

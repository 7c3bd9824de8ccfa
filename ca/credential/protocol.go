package credential

import (
	"slices"
	"strings"

	"chancery/audit"
)

// Protocol is the way by which a certificate was issued. Its text tells the holder where to ask for the next certificate.
type Protocol string

// The protocols.
const (
	Direct        Protocol = "it was issued to a registration officer; renew it at POST /api/v1/renew"
	ACME          Protocol = "it was issued through ACME; renew it with its ACME client"
	Program       Protocol = "it was issued after a login or at a PKI mount; request the next certificate there"
	Device        Protocol = "it was issued by EST or SCEP; renew it there"
	DeviceAccount Protocol = "it was issued by EST or SCEP to a service account; send its API token there for the next one"
	OwnServer     Protocol = "it is the CA server's own certificate, which the server renews itself"
	Unknown       Protocol = "it was not issued in a way that lets it renew itself; request a new one"
)

// ProvisionerFact names the fact, in a certificate's evidence, that says which provisioner of devices admitted it.
const ProvisionerFact = "enrolment"

// MountFact names the fact, in a certificate's evidence, that says which audit log entry put its PKI mount into force.
const MountFact = "mount-entry"

// RenewalPrefix begins the requester of a certificate that renewed itself at the API. The serial of the previous one follows.
const RenewalPrefix = "renewal:"

// directRequests are the prefixes of the fact "request" at the protocols that a registration officer uses. Certificates of all releases
// have them in their evidence, so they cannot change.
var directRequests = []string{"POST /api/v1/certificates by ", "cfssl sign by ", "the console, by ", "by the officers' grant, "}

// directRequesters are the kinds of requesters whose certificates may outlast their access: users and service accounts. A pod or job is not
// among them, since it can log in again.
var directRequesters = []string{"api", "admin-token", "officer", "oidc", "machine"}

// protocolOf returns the protocol of a certificate. For a renewal at the API, that is the protocol of the first certificate of its renewal
// chain. Whatever is not recognized is [Unknown], which no rule allows.
func protocolOf(requester string, evidence audit.Evidence, origin Origin) Protocol {
	renewed := strings.HasPrefix(requester, RenewalPrefix)
	if renewed {
		requester = origin.Requester
	}
	kind, _, _ := strings.Cut(requester, ":")
	byProvisioner := evidence.All(ProvisionerFact) != nil
	byDevice := kind == "est" || kind == "scep"

	// A renewal's evidence describes the renewal and not the first request, so only the first requester counts for it.
	askedDirectly := renewed || isDirectRequest(evidence)

	switch {
	case kind == "acme":
		return ACME
	case kind == "server":
		return OwnServer
	case kind == "login" || evidence.All(MountFact) != nil:
		return Program
	case byProvisioner && byDevice:
		return Device
	case byProvisioner:
		return DeviceAccount
	case renewed && requester == UnknownRequester:
		return Direct
	case slices.Contains(directRequesters, kind) && askedDirectly:
		return Direct
	}
	return Unknown
}

// isDirectRequest reports whether evidence comes from a registration officer's request. A certificate without evidence counts as such a
// request, because every other protocol has always kept some.
func isDirectRequest(evidence audit.Evidence) bool {
	request := strings.Join(evidence.All("request"), "")
	begins := func(prefix string) bool { return strings.HasPrefix(request, prefix) }
	return len(evidence) == 0 || slices.ContainsFunc(directRequests, begins)
}

package egress

import (
	"net/netip"
	"net/url"
	"slices"
)

// awsCredentials are the addresses at which AWS hands out the credentials of an instance, of an ECS task and of an EKS pod
// (aws-sdk-go-v2: feature/ec2/imds/api_client.go and config/resolve_credentials.go).
var awsCredentials = addrs("169.254.169.254", "fd00:ec2::254", "169.254.170.2", "169.254.170.23", "fd00:ec2::23")

// ForAWSCredentials returns the only kind of guard that may reach a metadata service, and only the services of AWS. It must get no URL but
// the URLs that AWS's library takes from the process's own variables and files. The operator sets these, so all other networks are allowed
// too. The roots and the proxy stay the same.
func (g *Guard) ForAWSCredentials() *Guard {
	open := *g
	open.Policy = Policy{Allow: everywhere, Listen: g.Listen, allowAWSCredentials: true}
	open.Remedy = ""
	if g.Proxy == nil {
		return &open
	}

	// A proxy would answer with the credentials of its own machine.
	open.Proxy = func(target *url.URL) (*url.URL, error) {
		if address, err := netip.ParseAddr(target.Hostname()); err == nil && slices.Contains(awsCredentials, address) {
			return nil, nil
		}
		return g.Proxy(target)
	}
	return &open
}

package ca

// Hierarchy decides on the certificates of CAs: new issuers, cross-certificates, and CAs whose keys are elsewhere. It is to them
// what [Authority.Prepare] is to requests, and [Authority.Issue] signs what it has prepared. Officers decide on each, by a grant
// or by a standing approval.
//
// It is in this package because it makes a [Prepared]. If another package could make a Prepared, it could skip the checks.
type Hierarchy struct {
	cfg       *Config
	registry  *Registry
	authority *Authority
}

package signing

import (
	"chancery/feature"
)

// Feature declares the signing of files and digests, and timestamps.
func Feature() feature.Declaration {
	return feature.Declaration{
		Name:        feature.Signing,
		Profiles:    []string{"code-signing", "document-signing", "time-stamping"},
		PolicyKinds: []feature.PolicyKind{policyKind()},
		Records:     records(),
	}
}

// Running returns what the feature does in a server.
func (s *Signer) Running() feature.Running {
	return feature.Running{
		Name:   feature.Signing,
		Health: s.healthCheck(),
	}
}

package sshca

import (
	"chancery/feature"
)

// Feature declares SSH certificates.
func Feature() feature.Declaration {
	return feature.Declaration{
		Name: feature.SSH,
	}
}

// Running returns what the feature does in a server.
func (s *Service) Running() feature.Running {
	return feature.Running{
		Name: feature.SSH,
	}
}

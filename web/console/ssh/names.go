package ssh

import (
	"context"

	"chancery/api/rbac"
	"chancery/sshca"
)

// Names implements [services.SSHNames], so that the pages of the audit log need not depend on this feature.
type Names struct {
	Certificates interface {
		BySerial(ctx context.Context, serial sshca.Serial) (sshca.Certificate, error)
	}
}

// Principals returns the principals of the certificate with a serial, and the resource that a reader needs access to.
func (n Names) Principals(ctx context.Context, text string) ([]string, rbac.Resource, error) {
	serial, err := sshca.ParseSerial(text)
	if err != nil {
		return nil, rbac.Resource{}, err
	}

	c, err := n.Certificates.BySerial(ctx, serial)
	if err != nil {
		return nil, rbac.Resource{}, err
	}
	return c.ValidPrincipals, c.Resource(), nil
}

// Package wiring builds the parts of the console that every CA has, for the server and for the fixture of the tests.
package wiring

import (
	"chancery/ops/requests"
	"chancery/web/console"
	"chancery/web/console/account"
	"chancery/web/console/algorithms"
	"chancery/web/console/approvals"
	"chancery/web/console/auditlog"
	"chancery/web/console/backups"
	"chancery/web/console/cas"
	"chancery/web/console/certificates"
	"chancery/web/console/connect"
	"chancery/web/console/downloads"
	"chancery/web/console/endpoints"
	"chancery/web/console/evidence"
	"chancery/web/console/hsms"
	"chancery/web/console/issue"
	"chancery/web/console/keys"
	"chancery/web/console/logins"
	"chancery/web/console/officers"
	"chancery/web/console/overview"
	"chancery/web/console/policies"
	"chancery/web/console/serviceaccounts"
	"chancery/web/console/services"
	"chancery/web/console/settings"
	"chancery/web/console/signencrypt"
)

// Services is everything that the parts need.
type Services struct {
	*services.Core

	// The types of these services belong to features, so they cannot be in Core.
	Signer     signencrypt.Signer
	Cipher     signencrypt.Cipher
	Encryption keys.Encryption
}

// Drafts returns the service with which pages draft requests to the officers.
func (s *Services) Drafts() *approvals.Drafts {
	return &approvals.Drafts{Approvals: s.Approvals, Acts: s.Acts}
}

// Reader returns the service with which pages show entries of the audit log.
func (s *Services) Reader() *auditlog.Reader { return &auditlog.Reader{Core: s.Core} }

// Parts returns the parts that belong to no feature, except sign-in, which has settings of its own.
// Ctrl-K lists its results in this order.
func (s *Services) Parts() []console.Handlers {
	drafts := s.Drafts()
	reader := s.Reader()

	return []console.Handlers{
		&overview.Handlers{Core: s.Core},
		&certificates.Handlers{Core: s.Core, Drafts: drafts},
		&issue.Handlers{RA: s.RA, Registry: s.Registry, Catalog: s.Catalog, Drafts: drafts},
		&endpoints.Handlers{Core: s.Core},
		&algorithms.Handlers{Core: s.Core},
		&hsms.Handlers{Core: s.Core, Ledger: reader, Drafts: drafts, Activity: &hsms.Activity{}},
		&keys.Handlers{Core: s.Core, Ledger: reader, Drafts: drafts, Encryption: s.Encryption},
		&cas.Handlers{Core: s.Core, Ledger: reader, Drafts: drafts},
		&backups.Handlers{Core: s.Core, Ledger: reader, Drafts: drafts},
		&policies.Handlers{
			Core: s.Core, Drafts: drafts, Kinds: requests.PolicyKinds(s.Features), Withheld: s.Features.WithheldProfiles(s.On),
		},
		&auditlog.Handlers{Core: s.Core, Ledger: reader},
		&evidence.Handlers{Core: s.Core},
		&approvals.Handlers{Core: s.Core, Ledger: reader, Drafts: drafts},
		&officers.Handlers{Core: s.Core, Ledger: reader, Drafts: drafts},
		&serviceaccounts.Handlers{Core: s.Core, Drafts: drafts},
		&connect.Handlers{Core: s.Core, Drafts: drafts},
		&signencrypt.Handlers{Core: s.Core, Signer: s.Signer, Cipher: s.Cipher},
		&settings.Handlers{Core: s.Core},
		&downloads.Handlers{},
		&logins.Handlers{Core: s.Core},
		&account.Handlers{Core: s.Core, Drafts: drafts},
	}
}

package server

import (
	"context"
	"time"

	"chancery/dbstore/tables"
	"chancery/feature"
	"chancery/sshca"
	"chancery/web"
	"chancery/web/console"
	sshpages "chancery/web/console/ssh"
	"chancery/web/console/wiring"
	sshrest "chancery/web/rest/ssh"
)

func (s *servingCA) buildSSH(context.Context) (servedFeature, error) {
	cfg := sshca.Config{
		Keys: s.hsm, Ledger: s.ledger, Storage: s.db.SSHCertificates(), Revocations: s.otherKinds.revoked, Invitations: s.devices,
		Policies: s.policies, BlockedKey: s.db.CA().BlockedKey, Workloads: s.workloads,
		Dev: s.dev, Now: time.Now, Log: s.log,
	}
	if s.shortcuts != nil {
		cfg.Generate = s.shortcuts.generateOnce
	}
	s.ssh = sshca.New(cfg)
	s.otherKinds.service = s.ssh

	handlers := func(shared *wiring.Services) ([]web.Handlers, []console.Handlers) {
		rest := []web.Handlers{&sshrest.Handlers{Issuer: s.ssh, Inventory: s.ssh, CAs: s.ssh, HasKeys: sshca.AnyKey(s.hsm.Keys())}}
		pages := &sshpages.Handlers{
			Core: shared.Core, SSH: s.ssh, Invitations: s.devices, Refusals: s.workloads.Refusals, Drafts: shared.Drafts(),
		}
		return rest, []console.Handlers{pages}
	}
	return servedFeature{Running: s.ssh.Running(), handlers: handlers}, nil
}

func storedSSH(db *tables.Store, o *otherKinds) feature.Stored {
	return sshca.Stored(db.SSHCertificates(), o.revoked)
}

// otherKinds are the certificates that are not X.509, that is, SSH certificates. A key that is stolen is stolen for all kinds, so the CA
// asks them before it is serving, and whether their feature is on or not.
type otherKinds struct {
	revoked *sshca.Revocations
	service *sshca.Service // nil until the CA serves
}

// otherKindsIn only reads, from a database that does not grow.
func otherKindsIn(db *tables.Store) *otherKinds {
	return &otherKinds{revoked: sshca.RevocationsIn(db.SSHCertificates().Revocations)}
}

func (s *storage) followOtherKinds() *otherKinds {
	return &otherKinds{revoked: sshca.NewRevocations(s.ledger, s.db.SSHCertificates().Revocations)}
}

// revokeWithKeys revokes the certificates of stolen keys. Only a serving CA does that on request.
func (o *otherKinds) revokeWithKeys(ctx context.Context, keys map[[32]byte]bool, requester, reason string) (int, error) {
	if o.service == nil {
		return 0, nil
	}
	return o.service.RevokeWithKeys(ctx, keys, requester, reason)
}

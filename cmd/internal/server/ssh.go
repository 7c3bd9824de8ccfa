package server

import (
	"context"
	"time"

	"chancery/sshca"
	"chancery/web"
	"chancery/web/console"
	sshpages "chancery/web/console/ssh"
	sshrest "chancery/web/rest/ssh"
)

func (s *servingCA) buildSSH(context.Context) (servedFeature, error) {
	cfg := sshca.Config{
		Keys: s.hsm, Ledger: s.ledger, Storage: s.db.SSHCertificates(), Revocations: s.sshRevoked, Invitations: s.devices,
		Policies: s.policies.InForce, BlockedKey: s.db.CA().BlockedKey, Record: s.workloads.Record,
		Dev: s.dev, Now: time.Now, Log: s.log,
	}
	if s.shortcuts != nil {
		cfg.Generate = s.shortcuts.generateOnce
	}
	s.ssh = sshca.New(cfg)
	s.revokeSSH = s.ssh.RevokeWithKeys

	faces := func(parts *consoleParts) ([]web.Face, []console.Face) {
		api := []web.Face{&sshrest.Face{Issuer: s.ssh, Inventory: s.ssh, CAs: s.ssh, HasKeys: sshca.AnyKey(s.hsm.Keys())}}
		return api, []console.Face{&sshpages.Pages{SSH: s.ssh, Planner: s.connections, Drafts: parts.drafts}}
	}
	return servedFeature{Running: s.ssh.Running(), faces: faces}, nil
}

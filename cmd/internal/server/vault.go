package server

import (
	"context"
	"crypto/x509"
	"net/http"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/enrol/mounts"
	"chancery/feature"
	"chancery/web"
	"chancery/web/compat/gateway"
	"chancery/web/compat/vault"
	"chancery/web/console"
	authpages "chancery/web/console/auth"
	"chancery/web/console/wiring"
	authrest "chancery/web/rest/auth"
)

func (s *servingCA) buildVault(context.Context) (servedFeature, error) {
	s.mounts = mounts.New(mounts.Config{
		CA: s.authority, Revoker: s.revoker, Publisher: s.crls,
		Policies: s.policies, Accounts: s.db.ServiceAccounts(), KeyAt: s.encryption.KeyAt, Dev: s.dev, Now: time.Now,
	})

	handlers := func(*wiring.Services) ([]web.Handlers, []console.Handlers) {
		api := []web.Handlers{
			&web.Mount{Prefix: vault.Prefix, Handler: vault.Handler(s.gateway()), Methods: []string{vault.MethodList}},
			&authrest.Handlers{Workloads: s.workloads, Mounts: s.mounts.Mounts},
		}
		return api, []console.Handlers{&authpages.Handlers{Workloads: s.workloads, Mounts: s.mounts.Mounts}}
	}

	besides := mounts.API{
		LoginFailures: s.workloads.Failures,
		LoginsOn:      s.on.Has(feature.Logins),
		Purposes: []audit.Purpose{
			audit.PurposeEncryption, audit.PurposeDecrypt, audit.PurposeDigest, audit.PurposeSSHUser, audit.PurposeSSHHost,
		},
	}
	return servedFeature{Running: s.mounts.Running(besides), handlers: handlers}, nil
}

// gateway returns the services that the protocols of other products use. They are part of the HTTP server, and ask it only when a request
// comes.
func (s *servingCA) gateway() *gateway.Backend {
	return &gateway.Backend{
		Features:   s.on,
		Encryption: s.encryption, Signer: s.files, ServiceAccounts: s.serviceAccounts, Tokens: s.workloads, Mounts: s.mounts, SSH: s.ssh,
		Refused: s.ledger.Refused, Bodies: s.bodies, Timeout: s.cfg.Encryption.RequestTime(), Log: s.log,
		Ready:         func(ctx context.Context) error { return s.edge.Ready(ctx) },
		ByCertificate: func(r *http.Request) (admin.Principal, *x509.Certificate, error) { return s.edge.ByCertificate(r) },
	}
}

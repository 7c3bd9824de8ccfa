package server

import (
	"context"
	"time"

	"chancery/kms"
	"chancery/web"
	"chancery/web/compat/aws"
	"chancery/web/compat/gateway"
	"chancery/web/compat/xks"
	"chancery/web/console"
	encryptionpages "chancery/web/console/encryption"
	"chancery/web/console/wiring"
	encryptionrest "chancery/web/rest/encryption"
)

func (s *openCA) newEncryption() *kms.Service {
	return kms.New(kms.Config{
		Cluster:    s.hsm,
		Ledger:     s.ledger,
		Entries:    s.db.Searched(),
		Events:     s.db.Events,
		Storage:    s.db.Encryption(),
		Decisions:  s.db,
		Policies:   s.policies,
		Recipients: s.hsm.Backups.Recipients,
		Recoveries: s.db.Recoveries,
		Dev:        s.dev,
		Now:        time.Now,
	})
}

// protectsData says why data may still depend on a key, or returns "".
func (s *openCA) protectsData(name string) string {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := s.encryption.CheckDestroy(ctx, name); err != nil {
		return err.Error()
	}
	return ""
}

func (s *servingCA) buildEncryption(context.Context) (servedFeature, error) {
	handlers := func(shared *wiring.Services) ([]web.Handlers, []console.Handlers) {
		backend := s.gateway()
		api := []web.Handlers{
			&encryptionrest.Handlers{
				Service: s.encryption, Tenants: s.encryption.Tenants, Objects: s.encryption.Objects,
				Media: kms.Media{Service: s.encryption},
			},
			&gateway.Root{Handler: aws.Handler(backend)},
			&web.Mount{Prefix: xks.Prefix, Handler: xks.Handler(backend, s.hsm.HSMs)},
		}

		pages := &encryptionpages.Handlers{
			Core: shared.Core, Service: s.encryption, Tenants: s.encryption.Tenants, Proof: s.auditLog.FreshUseBundle,
			NewToken: s.serviceAccounts.NewToken,
		}
		return api, []console.Handlers{pages}
	}

	return servedFeature{Running: s.encryption.Running(), handlers: handlers}, nil
}

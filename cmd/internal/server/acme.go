package server

import (
	"context"
	"errors"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/cmd/internal/config"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/internal/exit"
	"chancery/web"
	"chancery/web/console"
	acmepages "chancery/web/console/acme"
	"chancery/web/console/wiring"
	acmerest "chancery/web/rest/acme"
)

func (s *servingCA) buildACME(ctx context.Context) (_ servedFeature, err error) {
	if s.acme, err = s.newACME(ctx); err != nil {
		return servedFeature{}, err
	}

	handlers := func(shared *wiring.Services) ([]web.Handlers, []console.Handlers) {
		api := []web.Handlers{&acmerest.Handlers{Records: s.db.ACME(), Office: s.acme.Office}}
		return api, []console.Handlers{&acmepages.Handlers{Core: shared.Core, Records: s.db.ACME(), Office: s.acme.Office}}
	}
	return servedFeature{Running: s.acme.Running(), handlers: handlers}, nil
}

// acmeNames returns the names that the default provisioner allows until officers define it.
func (n *node) acmeNames() acme.Names {
	return acme.Names{Permit: n.cfg.ACME.Names.Permit, Deny: n.cfg.ACME.Names.Deny}
}

func (s *servingCA) newACME(ctx context.Context) (*acme.Server, error) {
	nonceKey, err := s.nonceKey(ctx)
	if err != nil {
		return nil, err
	}

	v := s.cfg.ACME.Validation
	allow, err := config.ValidationNetworks("allow_networks", v.AllowNetworks)
	if err != nil {
		return nil, err
	}

	deny, err := config.ValidationNetworks("deny_networks", v.DenyNetworks)
	if err != nil {
		return nil, err
	}

	earlier, err := s.earlierURLs(ctx)
	if err != nil {
		return nil, err
	}

	return acme.New(acme.Config{
		PublicURL:    s.cfg.PublicURL,
		EarlierURLs:  earlier,
		Authority:    acme.FromCA(s.authority, s.revoker),
		Ledger:       s.ledger,
		Storage:      s.db.ACME().Storage(),
		NonceKey:     nonceKey,
		Admission:    s.authority,
		CheckKey:     s.credentials.CheckKey,
		Creators:     s.workloads,
		Log:          s.log,
		Provisioner:  acme.ProvisionersIn(s.policies),
		Reservations: acme.ReservationsIn(s.policies),
		Names:        s.acmeNames(),
		Validation: validation.Config{
			HTTPPort:            uint16(v.HTTPPort),
			TLSPort:             uint16(v.TLSPort),
			Resolvers:           v.Resolvers,
			AllowNetworks:       allow,
			DenyNetworks:        deny,
			DenyAddrs:           ownAddresses(s.listeners),
			LocalhostToLoopback: s.dev,
		},
	})
}

// nonceKey returns the key of ACME nonces, the same on all nodes: from the HSMs where the configuration says so, otherwise
// from the database. A node whose HSMs are unavailable uses the latter: nonces given out before are then refused once, and
// clients retry (RFC 8555 §6.5).
func (s *storage) nonceKey(ctx context.Context) ([]byte, error) {
	if name := s.cfg.ACME.NonceSecret; name != "" && s.on.Has(feature.ACME) {
		k, err := s.hsm.KeyInAnyState(name) // a disabled key must not keep the server down
		if err != nil {
			return nil, exit.Errorf(exit.Config,
				"acme.nonce_secret: %w; ask for it: chancery key create %s --purpose secret --algorithm HMAC-256", err, name)
		}

		secret, err := k.Secret(ctx, "acme/nonces", "node:"+s.cfg.NodeID)
		switch {
		case err == nil:
			return secret[:], nil
		case errors.Is(err, hsmstore.ErrRefused):
			return nil, exit.Errorf(exit.Config, "acme.nonce_secret: %w", err)
		}

		s.log.Warn("using the ACME nonce key from the database until the next start", "key", name, "err", err)
	}

	return s.setting(ctx, "nonce-key", func() ([]byte, error) { return random(32), nil })
}

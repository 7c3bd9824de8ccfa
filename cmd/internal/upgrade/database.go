package upgrade

import (
	"context"
	"errors"
	"strings"

	"chancery/cmd/internal/config"
	"chancery/dbstore"
	"chancery/dbstore/protection"
	"chancery/dbstore/tables"
)

// TLSStep returns the required step for a URL that has connected without verified TLS so far, or "". It needs no database, because this
// program may be unable to connect until the step is taken.
func TLSStep(cfg *config.Config) string {
	if !dbstore.DefaultsToVerifiedTLS(cfg.Database) {
		return ""
	}
	return "Add sslmode=verify-full&sslrootcert=FILE to the database URL, or choose another sslmode there. " +
		"Without a mode, a remote database now needs verified TLS; see docs/operating/high-availability.md#postgresql"
}

func (c *check) databaseTLS() {
	step := TLSStep(c.cfg)
	add(&c.Required, step != "", "%s", step)
}

func (c *check) readProtection(ctx context.Context, db *tables.Store) error {
	secret, err := c.cfg.DatabaseSecret()
	if err != nil {
		return err
	}
	c.lacksSecret = secret == nil

	state, err := db.ProtectionBy(ctx, secret)
	if err != nil && !errors.Is(err, protection.ErrOtherSecret) {
		return err
	}
	c.unprotected = err == nil && !state.Protected()

	c.runningNodes, err = db.RunningNodes(ctx)
	return err
}

// databaseSecret requires the secret on PostgreSQL, where a node cannot know whether it is the only one.
func (c *check) databaseSecret() {
	if strings.HasPrefix(c.cfg.Database, "sqlite:") {
		return
	}

	add(&c.Required, c.lacksSecret && c.unprotected, "Give every node the same database secret, and restart each. Create it once "+
		"with openssl rand -hex 32, and put it into %s, readable only by the server's user", c.cfg.SecretFile())
	add(&c.Required, c.lacksSecret && !c.unprotected, "Copy the database secret from another node to %s", c.cfg.SecretFile())
	add(&c.Required, !c.lacksSecret && c.unprotected && c.runningNodes > 1,
		"Restart every node with this node's database secret, or stop the other nodes. The database is not protected yet")
	add(&c.After, c.unprotected && (c.cfg.CfsslAuth || c.ExternalKeys) && c.Migration > 200, // from030 has the step for older ones
		"Replace external account keys and cfssl_auth tokens, which the database and its copies have held in plaintext")
}

package dbstore

import (
	"crypto/tls"
	"fmt"
	"net/netip"
	"strings"

	"github.com/jackc/pgx/v5"
)

// Exposed reports which connections to PostgreSQL could be intercepted or impersonated. Without sslmode the client falls back
// to clear text if the server has no TLS, and accepts any certificate.
func Exposed(dsn string) []string {
	c, err := pgx.ParseConfig(dsn)
	if err != nil {
		return nil // openPool has already reported it
	}

	open := ""
	look := func(host string, t *tls.Config) {
		// With verify-ca, pgx checks the chain in a function of its own.
		if remote(host) && (t == nil || t.InsecureSkipVerify && t.VerifyPeerCertificate == nil && t.VerifyConnection == nil) {
			open = host
		}
	}

	look(c.Host, c.TLSConfig)
	for _, f := range c.Fallbacks {
		look(f.Host, f.TLSConfig)
	}
	if open == "" {
		return nil
	}

	return []string{
		fmt.Sprintf(
			"the identity of the PostgreSQL server %s is not verified, and the connection may be in clear text: "+
				"add ?sslmode=verify-full&sslrootcert=FILE to the database URL", open),
	}
}

// remote reports whether a host is reached over a network, and not by a socket or within this machine.
func remote(host string) bool {
	if strings.HasPrefix(host, "/") || strings.HasPrefix(host, "@") || host == "localhost" {
		return false
	}
	a, err := netip.ParseAddr(host)
	return err != nil || !a.IsLoopback()
}

package dbstore

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// parseURL reads the URL of a PostgreSQL database for every connection that we make. If it names a remote host and no sslmode, the mode is
// verify-full, whatever PGSSLMODE says. libpq's default would accept any certificate, and fall back to plaintext.
func parseURL(dsn string) (*pgx.ConnConfig, error) {
	if !DefaultsToVerifiedTLS(dsn) {
		return pgx.ParseConfig(dsn)
	}

	separator := "?"
	if splitURL(dsn).hasQuery {
		separator = "&"
	}
	return pgx.ParseConfig(strings.TrimRight(dsn, "&") + separator + "sslmode=verify-full")
}

// DefaultsToVerifiedTLS reports whether a database URL names a remote PostgreSQL host and no sslmode.
func DefaultsToVerifiedTLS(dsn string) bool {
	if splitURL(dsn).parameters.Get("sslmode") != "" {
		return false
	}

	c, err := pgx.ParseConfig(dsn)
	return err == nil && remoteHost(c, func(*tls.Config) bool { return true }) != ""
}

// UnverifiedHost returns a remote host for which a database URL chooses a weaker sslmode than verify-full, or "".
func UnverifiedHost(dsn string) string {
	c, err := parseURL(dsn)
	if err != nil {
		return "" // SQLite, or a URL with which nothing connects
	}
	return remoteHost(c, func(t *tls.Config) bool { return t == nil || t.InsecureSkipVerify })
}

// remoteHost returns the first remote host whose TLS configuration matches, or "". The configuration is nil for plaintext.
func remoteHost(c *pgx.ConnConfig, matches func(*tls.Config) bool) string {
	attempts := append([]*pgconn.FallbackConfig{{Host: c.Host, TLSConfig: c.TLSConfig}}, c.Fallbacks...)
	for _, attempt := range attempts {
		if isRemote(attempt.Host) && matches(attempt.TLSConfig) {
			return attempt.Host
		}
	}
	return ""
}

// isRemote reports whether a host is reached over a network, and not by a socket or within this machine.
func isRemote(host string) bool {
	if strings.HasPrefix(host, "/") || strings.HasPrefix(host, "@") || host == "localhost" {
		return false
	}
	a, err := netip.ParseAddr(host)
	return err != nil || !a.IsLoopback()
}

// IsWrongPassword reports whether a login was refused with invalid_password (PostgreSQL manual, appendix A). PgBouncer gives each of its
// own errors the code of protocol_violation, so only the text tells (disconnect_client in its objects.c).
func IsWrongPassword(err error) bool {
	refused, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (refused.Code == "28P01" || refused.Code == "08P01" && strings.Contains(refused.Message, "authentication failed"))
}

// explainConnection is [withoutSecret]. It adds a remedy if a server was reached, and refuses the password or lacks the verified TLS that
// its URL implies.
func explainConnection(dsn string, err error) error {
	if IsWrongPassword(err) && !HasPassword(dsn) {
		return fmt.Errorf("%w; %s", withoutSecret(err), PasswordAdvice)
	}

	_, unreachable := errors.AsType[*net.OpError](err)
	_, unresolved := errors.AsType[*net.DNSError](err)
	_, refusedAfterTLS := errors.AsType[*pgconn.PgError](err)
	_, failedToConnect := errors.AsType[*pgconn.ConnectError](err)
	loggedIn := errors.Is(err, pgconn.ErrReadOnlyConnection) || errors.Is(err, errNoSession)

	isHandshake := failedToConnect && !unreachable && !unresolved && !refusedAfterTLS && !loggedIn
	if !isHandshake || !DefaultsToVerifiedTLS(dsn) {
		return withoutSecret(err)
	}
	return fmt.Errorf("%w; a remote database needs verified TLS, so turn on its TLS and name its CA with ?sslrootcert=FILE in the URL, "+
		"or choose another sslmode there", withoutSecret(err))
}

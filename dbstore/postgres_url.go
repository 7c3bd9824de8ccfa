package dbstore

import (
	"net/url"
	"strings"
)

// PasswordAdvice says where the password of a PostgreSQL database belongs.
const PasswordAdvice = "put the line *:*:*:ROLE:PASSWORD in the .pgpass file of the server's user, who must own it with mode 0600 " +
	"(usually /var/lib/chancery/.pgpass)"

// currentPassword is the advice for a running node whose password has been changed.
const currentPassword = "the database password is wrong; correct .pgpass, which needs no restart, or the URL or PGPASSWORD, which do"

// urlParts are those parts of a database URL that pgx's result no longer tells apart from its defaults.
type urlParts struct {
	user       string // with the password, if there is one
	hasQuery   bool
	parameters url.Values
}

// splitURL splits as libpq and pgx do: a question mark in the password does not begin the query.
func splitURL(dsn string) (parts urlParts) {
	_, rest, _ := strings.Cut(dsn, "://")
	if at := strings.IndexAny(rest, "@/"); at >= 0 && rest[at] == '@' {
		parts.user = rest[:at]
		rest = rest[at+1:]
	}

	_, query, hasQuery := strings.Cut(rest, "?")
	parts.hasQuery = hasQuery
	parts.parameters, _ = url.ParseQuery(query) // a parameter that cannot be read chooses nothing
	return parts
}

// HasPassword reports whether a database URL contains a password.
func HasPassword(dsn string) bool {
	parts := splitURL(dsn)
	return strings.Contains(parts.user, ":") || parts.parameters.Has("password")
}

// FilesOf returns the files that a database URL names (PostgreSQL manual, "Parameter Key Words").
func FilesOf(dsn string) (files []string) {
	parameters := splitURL(dsn).parameters
	for _, name := range []string{"sslrootcert", "sslcert", "sslkey", "passfile"} {
		if file := parameters.Get(name); file != "" && file != "system" {
			files = append(files, file)
		}
	}
	return files
}

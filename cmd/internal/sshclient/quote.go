package sshclient

import (
	"strings"
	"unicode"

	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// configEscapes are the escapes that argv_split in OpenSSH's misc.c undoes between double quotes.
var configEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// configWord writes an absolute path as one word of sshd_config or ssh_config.
func configWord(path string) string {
	if !strings.ContainsAny(path, ` "'\#=`) { // before 8.7, OpenSSH also split words at =
		return path
	}
	return `"` + configEscapes.Replace(path) + `"`
}

// expandedWord is [configWord] for RevokedHostKeys, in which ssh expands % and ${NAME} since 9.4 (main in ssh.c).
func expandedWord(path string) string { return configWord(strings.ReplaceAll(path, "%", "%%")) }

// checkNameable refuses a folder that no line of OpenSSH's configuration can name.
func checkNameable(folder string) error {
	if strings.ContainsFunc(folder, unicode.IsControl) || strings.Contains(folder, "${") {
		return exit.Errorf(exit.Usage, "OpenSSH's configuration cannot name %s; choose a folder without ${ and control characters",
			plaintext.Visible(folder))
	}
	return nil
}

package connect

import (
	"path/filepath"
	"strings"

	"chancery/internal/clients"
	"chancery/internal/plaintext"
)

// Snippet is a snippet to paste into a shell, which connects one kind of program.
type Snippet struct {
	Client string `json:"client"`
	Title  string `json:"title"`
	Lines  string `json:"lines"`
	// NeedsClients marks a workflow that needs copied files and CI variables, because the server lacks the package chancery-clients.
	NeedsClients bool `json:"needs_clients,omitzero"`
}

// IsForACME reports whether the lines are for an [ACMEClient].
func (r Snippet) IsForACME() bool {
	return r.Client == "certbot" || strings.HasPrefix(r.Client, "lego")
}

// Site is how programs reach the server.
type Site struct {
	URL, HTTPURL string
	RootSHA256   string
	RootPEM      string
	ForBrowser   bool   // the lines are copied with a button, so they may be long
	BinDir       string // of Chancery's programs; "": they are on the PATH
	HTTP01Port   int    // 0: 80
	DevDir       string // "" in production
	WithoutVault bool   // the server does not serve Vault's API

	Clients clients.Folder // the archives that the server offers for download
}

// Credential is an API token, or the file that has it.
type Credential struct{ Token, File string }

var quote = plaintext.ShellQuote

// NewSnippet joins lines.
func NewSnippet(client, title string, lines ...string) Snippet {
	return Snippet{Client: client, Title: title, Lines: strings.Join(lines, "\n")}
}

// Program returns the quoted path of one of Chancery's programs.
func (s Site) Program(name string) string { return quote(filepath.Join(s.BinDir, name)) }

// AsAdministrator returns a command of chancery for a person who is logged in, or in development for the server's own machine.
func (s Site) AsAdministrator(arguments string) string {
	if s.DevDir != "" {
		arguments += " --dir " + quote(s.DevDir)
	}
	return s.Program("chancery") + " " + arguments
}

// Login returns the line with which one of Chancery's programs logs in as a service account.
func (s Site) Login(program, account string, c Credential) string {
	line := s.Program(program) + " login " + quote(s.URL) + " --fingerprint " + s.RootSHA256 + " --context " + quote(account)
	if c.File != "" {
		return line + " --token-file " + quote(c.File)
	}
	return "echo " + c.Token + " | " + line + " --token-file -"
}

// RootFile is where the lines put the root for the programs of others.
const RootFile = `"$PWD/chancery-root.pem"`

// Bootstrap returns the line that fetches the root into [RootFile].
func (s Site) Bootstrap() string {
	return s.Program("chancery") + " bootstrap --server " + quote(s.HTTPURL) + " --fingerprint " + s.RootSHA256 + " --out chancery-root.pem"
}

// WriteRoot returns the lines that write [RootFile] on a machine that has none of Chancery's programs.
func (s Site) WriteRoot() string { return "cat > chancery-root.pem <<'END'\n" + s.RootPEM + "END" }

// Vault returns the line that points the clients of Vault at the server.
func (s Site) Vault(c Credential) string {
	token := c.Token
	if c.File != "" {
		token = `"$(cat ` + quote(c.File) + `)"`
	}
	return "export VAULT_ADDR=" + quote(s.URL) + " VAULT_CACERT=" + RootFile + " VAULT_TOKEN=" + token
}

// AWS returns the lines that point the clients of AWS KMS at the server.
func (s Site) AWS(account string, c Credential) string {
	return strings.Join([]string{
		s.Bootstrap(),
		s.Login("chancery", account, c),
		"export $(" + s.Program("chancery") + " service-account aws-key --context " + quote(account) + ")",
		"export AWS_ENDPOINT_URL_KMS=" + quote(s.URL) + " AWS_CA_BUNDLE=" + RootFile + " AWS_REGION=us-east-1 AWS_DEFAULT_REGION=us-east-1",
	}, "\n")
}

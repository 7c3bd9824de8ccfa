package kit

import (
	"path/filepath"
	"strings"

	"chancery/feature/connect"
	"chancery/internal/clients"
)

// Shell builds the lines that users paste. In development they are for the server's own machine and name its files. In
// production they are for an administrator's machine that was prepared with [Shell.Setup].
type Shell struct {
	URL         string // of the API
	HTTPURL     string // where the root is published
	RootSHA256  string
	RootPEM     string
	CertbotLine string // gets a certificate from the default ACME directory
	HTTP01Port  int    // the port that http-01 connects to; 0: 80
	DevDir      string // the folder of chancery dev, absolute; "" in production
	BinDir      string // the folder of the programs; "": they are on the PATH

	WithoutVault bool // the server does not serve Vault's API

	Clients clients.Folder // the archives that the server offers for download
}

// profileDir is where officers keep their CLI keys, beside the contexts of chancery login.
const profileDir = "~/.config/chancery"

// Program returns the word that starts one of Chancery's programs.
func (s Shell) Program(name string) string { return ShellQuote(filepath.Join(s.BinDir, name)) }

func (s Shell) file(name string) string {
	if s.DevDir != "" {
		return ShellQuote(filepath.Join(s.DevDir, name))
	}
	return profileDir + "/" + ShellQuote(name)
}

// Roots returns the word that names the file of trusted roots.
func (s Shell) Roots() string {
	if s.DevDir != "" {
		return s.file("root.pem")
	}
	return `"$(` + s.ofContext("roots") + `)"`
}

// ofContext returns the command that prints a part of this server's context, and never of another's.
func (s Shell) ofContext(part string) string {
	return string(s.Local("context " + part + " " + ShellQuote(s.URL)))
}

// printToken returns the command that prints the API token.
func (s Shell) printToken() string {
	if s.DevDir != "" {
		return "cat " + s.file("admin.token")
	}
	return s.ofContext("token")
}

// serverFlags names the development folder, so that a line for it never reaches the server of a context.
func (s Shell) serverFlags() string {
	if s.DevDir != "" {
		return " --dir " + ShellQuote(s.DevDir)
	}
	return ""
}

// Local returns a chancery command that needs no server. args are already quoted.
func (s Shell) Local(args string) Snippet { return Snippet(s.Program("chancery") + " " + args) }

// Command returns a chancery command that calls the server. args are already quoted; operands are quoted here, and may begin
// with a minus sign.
func (s Shell) Command(args string, operands ...string) Snippet {
	flags := s.serverFlags()
	words, dashed := "", false
	for _, o := range operands {
		if o != "" {
			words, dashed = words+" "+ShellQuote(o), dashed || o[0] == '-'
		}
	}

	if dashed {
		return s.Local(args + flags + " --" + words)
	}

	return s.Local(args + words + flags)
}

// AsOfficer returns a chancery command that an officer signs with a CLI key.
func (s Shell) AsOfficer(args, officer string) Snippet {
	return s.Local(args + " --officer " + ShellQuote(officer) + " --officer-key " + s.file("officers/"+officer+".pem") + s.serverFlags())
}

// SignClient returns a chancery-sign command.
func (s Shell) SignClient(args string) Snippet {
	if s.DevDir != "" {
		args += " --server " + ShellQuote(s.URL) + " --roots " + s.Roots() + " --token-file " + s.file("admin.token")
	}
	return Snippet(s.Program("chancery-sign") + " " + args)
}

// Curl returns the line that reads a path of the API.
func (s Shell) Curl(path string) Snippet {
	direct := ""
	if s.DevDir != "" { // a proxy cannot reach this machine's localhost
		direct = " --noproxy '*'"
	}
	return Snippet("curl --fail-with-body" + direct + " --cacert " + s.Roots() + ` -H "Authorization: Bearer $(` + s.printToken() + `)" ` +
		ShellQuote(strings.TrimSuffix(s.URL, "/")+path))
}

// Bootstrap returns the line that fetches the root into a file, which is already quoted.
func (s Shell) Bootstrap(file string) Snippet {
	return s.Local("bootstrap --server " + strings.TrimSuffix(s.HTTPURL, "/") + " --fingerprint " +
		s.RootSHA256 + " --out " + file)
}

// Login returns the line with which a person logs in through the browser.
func (s Shell) Login() Snippet {
	return s.Local("login " + ShellQuote(s.URL) + " --fingerprint " + s.RootSHA256)
}

// LoginAs returns the line with which an officer logs in with a CLI key.
func (s Shell) LoginAs(officer string) Snippet {
	return s.Login() + Snippet(" --officer "+ShellQuote(officer)+" --officer-key "+s.file("officers/"+officer+".pem"))
}

// Setup returns the lines that prepare a machine for the others; none in development.
func (s Shell) Setup() []Snippet {
	if s.DevDir != "" {
		return nil
	}
	return []Snippet{s.Login()}
}

// ClientRoot returns the file in which ACME clients find the root, not quoted.
func (s Shell) ClientRoot() string {
	if s.DevDir != "" {
		return filepath.Join(s.DevDir, "root.pem")
	}
	return "/etc/ssl/chancery-root.pem"
}

// Certbot returns the line with which certbot gets a certificate from an ACME directory.
func (s Shell) Certbot(directory string) Snippet {
	return Snippet(strings.Replace(s.CertbotLine, s.URL+"/acme/directory", directory, 1))
}

// ACMEClient returns the object that writes the commands for a client without an external account key.
func (s Shell) ACMEClient(directory string) connect.ACMEClient {
	client := connect.ACMEClient{Site: s.Site(), Directory: directory, Host: `"$(hostname -f)"`, RootPath: ShellQuote(s.ClientRoot())}
	if s.DevDir != "" {
		client.Host = "demo.localhost"
	}
	return client
}

// SetEquivalent shows below the page the command and the API call that return what it shows. Either may be "". operands are as
// in [Shell.Command].
func (v *View) SetEquivalent(command, api string, operands ...string) {
	if command != "" {
		v.Equivalent = append(v.Equivalent, v.Site.Shell.Command(command, operands...))
	}
	if api != "" {
		v.Equivalent = append(v.Equivalent, v.Site.Shell.Curl(api))
	}
}

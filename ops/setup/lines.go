package setup

import (
	"context"
	"encoding/base64"
	"encoding/json/v2"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/api"
	"chancery/audit"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
	"chancery/ops/requests"
)

// Site is how programs reach the server.
type Site struct {
	URL, HTTPURL string
	RootSHA256   string
	BinDir       string // of Chancery's programs; "": they are on the PATH
	HTTP01Port   int    // 0: 80
	DevDir       string // "" in production
}

// Credential is an API token, or the file that has it.
type Credential struct{ Token, File string }

var quote = plaintext.ShellQuote

func recipe(client, title string, lines ...string) api.Recipe {
	return api.Recipe{Client: client, Title: title, Lines: strings.Join(lines, "\n")}
}

func (s Site) program(name string) string { return quote(filepath.Join(s.BinDir, name)) }

func (s Site) login(program, account string, c Credential) string {
	line := s.program(program) + " login " + quote(s.URL) + " --fingerprint " + s.RootSHA256 + " --context " + quote(account)
	if c.File != "" {
		return line + " --token-file " + quote(c.File)
	}
	return "echo " + c.Token + " | " + line + " --token-file -"
}

// rootFile is where the lines put the root for the programs of others.
const rootFile = `"$PWD/chancery-root.pem"`

func (s Site) bootstrap() string {
	return s.program("chancery") + " bootstrap --server " + quote(s.HTTPURL) + " --fingerprint " + s.RootSHA256 + " --out chancery-root.pem"
}

func (s Site) vault(c Credential) string {
	token := c.Token
	if c.File != "" {
		token = `"$(cat ` + quote(c.File) + `)"`
	}
	return "export VAULT_ADDR=" + quote(s.URL) + " VAULT_CACERT=" + rootFile + " VAULT_TOKEN=" + token
}

func (s Site) aws(account string, c Credential) string {
	return strings.Join([]string{
		s.bootstrap(),
		s.login("chancery", account, c),
		"export $(" + s.program("chancery") + " service-account aws-key --context " + quote(account) + ")",
		"export AWS_ENDPOINT_URL_KMS=" + quote(s.URL) + " AWS_CA_BUNDLE=" + rootFile + " AWS_REGION=us-east-1 AWS_DEFAULT_REGION=us-east-1",
	}, "\n")
}

// Lines returns, for each kind of program, the lines that connect it and try its key. w has the name, and may have use, key and purpose.
func (s Site) Lines(w requests.Wish, c Credential) []api.Recipe {
	if w.Use == requests.Signing {
		return s.signingLines(w, c)
	}
	chancery, key, as := s.program("chancery"), quote(w.Key), " --context "+quote(w.Name)
	if w.Key == "" {
		return []api.Recipe{recipe("chancery", "Chancery", s.login("chancery", w.Name, c), chancery+" whoami"+as)}
	}
	own := "echo hello | " + chancery + " encrypt - --key " + key + as
	vault := "vault write -field=ciphertext transit/encrypt/" + key + " plaintext=aGVsbG8K"
	aws := "echo hello | aws kms encrypt --key-id alias/" + key + " --plaintext fileb:///dev/stdin --query CiphertextBlob --output text"
	switch w.Use {
	case requests.Encryption:
		own += " | " + chancery + " decrypt -" + as
		vault += " | vault write -field=plaintext transit/decrypt/" + key + " ciphertext=- | base64 -d"
		aws += " | base64 -d | aws kms decrypt --ciphertext-blob fileb:///dev/stdin --query Plaintext --output text | base64 -d"
	case requests.EncryptOnly:
		own += " | base64"
	default:
		own = chancery + " whoami" + as
		vault = "vault read transit/keys/" + key
		aws = "aws kms describe-key --key-id alias/" + key
	}
	list := []api.Recipe{
		recipe("chancery", "Chancery", s.login("chancery", w.Name, c), own),
		recipe("vault", "Vault API", s.bootstrap(), s.vault(c), vault),
	}
	if w.AWS || s.DevDir != "" {
		list = append(list, recipe("aws", "AWS KMS API", s.aws(w.Name, c), aws))
	}
	if w.Use == requests.Encryption {
		plugin := chancery + " kms-plugin --key " + key + as + " --dry-run"
		list = append(list, recipe("kubernetes", "Kubernetes", s.login("chancery", w.Name, c), plugin))
	}
	return list
}

func (s Site) signingLines(w requests.Wish, c Credential) []api.Recipe {
	key := quote(w.Key)
	if w.Purpose != audit.PurposeDigest.String() {
		sign := s.program("chancery-sign") + " sign hello.txt --key " + key + " --context " + quote(w.Name)
		return []api.Recipe{recipe("chancery-sign", "chancery-sign", s.login("chancery-sign", w.Name, c), "echo hello > hello.txt", sign)}
	}
	list := []api.Recipe{recipe("vault", "Vault API", s.bootstrap(), s.vault(c), "vault write transit/sign/"+key+" input=aGVsbG8K")}
	if w.AWS || s.DevDir != "" {
		list = append(list, recipe("aws", "AWS KMS API", s.aws(w.Name, c), "aws kms get-public-key --key-id alias/"+key))
	}
	return list
}

// ACMELines returns the lines with which each ACME client registers with an external account key and gets a certificate.
// domains are those that the provisioner permits.
func (s Site) ACMELines(b acme.Binding, domains []string) []api.Recipe {
	directory, host := quote(acme.DirectoryURL(s.URL, b.Provisioner)), s.exampleHost(domains)
	key := base64.RawURLEncoding.EncodeToString(b.Key)
	certbot := "REQUESTS_CA_BUNDLE=" + rootFile + " certbot certonly --non-interactive --agree-tos --register-unsafely-without-email" +
		" --standalone --server " + directory + " --eab-kid=" + b.ID + " --eab-hmac-key=" + key + " -d " + host
	lego := " --server " + directory + " --accept-tos --email web@example.internal --http --domains " + host + " --eab"
	lego5, lego4 := lego+" --eab.kid="+b.ID+" --eab.hmac="+key, lego+" --kid="+b.ID+" --hmac="+key
	if s.HTTP01Port != 0 && s.HTTP01Port != 80 {
		port := strconv.Itoa(s.HTTP01Port)
		certbot += " --http-01-port " + port
		lego5 += " --http.address :" + port
		lego4 += " --http.port :" + port
	}
	if s.DevDir != "" { // as an ordinary user
		certbot += " --config-dir certbot/config --work-dir certbot/work --logs-dir certbot/logs"
	}
	return []api.Recipe{
		recipe("certbot", "certbot", s.bootstrap(), certbot),
		recipe("lego5", "lego 5", s.bootstrap(), "LEGO_CA_CERTIFICATES="+rootFile+" lego run"+lego5),
		recipe("lego4", "lego 4", s.bootstrap(), "LEGO_CA_CERTIFICATES="+rootFile+" lego"+lego4+" run"),
	}
}

// exampleHost returns a name that a provisioner permits, quoted. A domain includes itself.
func (s Site) exampleHost(domains []string) string {
	at := slices.IndexFunc(domains, func(d string) bool {
		_, err := netip.ParsePrefix(d)
		return err != nil
	})
	switch {
	case at >= 0 && strings.Contains(domains[at], "."):
		return quote(domains[at])
	case at >= 0:
		return quote("demo." + domains[at])
	case len(domains) > 0:
		return `"$(hostname -i)"`
	case s.DevDir != "":
		return "demo.localhost"
	}
	return `"$(hostname -f)"`
}

// Read returns the parameters of a request to connect a program, and its result once there is one. Errors: *refusal.Error, also
// for the request of somebody else.
func Read(a *admin.Approval, requester string) (p requests.ConnectParameters, result Result, err error) {
	if a.Asked.Action == admin.ConnectProgram {
		if p, err = requests.DecodeParameters[requests.ConnectParameters](a.Parameters); err != nil {
			return p, result, err
		}
	}
	if p.Owner != requester || p.Use.PolicyKind() != "" { // there is no credential
		return p, result, refusal.New(refusal.NoSuchItem, "id", "you have made no request with this id to connect a program")
	}
	if a.State == admin.Done {
		err = json.Unmarshal(a.Result, &result)
	}
	return p, result, err
}

// UnusedAccountKey returns the external account key that a request made, for its requester to collect. There is none before the
// request is done, and none once it is used, revoked or expired.
func (s *Service) UnusedAccountKey(ctx context.Context, r Result) (b acme.Binding, ok bool, err error) {
	if r.AccountKey == "" {
		return b, false, nil
	}
	if b, err = s.Binding(ctx, r.AccountKey); err != nil {
		return b, false, err
	}
	return b, b.Accounts == 0 && b.Revoked.IsZero() && b.Expires.After(time.Now()), nil
}

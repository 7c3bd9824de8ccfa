package cert

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http/httptrace"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"go.step.sm/crypto/pemutil"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/csr"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/internal/p12"
	"chancery/cmd/internal/cmdline"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/exit"
	"chancery/internal/period"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/web/problem"
)

// issuance is the command cert issue.
type issuance struct {
	client.View
	ask                       api.IssueRequest
	subject                   dn.Name
	keyType, keyFile, csrFile string
	lifetime                  time.Duration
	notBefore, notAfter       string
	out, request              string
	passwordFile, encryption  string
	warnings                  []string // of the server
	fileWarnings              []string // about PKCS #12
}

func certIssue() *cobra.Command {
	var is issuance
	c := &cobra.Command{
		Use: "issue [NAME…] --out PREFIX", RunE: is.run,
		Short: "Issue a certificate for a key that stays on this machine",
		Long: "Writes a new key to PREFIX.key, the certificate with its chain to PREFIX.pem, and with --p12-password-file both to\n" +
			"PREFIX.p12. Only an earlier certificate is overwritten; chancery cert renew renews it. If the profile needs\n" +
			"approval, the exit code is 5; collect the certificate later with --request.",
		Example: "  chancery cert issue www.example.internal 10.0.0.5 --out www\n" +
			"  chancery cert issue jane@example.com --profile smime --subject 'CN=Jane Doe' --out jane --p12-password-file password.txt\n" +
			"  chancery cert issue upn:jane@corp.example sid:S-1-5-21-1-2-3-1104 --profile smartcard-logon --out jane\n" +
			"  chancery cert issue contractor.example.internal --valid-for 7d --out contractor\n" +
			"  chancery cert issue printer.example.internal 10.0.0.9 --csr printer.csr --out printer",
	}

	is.Flags(c)
	f := c.Flags()
	f.StringVar(&is.ask.Profile, "profile", "tls-server", "certificate profile")
	f.StringVar(&is.ask.Issuer, "issuer", "", "issuing CA; default: the profile's")
	f.StringVar(&is.ask.Reason, "reason", "", "justification for the officers, if the profile needs approval")
	f.Var(dn.Flag{Name: &is.subject}, "subject",
		"subject, as O=Corp,CN=Jane or /DC=test/DC=corp/CN=Jane; the profile says which parts are used")
	f.StringVar(&is.keyType, "key-type", "",
		"type of the new key: "+strings.Join(csr.EveryKeyType, ", ")+"; default P-384, or the best that the profile allows")
	f.StringVar(&is.keyFile, "key", "", "use this private key (PEM) instead of a new one")
	f.StringVar(&is.csrFile, "csr", "", "use this certificate request instead of a key; each NAME is added to the names in the CSR")
	f.BoolVar(&is.ask.ReplaceNames, "replace-names", false, "with --csr: ignore the names in the CSR")
	cmdline.ValidFor(f, &is.lifetime, 0, "how long the certificate is valid, from now; default: as long as the profile allows")
	f.StringVar(&is.notBefore, "not-before", "", "start of validity, as 2027-01-31 or 2027-01-31T12:00:00Z; in UTC unless it has a zone")
	f.StringVar(&is.notAfter, "not-after", "", "end of validity, in place of --valid-for; a date means its last second")
	f.BoolVar(&is.ask.Renewable, "renewable", false, "let chancery cert renew go beyond the end that --valid-for or --not-after sets")

	command.OutFlag(c, &is.out, "path of the files to write, without extension")
	f.StringVar(&is.request, "request", "", "collect the certificate of this approved request")
	f.StringVar(&is.passwordFile, "p12-password-file", "", "also write PKCS#12, with the password in the first line of this file")
	f.StringVar(&is.encryption, "p12-encryption", "compatible", "compatible (3DES) or modern (AES-256)")
	command.CompleteFlag(c, "key-type", command.FixedWords(csr.EveryKeyType...))
	command.CompleteFlag(c, "p12-encryption", command.FixedWords("compatible", "modern"))
	return command.Needs(c, rbac.IssueCertificates, rbac.ReadCertificates)
}

func (is *issuance) run(c *cobra.Command, names []string) error {
	if err := is.checkFlags(names, c.Flags().Changed("p12-encryption")); err != nil {
		return exit.With(exit.Usage, err)
	}
	if err := is.readValidity(c.Flags().Changed("valid-for")); err != nil {
		return exit.With(exit.Usage, err)
	}
	if at := slices.IndexFunc(names, spacedWords.MatchString); at >= 0 && is.takesAnyCommonName(c.Context()) {
		return exit.Errorf(exit.Usage, "%q would become several host names; for a person or device write --subject %q, "+
			"and give each host as an argument of its own", names[at], "CN="+names[at])
	}

	password, err := is.password()
	if err != nil {
		return err
	}

	key, fresh, err := is.privateKey(c.Context())
	if err != nil {
		return err
	}
	if err := is.checkFiles(key, fresh, password); err != nil {
		return err
	}

	var raw json.RawMessage
	if is.request != "" {
		raw, err = is.fetchRequest(c.Context())
	} else {
		raw, err = is.submit(c.Context(), names, key, fresh)
	}
	if err != nil {
		return err
	}
	defer is.printWarnings(c)

	serial, err := is.issuedSerial(c, raw)
	if err != nil {
		return err
	}
	if err := is.save(c.Context(), serial, key, password); err != nil {
		return fmt.Errorf("certificate %s was issued but not saved: %w", plaintext.Visible(serial), err)
	}

	return is.Show(c, api.ShowCertificate.For(serial), func(w io.Writer, issued api.CertificateDetail) {
		plaintext.Printf(w, "serial\t%s\nnames\t%s\nvalid until\t%s\ncertificate\t%s.pem\n",
			issued.Serial, client.JoinNames(issued.Names),
			issued.NotAfter, is.out)

		if fresh {
			plaintext.Printf(w, "private key\t%s.key\n", is.out)
		}
		if password != "" {
			plaintext.Printf(w, "PKCS#12\t%s.p12\n", is.out)
		}
		if is.request != "" { // otherwise the answer to the request had them
			is.warnings = issued.Warnings
		}
	})
}

// spacedWords matches a text like "Jane Doe", as opposed to a list of full host names or addresses.
var spacedWords = regexp.MustCompile(`^\s*[^\s.:@,]+,?\s+\S`)

// takesAnyCommonName reports whether the profile knows its holders by a CN that is any text. Under other profiles, one argument
// may list several hosts. For a caller who may not read policies, the built-in profile of that name decides.
func (is *issuance) takesAnyCommonName(ctx context.Context) bool {
	prof := is.profile(ctx)
	return prof != nil && prof.Subject.CommonName == certprofile.AnyText
}

// newKeyType returns the type of the key to generate.
func (is *issuance) newKeyType(ctx context.Context) string {
	if is.keyType != "" {
		return is.keyType
	}
	if prof := is.profile(ctx); prof != nil {
		return keyalg.Preferred(prof.AllowsKey)
	}
	return keyalg.Best()
}

// profile returns the profile in force, or the built-in profile if the caller may not read it; nil if it is not known.
func (is *issuance) profile(ctx context.Context) *certprofile.Profile {
	prof := certprofile.Builtin()[is.ask.Profile]
	if list, err := is.API.Get(ctx, adminapi.ShowPolicy.For(ca.ProfilePolicy, is.ask.Profile)); err == nil {
		if at := slices.IndexFunc(list.Policies, func(p adminapi.Policy) bool { return p.State == policy.Active }); at >= 0 {
			prof, _ = certprofile.Read(is.ask.Profile, list.Policies[at].Document) // a newer server's may be unreadable
		}
	}
	return prof
}

func (is *issuance) printWarnings(c *cobra.Command) {
	for _, text := range slices.Concat(is.warnings, is.fileWarnings) {
		plaintext.Printf(c.ErrOrStderr(), "warning: %s\n", text)
	}
}

func (is *issuance) warnf(format string, args ...any) {
	is.fileWarnings = append(is.fileWarnings, fmt.Sprintf(format, args...))
}

func (is *issuance) checkFlags(names []string, encryptionGiven bool) error {
	named := len(names)+len(is.subject) > 0
	needsKey := is.keyFile != "" || is.passwordFile != ""
	switch {
	case is.out == "":
		return errors.New("--out is missing; --out www writes www.key and www.pem")
	case p12.Schemes[is.encryption] == nil:
		return errors.New("--p12-encryption must be compatible or modern")
	case encryptionGiven && is.passwordFile == "":
		return errors.New("--p12-encryption needs --p12-password-file")
	case is.csrFile != "" && (len(is.subject) > 0 || needsKey):
		return errors.New("--csr has its own subject and key; leave out --subject, --key and --p12-password-file")
	case is.ask.ReplaceNames && (is.csrFile == "" || len(names) == 0):
		return errors.New("--replace-names needs --csr, and the names that are to replace those in the CSR")
	case is.csrFile == "" && is.request == "" && !named:
		return errors.New("give names, --subject or --csr")
	}

	return nil
}

func (is *issuance) certificateFile() userfile.Output {
	return userfile.Output{Path: is.out + ".pem", Kind: command.LeafFile}
}

// checkFiles refuses, before anything is issued, a file that must not be replaced or that would keep an earlier certificate.
func (is *issuance) checkFiles(key crypto.Signer, fresh bool, password string) error {
	if _, err := os.Lstat(is.out + ".key"); err == nil && fresh {
		return exit.Errorf(exit.Usage, "%s.key exists; reuse it with --key %[1]s.key, or choose another --out for a new key, "+
			"as you must after a leak", is.out)
	}
	if err := is.certificateFile().Check(); err != nil {
		return err
	}

	if password != "" {
		return p12.Output(is.out+".p12", password, key.Public()).Check()
	}
	if _, err := os.Lstat(is.out + ".p12"); err == nil {
		return exit.Errorf(exit.Usage, "%s.p12 would keep the old certificate; add --p12-password-file, or remove that file", is.out)
	}
	return nil
}

// readValidity puts the flags for the lifetime and the times into the request. The server validates them against the profile.
func (is *issuance) readValidity(lifetimeGiven bool) (err error) {
	if lifetimeGiven && is.lifetime < time.Minute {
		return errors.New("--valid-for must be at least 1m")
	}
	if lifetimeGiven && is.notAfter != "" {
		return errors.New("give either --valid-for or --not-after")
	}
	is.ask.Lifetime = period.Duration(is.lifetime)

	if is.ask.NotBefore, err = period.Start(is.notBefore, time.UTC); err != nil {
		return fmt.Errorf("--not-before: %w", err)
	}
	// Today's date means now: its first second is too long ago.
	if is.ask.NotBefore.Equal(time.Now().UTC().Truncate(24 * time.Hour)) {
		is.ask.NotBefore = time.Time{}
	}

	if is.ask.NotAfter, err = period.End(is.notAfter, time.UTC); err != nil {
		return fmt.Errorf("--not-after: %w", err)
	}

	return nil
}

func (is *issuance) password() (string, error) {
	if is.passwordFile == "" {
		return "", nil
	}

	password, hasMoreLines, err := p12.ReadPassword(is.passwordFile)
	if err != nil {
		return "", err
	}

	if hasMoreLines {
		is.warnf("%s has several lines; the password is the first", is.passwordFile)
	}
	if strings.ContainsFunc(password, func(r rune) bool { return r < ' ' || r > '~' }) {
		is.warnf("the password has characters other than printable ASCII, so Java and keytool cannot open %s.p12", is.out)
	}

	return password, nil
}

// privateKey reads or generates the key; nil if none is needed.
func (is *issuance) privateKey(ctx context.Context) (key crypto.Signer, fresh bool, err error) {
	switch {
	case is.csrFile != "" || is.request != "" && is.passwordFile == "":
		return nil, false, nil
	case is.keyFile == "" && is.request == "":
		if key, err = csr.GenerateKey(is.newKeyType(ctx)); err != nil {
			return nil, false, exit.With(exit.Usage, err)
		}
		return key, true, nil
	}

	key, err = readPrivateKey(cmp.Or(is.keyFile, is.out+".key"))
	return key, false, err
}

func readPrivateKey(file string) (crypto.Signer, error) {
	b, err := command.ReadFile(file)
	if err != nil {
		return nil, err
	}

	blocks, _ := certfile.Blocks(b) // the message below covers a file that is not PEM
	for _, block := range blocks {
		parsed, _ := pemutil.ParseDER(certfile.SeedOnly(block.Bytes)) // other blocks may come first
		if key, ok := parsed.(crypto.Signer); ok {
			return key, nil
		}
	}

	return nil, fmt.Errorf("%s holds no unencrypted private key in PEM of a supported type; openssl pkey converts most other "+
		"forms, but an ML-DSA key without its seed needs --csr", file)
}

func (is *issuance) certificateRequest(names []string, key crypto.Signer) ([]byte, error) {
	if is.csrFile != "" {
		b, err := command.ReadFile(is.csrFile)
		if err != nil {
			return nil, err
		}
		return certfile.Request(b)
	}

	t, err := csr.Template(strings.Join(names, "\n"), is.subject)
	if err != nil {
		return nil, exit.With(exit.Usage, err)
	}

	return x509.CreateCertificateRequest(rand.Reader, t, key)
}

// submit sends the request. A fresh key is saved first, so that a full disk costs no certificate, and removed only if it is
// certain that none was issued.
func (is *issuance) submit(ctx context.Context, names []string, key crypto.Signer, fresh bool) (raw json.RawMessage, err error) {
	der, err := is.certificateRequest(names, key)
	if err != nil {
		return nil, err
	}
	if err := is.checkKeyBeside(der); err != nil {
		return nil, err
	}
	is.ask.CSR = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}))
	if is.csrFile != "" {
		is.ask.Names = csr.Words(strings.Join(names, "\n"))
	}

	file := is.out + ".key"
	if fresh {
		if der, err = x509.MarshalPKCS8PrivateKey(key); err != nil {
			return nil, err
		}

		keyFile := userfile.Output{Path: file, Mode: userfile.Private}
		if err := keyFile.Write(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})); err != nil {
			return nil, err
		}
	}

	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	reply, err := is.API.PostReply(ctx, api.IssueCertificate, is.ask)
	if err == nil {
		return reply.JSON, nil
	}
	if !fresh {
		return nil, is.withHintOnNames(err)
	}

	answer, _ := errors.AsType[client.StatusError](err)
	refused := answer.Status/100 == 4 || answer.Kind == problem.Busy
	if connected.Load() && !refused {
		return nil, fmt.Errorf("%w (the certificate may exist, so its key stays in %s)", err, file)
	}

	return nil, errors.Join(err, os.Remove(file))
}

// checkKeyBeside refuses to replace a certificate by one that does not match the key beside it. A server that uses both would fail.
func (is *issuance) checkKeyBeside(requestDER []byte) error {
	_, noCertificate := os.Lstat(is.out + ".pem")
	beside, noKey := readPrivateKey(is.out + ".key")
	request, unreadable := x509.ParseCertificateRequest(requestDER) // which the server explains
	if errors.Join(noCertificate, noKey, unreadable) != nil {
		return nil //nolint:nilerr // there is no pair to compare
	}

	if beside.Public().(interface{ Equal(crypto.PublicKey) bool }).Equal(request.PublicKey) {
		return nil
	}
	return exit.Errorf(exit.Usage, "%s.pem would no longer match %[1]s.key; choose another --out, or remove that key", is.out)
}

// withHintOnNames adds the remedy to the refusal of a CSR, which its owner often cannot change.
func (is *issuance) withHintOnNames(err error) error {
	answer, _ := errors.AsType[client.StatusError](err)
	mayBeAboutNames := answer.Kind == problem.BadCSR || answer.Kind == problem.RejectedName
	if is.csrFile == "" || is.ask.ReplaceNames || !mayBeAboutNames {
		return err
	}
	return fmt.Errorf("%w (if the CSR's names are at fault, give the right ones with --replace-names)", err)
}

// issuedSerial reads the server's answer, which is a certificate or a request to the officers.
func (is *issuance) issuedSerial(c *cobra.Command, raw json.RawMessage) (string, error) {
	var answer struct {
		api.CertificateRequest
		Serial string `json:"serial"`
	}
	if err := json.Unmarshal(raw, &answer); err != nil {
		return "", err
	}
	is.warnings = answer.Warnings

	if answer.Serial != "" {
		return answer.Serial, nil
	}

	id := plaintext.Visible(answer.ID)
	switch admin.State(answer.State) {
	case admin.Done:
		return path.Base(answer.Certificate), nil
	case admin.Pending, admin.Approved:
		if err := is.PrintItem(c, raw, func(w io.Writer) { plaintext.Printf(w, "%s %s\n", id, answer.State) }); err != nil {
			return "", err
		}
		return "", exit.Errorf(exit.Pending, "the officers must approve it; then repeat this command with --request %s", id)
	}

	return "", fmt.Errorf("request %s is %s, so nothing was issued. %s",
		id, plaintext.Visible(answer.State), plaintext.Visible(answer.Reason))
}

func (is *issuance) save(ctx context.Context, serial string, key crypto.Signer, password string) error {
	text, err := is.API.GetBytes(ctx, api.CertificatePEM.For(serial))
	if err != nil {
		return err
	}

	ders, err := certfile.Certificates(text)
	if err != nil {
		return err
	}
	chain, err := certfile.ParseAll(bytes.Join(ders, nil))
	if err != nil {
		return err
	}

	if key != nil {
		if spki, err := x509.MarshalPKIXPublicKey(key.Public()); err != nil || !bytes.Equal(spki, chain[0].RawSubjectPublicKeyInfo) {
			return errors.New("it is for a different key; name the right one with --key")
		}
	}

	if err := is.certificateFile().Write(text); err != nil {
		return err
	}
	if password == "" {
		return nil
	}

	archive, err := p12.Schemes[is.encryption].Encode(key, chain, password, "")
	if err != nil {
		return err
	}

	return p12.Output(is.out+".p12", password, key.Public()).Write(archive)
}

// fetchRequest returns the state of the earlier request that --request names.
func (is *issuance) fetchRequest(ctx context.Context) (json.RawMessage, error) {
	reply, err := is.API.GetReply(ctx, api.ShowCertificateRequest.For(client.RequestID(is.request)))
	return reply.JSON, err
}

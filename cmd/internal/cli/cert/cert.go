// Package cert is chancery cert: issuing, finding, exporting and revoking certificates.
package cert

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/cloudflare/cfssl/certinfo"
	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca/catalog"
	"chancery/ca/certsearch"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/renew"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
)

// Command returns chancery cert.
func Command() *cobra.Command {
	c := &cobra.Command{Use: "cert", Short: "Issue, renew, find and revoke certificates"}
	cmdline.Lacks(c, "create", "chancery cert issue issues a certificate")
	c.AddCommand(certListCommand(), certShowCommand(), certExportCommand(), certRevoke(), certHold(), certRelease(), certBlockKey(),
		certUnblockKey(), certBlockedKeys(), certIssue(), certLook(), renew.Command())
	return c
}

// searchHelp explains what can be searched for.
const searchHelp = "Words match parts of names; all must match. cn: san: serial: issuer: state: expires: acct: profile: key: owner: " +
	"search other fields; a\n" +
	"leading minus means \"not\" (write -- before it). States: valid, revoked, held, expired, expiring, overdue (should have\n" +
	"been renewed and was not), lapsed (expired without a successor)."

// searchTerms describes each term of a search.
const searchTerms = "Terms, in which quotes protect spaces and colons:\n\n" +
	"  vpn.corp          part of an alternative name or a common name; the rest of the subject is not searched\n" +
	"  san:vpn, cn:Jane  only alternative names (also dns: ip: email: uri: upn: sid: device:), or only common names\n" +
	"  serial:4f2a*      a serial number or its beginning; serial:4f2a,77c1 is a list of up to 100\n" +
	"  PEM text          that certificate; for a CSR or a public key, all certificates with that key\n" +
	"  key:HEX           a public key, by the SHA-256 of its SubjectPublicKeyInfo\n" +
	"  expires:<30d      also >8w, 2027, 2027-01, >=2027-01-15 and 2027-01-01..2027-01-31\n" +
	"  issuer: profile:  the exact name of a CA or a profile\n" +
	"  acct:est:*        the requester; a final * matches any ending\n" +
	"  owner:NAME        the owner that was noted in the console\n\n" +
	"Imported certificates sort last, and have no profile or requester."

var states = cmdline.States{"good": "valid", "good, renewed": "valid, renewed", "revoked: certificateHold": "on hold"}

func certificateState(c *api.CertificateDetail) string {
	switch {
	case c.Revoked != nil:
		return "revoked: " + c.Revoked.Reason
	case time.Now().After(c.NotAfter):
		return "expired"
	case c.Renewed || c.RenewedBy != nil:
		return "good, renewed"
	}
	return "good"
}

func certListCommand() *cobra.Command {
	var v client.View
	var order string
	limit := 50
	c := &cobra.Command{
		Use: "list [SEARCH…]", Short: "Find certificates", Long: searchHelp + "\n\n" + searchTerms,
		Example: "  chancery cert list vpn.corp\n  chancery cert list state:overdue profile:tls-server --sort name\n" +
			"  chancery cert list 'expires:<30d' -- -test.example\n  chancery cert list -- \"$(cat server.pem)\"",
		RunE: func(c *cobra.Command, args []string) error {
			query, err := searchQuery(strings.Join(args, " "), order, v.JSON)
			if err != nil {
				return err
			}
			reply, more, err := v.API.Pages(c.Context(), api.ListCertificates, query, "certificates", limit)
			if err != nil {
				return err
			}

			err = v.Print(c, reply, func(w io.Writer, list api.CertificatePage) { certificateTable.Print(w, list.Certificates) })
			if err != nil || !more || v.JSON {
				return err
			}

			return plaintext.Printf(c.ErrOrStderr(), "there are more: --limit, or %s cert export for all\n", command.Program())
		},
	}

	v.Flags(c)
	c.Flags().IntVar(&limit, "limit", limit, "maximum number of results")
	c.Flags().StringVar(&order, "sort", "",
		fmt.Sprintf("%s (for at most %d matches); default: newest, but a table of a search by expiry begins with what expires first",
			strings.Join(orders, ", "), catalog.MaxSorted))
	command.CompleteFlag(c, "sort", command.FixedWords(orders...))
	command.CompleteArg(c, searchWords)
	return command.Needs(c, rbac.ReadCertificates)
}

var certificateTable = cmdline.Table[api.Summary]{
	cmdline.Text("NAMES", client.Whose),
	cmdline.State(states, func(f api.Summary) string { return certificateState(&api.CertificateDetail{Summary: f}) }),
	cmdline.Time("EXPIRES", "", func(f api.Summary) time.Time { return f.NotAfter }),
	cmdline.Text("PROFILE", func(f api.Summary) string { return f.Profile }).Minor(),
	cmdline.ID("SERIAL", func(f api.Summary) string { return f.Serial }),
}

// newest is the order of the API.
const newest = "newest"

var orders = []string{newest, string(catalog.EndsFirst), string(catalog.EndsLast), string(catalog.ByName)}

// searchQuery returns the parameters of a search. JSON keeps the order that scripts know, unless they ask for another.
func searchQuery(search, order string, asJSON bool) (url.Values, error) {
	order = strings.ToLower(order)
	if order != "" && !slices.Contains(orders, order) {
		return nil, exit.Errorf(exit.Usage, "--sort %q is unknown; allowed: %s", order, strings.Join(orders, ", "))
	}
	if order == "" && !asJSON {
		terms, _ := certsearch.Parse(search, time.Now()) // the server explains mistakes
		order = string(catalog.NaturalOrder(terms))
	}

	query := url.Values{"q": {search}}
	if order != "" && order != newest {
		query.Set("sort", order)
	}

	return query, nil
}

// oneSerial returns the serial of the certificate that the only argument means.
func oneSerial(c *cobra.Command, r *client.Remote, args []string) (string, error) {
	word, err := command.OneName(c, args)
	if err != nil {
		return "", err
	}
	return anyState.Serial(c, r, word)
}

// subjectIn returns the subject of a certificate in PEM; "" for a certificate that is known by its serial number alone.
func subjectIn(text string) string {
	ders, err := certfile.Certificates([]byte(text))
	if err != nil {
		return ""
	}
	c, err := certfile.Parse(ders[0])
	if err != nil {
		return ""
	}
	return dn.Text(c.RawSubject)
}

// The formats of an export: of many certificates, and of one.
var manyFormats, oneFormats = []string{"csv", "jsonl"}, []string{"pem", "der", "p7c"}

// exports has the operation for each format.
var exports = map[string]api.Query[api.Raw]{
	"csv": api.ExportCertificatesCSV, "jsonl": api.ExportCertificatesJSONL,
	"pem": api.CertificatePEM, "der": api.CertificateDER, "p7c": api.CertificatePKCS7,
}

// exportFiles are the kinds of files that the formats replace.
var exportFiles = map[string]*userfile.Kind{
	"csv":   userfile.Matching("a list of certificates in CSV", `^\x{feff}?serial,issuer,`),
	"jsonl": userfile.Matching("a list of certificates in JSON lines", `^\{"serial":`),
	"pem":   command.LeafFile, "der": command.LeafDERFile, "p7c": command.LeafDERFile,
}

func certExportCommand() *cobra.Command {
	var r client.Remote
	var format, out string
	c := &cobra.Command{
		Use:   "export [SEARCH…] --format csv|jsonl | export FILE|SERIAL|NAME --format pem|der|p7c",
		Short: "Export search results as a list, or one certificate as a file",
		Long:  searchHelp + "\n\nThe file appears only once it is complete. pem and p7c (PKCS#7) include the chain, without the root.",
		Example: "  chancery cert export state:valid --out certificates.csv\n  chancery cert export --format jsonl | jq -r .serial\n" +
			"  chancery cert export 4f2a9c07d1e35b68 --format p7c --out chain.p7c",
		RunE: func(c *cobra.Command, args []string) error {
			op := exports[format]
			switch {
			case slices.Contains(manyFormats, format):
				op = op.Where(url.Values{"q": {strings.Join(args, " ")}})
			case slices.Contains(oneFormats, format):
				which, err := oneSerial(c, &r, args)
				if err != nil {
					return err
				}
				op = op.For(which)
			default:
				return exit.Errorf(exit.Usage, "--format %q is unknown; allowed: %s for a list, %s for one certificate",
					format, strings.Join(manyFormats, ", "), strings.Join(oneFormats, ", "))
			}

			file := userfile.Output{Path: out, Kind: exportFiles[format]}
			if err := command.CheckOptional(file); err != nil {
				return err
			}

			resp, err := r.Send(c.Context(), op.Operation, nil)
			if err != nil {
				return err
			}
			defer resp.Body.Close()

			if out == "" {
				_, err = io.Copy(c.OutOrStdout(), resp.Body)
			} else {
				err = file.Stream(func(w io.Writer) error {
					_, err := io.Copy(w, resp.Body)
					return err
				})
			}
			if err != nil {
				return fmt.Errorf("the export is incomplete: %w", err)
			}

			return nil
		},
	}

	r.Flags(c)
	c.Flags().StringVar(&format, "format", "csv", strings.Join(slices.Concat(manyFormats, oneFormats), ", "))
	command.OutOrStdoutFlag(c, &out, "file; default: standard output")
	command.CompleteArg(c, searchWords)
	command.CompleteFlag(c, "format", command.FixedWords(slices.Concat(manyFormats, oneFormats)...))
	return command.Needs(c, rbac.ReadCertificates)
}

// withCertinfo adds to a certificate of the API, as its last member, what the certificate itself says: certinfo, as cfssl shows it. A
// certificate that is known by its serial number alone is unchanged.
func withCertinfo(answer json.RawMessage) json.RawMessage {
	var f api.CertificateDetail
	if json.Unmarshal(answer, &f) != nil || f.Certificate == "" {
		return answer
	}

	info, err := certinfo.ParseCertificatePEM([]byte(f.Certificate))
	if err != nil {
		return answer
	}

	text, err := json.Marshal(info)
	object, ok := bytes.CutSuffix(bytes.TrimSpace(answer), []byte("}"))
	if err != nil || !ok {
		return answer
	}

	return append(append(append(bytes.Clone(object), `,"certinfo":`...), text...), '}')
}

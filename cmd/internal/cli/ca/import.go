package ca

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca/certpath"
	"chancery/ca/oldca"
	"chancery/cmd/internal/cli/ceremony"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/policies"
	"chancery/dbstore/cfssl"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/cas"
)

// oldRecords is the file or folder that another CA left behind.
type oldRecords struct {
	kind, path string
	of         *x509.Certificate // the CA whose certificates are wanted, if there may be others; nil: all
}

func (o *oldRecords) flags(c *cobra.Command) {
	c.Flags().StringVar(&o.kind, "from", "", "format of PATH: "+strings.Join(oldca.Kinds(), ", "))
	command.CompleteFlag(c, "from", command.FixedWords(oldca.Kinds()...))
}

const fromHelp = "Kinds of --from:\n  pem      a file, or a folder (searched recursively): certificates and CRLs, PEM, PKCS #7 or DER\n" +
	"  csv      columns serial, not_after, revoked_at, reason, status, pem, also under the names that other CAs and\n" +
	"           spreadsheets use; revocations without a date take effect now\n  openssl  index.txt, or the folder that holds it; " +
	"certificates are read from newcerts, certs or\n           certs_by_serial (easy-rsa) beside it\n  cfssl    the certdb, SQLite; " +
	"or its table certificates as CSV or JSON\n  step-ca  JSON, one object after the other: the values of revoked_x509_certs as they " +
	"are, those of x509_certs as\n           {\"certificate\": \"base64\"}\n  ejbca    the database as pg_dump writes it; " +
	"or the table CertificateData as CSV (mysql --batch) or JSON"

// read yields the records one at a time.
func (o oldRecords) read(ctx context.Context, yield oldca.Yield) error {
	if o.kind == oldca.EJBCA && o.of != nil {
		yield = oldca.Only(o.of, yield)
	}
	if o.kind != oldca.CFSSL || !isSQLite(o.path) {
		return oldca.Read(o.kind, o.path, yield)
	}

	n := 0
	return cfssl.Rows(ctx, o.path, func(row map[string]any) error {
		n++
		return oldca.Row(o.kind, fmt.Sprintf("row %d", n), row, yield)
	})
}

func isSQLite(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	head := make([]byte, 16)
	_, err = io.ReadFull(f, head)
	return err == nil && string(head) == "SQLite format 3\x00"
}

// digest identifies the records in the audit log: the SHA-256 of a file or, for a folder, of everything read from it, in order.
func (o oldRecords) digest(ctx context.Context) (string, error) {
	h := sha256.New()
	if info, err := os.Stat(o.path); err != nil {
		return "", err
	} else if !info.IsDir() {
		f, err := os.Open(o.path)
		if err != nil {
			return "", err
		}
		defer f.Close()
		_, err = io.Copy(h, f)
		return hex.EncodeToString(h.Sum(nil)), err
	}

	err := o.read(ctx, func(c *oldca.Certificate, _ *oldca.Mistake) error {
		if c != nil {
			h.Write(c.DER)
			h.Write(c.Serial)
		}
		return nil
	})

	return hex.EncodeToString(h.Sum(nil)), err
}

// importer uploads certificates of another CA to the server.
type importer struct {
	r          *client.Remote
	issuer     string
	kind, path string
	of         *x509.Certificate // the issuer; certificates with unknown expiry get its expiry
}

// imported counts.
type imported struct{ read, kept, revoked, already, mistakes, undated, bare int }

// A request stays below the server's size limit.
const (
	batchOctets = 40 << 10
	batchItems  = 1000
)

// maxShown bounds the errors that are reported individually.
const maxShown = 100

// run checks everything first, and imports only if there are no errors or they are to be skipped. With dry it only checks.
func (im *importer) run(c *cobra.Command, dry, lenient bool) (imported, error) {
	o := oldRecords{im.kind, im.path, im.of}
	source, err := o.digest(c.Context())
	if err != nil {
		return imported{}, exit.With(exit.Usage, err)
	}

	found, err := im.pass(c, o, source, true)
	if err != nil {
		return found, err
	}
	if found.mistakes > 0 && !lenient {
		return found, exit.Errorf(exit.Verify,
			"%d records cannot be imported; nothing was done. Fix them, or skip them with --skip-mistakes", found.mistakes)
	}
	if dry {
		return found, nil
	}

	done, err := im.pass(c, o, source, false)
	if err == nil && done.mistakes > found.mistakes {
		err = exit.Errorf(exit.Verify, "%d records were refused after they had been checked; repeat the command to see why",
			done.mistakes-found.mistakes)
	}
	return done, err
}

// pass sends all records in batches: certificates first, since lists of serials do not say when these expire.
func (im *importer) pass(c *cobra.Command, o oldRecords, source string, dry bool) (n imported, err error) {
	mistake := func(where, what string) {
		if n.mistakes++; dry && n.mistakes <= maxShown {
			plaintext.Printf(c.ErrOrStderr(), "%s: %s\n", where, what)
		}
	}

	var batch []api.ForeignCertificate
	var where []string
	size := 0
	flush := func() error {
		if len(batch) == 0 {
			return nil
		}

		body := api.ForeignRequest{Certificates: batch, Source: source, DryRun: dry}
		res, err := im.r.Post(c.Context(), api.ImportCertificates.For(im.issuer), body)
		if err != nil {
			return err
		}

		n.kept, n.revoked, n.already = n.kept+res.Kept, n.revoked+res.Revoked, n.already+res.Already
		for _, r := range res.Refused {
			if r.Place >= 0 && r.Place < len(where) {
				mistake(where[r.Place], r.Detail)
			}
		}

		batch, where, size = batch[:0], where[:0], 0
		return nil
	}

	for _, whole := range []bool{true, false} {
		err := o.read(c.Context(), func(f *oldca.Certificate, m *oldca.Mistake) error {
			if m != nil && whole {
				mistake(m.Where, m.What)
			}
			if f == nil || (f.DER != nil) != whole {
				return nil
			}

			// A wrong guess would revoke other certificates than the old CA did.
			if f.DER == nil && f.MayBeDecimal {
				mistake(f.Where,
					"no serial has a letter, so they may be decimal or hexadecimal; name the column serial_decimal or serial_hex")
				return nil
			}

			item := im.item(f)
			n.read++
			if f.Undated {
				n.undated++
			}
			if f.DER == nil {
				n.bare++
			}

			if size += len(f.DER)*4/3 + 200; size > batchOctets || len(batch) == batchItems {
				if err := flush(); err != nil {
					return err
				}
				size = len(f.DER)*4/3 + 200
			}

			batch, where = append(batch, item), append(where, f.Where)
			return nil
		})
		if err == nil {
			err = flush()
		}
		if err != nil {
			return n, err
		}
	}

	return n, nil
}

func (im *importer) item(f *oldca.Certificate) api.ForeignCertificate {
	item := api.ForeignCertificate{Certificate: f.DER, Serial: hex.EncodeToString(f.Serial), Reason: f.Reason}

	// An expiry date in a list may be misread, and the revocation would leave the CRL at that date. The issuer's expiry is
	// later.
	doubtful := f.DER == nil && !f.RevokedAt.IsZero() && im.of != nil && f.NotAfter.Before(im.of.NotAfter)
	if end := f.NotAfter; !end.IsZero() && !doubtful {
		item.NotAfter = &end
	} else if im.of != nil {
		item.NotAfter = &im.of.NotAfter
	}

	if at := f.RevokedAt; !at.IsZero() {
		item.RevokedAt = &at
	}

	return item
}

func caCertificatesCommand() *cobra.Command {
	var r client.Remote
	var from oldRecords
	var dry, lenient bool
	c := &cobra.Command{
		Use: "import-certificates ISSUER --from KIND PATH", Short: "Import an adopted CA's certificates and revocations",
		Long: "All records are checked first; if any is invalid, nothing is imported. It is safe to repeat, also with newer records: " +
			"existing\ndata is kept and new revocations are added. If a record contains the full certificate, " +
			"it can be searched for and\nrevoked by serial (chancery cert revoke).\n\n" + fromHelp,
		Example: "  chancery ca import-certificates corp --from openssl /etc/pki/CA --dry-run",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 2 || from.kind == "" {
				return exit.Errorf(exit.Usage, "give ISSUER, --from KIND and PATH; see chancery ca import-certificates --help")
			}

			im := importer{r: &r, issuer: args[0], kind: from.kind, path: args[1]}
			h, err := r.Get(c.Context(), api.ListIssuers)
			if err != nil {
				return err
			}

			for _, i := range h.Issuers {
				if i.Name != args[0] {
					continue
				}
				cert, err := cas.ParseCertificate(i.Certificate)
				if err != nil {
					return err
				}
				im.of = cert
			}

			n, err := im.run(c, dry, lenient)
			if err != nil {
				return err
			}
			if n.read+n.mistakes == 0 {
				return exit.Errorf(exit.Usage, "%s holds no certificate and no revocation of %s", args[1], plaintext.Visible(args[0]))
			}

			if n.undated > 0 {
				plaintext.Printf(c.ErrOrStderr(), "%d are revoked without a date: they count as revoked from now on\n", n.undated)
			}
			if n.bare > 0 {
				plaintext.Printf(c.ErrOrStderr(),
					"%d have only a serial number, without the certificate: they are shown without names, "+
						"and cert revoke does not find them\n", n.bare)
			}

			command.SetResult(c.Context(), map[string]int{
				"imported": n.kept, "skipped": n.mistakes, "revoked": n.revoked, "already_revoked": n.already,
			})
			if dry {
				return plaintext.Printf(c.OutOrStdout(),
					"%d records can be imported, %d cannot; %d revocations are new, %d are known; nothing was done\n",
					n.kept, n.mistakes, n.revoked, n.already)
			}

			return plaintext.Printf(c.OutOrStdout(), "%d records imported: %d revocations are new, %d were known; %d skipped\n",
				n.kept, n.revoked, n.already, n.mistakes)
		},
	}

	r.Flags(c)
	from.flags(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "check the records, and import nothing")
	c.Flags().BoolVar(&lenient, "skip-mistakes", false, "skip records that cannot be imported")
	return command.Needs(c, rbac.ReadCertificates, rbac.RevokeCertificates)
}

// shadowResult is what a profile would have made of one certificate.
type shadowResult struct {
	Where  string `json:"where"`
	Serial string `json:"serial"`
	adminapi.ShadowResult
}

func caShadowCommand() *cobra.Command {
	var r client.Remote
	var from oldRecords
	var profileName, file, issuer string
	var asJSON, all bool
	c := &cobra.Command{
		Use: "shadow --profile P --from KIND PATH", Short: "Show how a profile would have handled another CA's requests",
		Example: "  chancery ca shadow --profile tls-server --from openssl /etc/pki/CA",
		Long: "Each certificate of the old CA is treated as a request for its key, subject and names. Nothing is signed. Run the\n" +
			"command again with newer records for as long as both CAs run side by side.\n\n" + fromHelp,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) != 1 || from.kind == "" || profileName == "" {
				return exit.Errorf(exit.Usage, "give --profile P, --from KIND and PATH; see chancery ca shadow --help")
			}

			from.path = args[0]
			body := adminapi.ShadowRequest{Issuer: issuer}
			if file != "" {
				doc, err := policies.ReadFile(profileName, file)
				if err != nil {
					return err
				}
				body.Document = doc
			}

			s := shadowRun{c: c, r: &r, profile: profileName, body: body, json: asJSON, all: all}
			return s.run(from)
		},
	}

	r.Flags(c)
	from.flags(c)
	c.Flags().StringVar(&profileName, "profile", "", "the profile")
	c.Flags().StringVarP(&file, "file", "f", "", "JSON of a profile that is not in force; needs policies.write")
	c.Flags().StringVar(&issuer, "issuer", "", "issuer to use; default: the profile's first issuer, or the default issuer")
	c.Flags().BoolVar(&asJSON, "json", false, "one JSON object per certificate")
	c.Flags().BoolVar(&all, "all", false, "also list certificates that would be the same")
	command.CompleteFlag(c, "profile", client.ProfileNames)
	return command.Needs(c, rbac.ReadPolicies)
}

// shadowRun sends batches and counts the results.
type shadowRun struct {
	c         *cobra.Command
	r         *client.Remote
	profile   string
	body      adminapi.ShadowRequest
	json, all bool

	batch                          [][]byte
	about                          []shadowResult
	size                           int
	same, other, refused, mistakes int
}

// shadowItems is how many certificates one request may have.
const shadowItems = 50

func (s *shadowRun) run(from oldRecords) error {
	err := from.read(s.c.Context(), func(f *oldca.Certificate, m *oldca.Mistake) error {
		if m != nil || f.DER == nil && f.RevokedAt.IsZero() {
			if s.mistakes++; m != nil && s.mistakes <= maxShown {
				plaintext.Printf(s.c.ErrOrStderr(), "%s\n", m.Error())
			}
			return nil
		}
		if f.DER == nil { // an entry of a CRL
			return nil
		}

		if s.size+len(f.DER)*4/3 > batchOctets || len(s.batch) == shadowItems {
			if err := s.flush(); err != nil {
				return err
			}
		}

		s.size += len(f.DER) * 4 / 3
		s.batch, s.about = append(s.batch, bytes.Clone(f.DER)), append(s.about,
			shadowResult{Where: f.Where, Serial: hex.EncodeToString(f.Serial)})
		return nil
	})
	if err == nil {
		err = s.flush()
	}
	if err == nil && s.same+s.other+s.refused+s.mistakes == 0 {
		err = exit.Errorf(exit.Usage, "%s holds no certificate", from.path)
	}
	if err != nil {
		return err
	}

	return plaintext.Printf(s.c.ErrOrStderr(),
		"%d would be the same, %d would differ, %d would be refused; %d records hold no certificate\n",
		s.same, s.other, s.refused, s.mistakes)
}

func (s *shadowRun) flush() error {
	if len(s.batch) == 0 {
		return nil
	}

	s.body.Certificates = s.batch
	res, err := s.r.Post(s.c.Context(), adminapi.ShadowProfile.For(s.profile), s.body)
	if err != nil {
		return err
	}
	if len(res.Results) != len(s.about) {
		return errors.New("the server returned the wrong number of results")
	}

	for i, one := range s.about {
		one.ShadowResult = res.Results[i]
		if err := s.show(one); err != nil {
			return err
		}
	}

	s.batch, s.about, s.size = nil, nil, 0
	return nil
}

func (s *shadowRun) show(one shadowResult) error {
	verdict := "same"
	switch {
	case one.Refused != "":
		s.refused++
		verdict = "refused: " + one.Refused
	case len(one.Differs) > 0:
		s.other++
		var parts []string
		for _, d := range one.Differs {
			parts = append(parts, fmt.Sprintf("%s %q, was %q", d.Member, d.Would, d.Was))
		}
		verdict = "differs: " + strings.Join(parts, "; ")
	default:
		s.same++
		if !s.all {
			return nil
		}
	}

	if s.json {
		return plaintext.NewJSONEncoder(s.c.OutOrStdout()).Encode(one)
	}

	return plaintext.Printf(s.c.OutOrStdout(), "%s  %s  %s\n", one.Serial, one.Where, verdict)
}

func caImportCRLCommand() *cobra.Command {
	var r client.Remote
	var dry bool
	c := &cobra.Command{
		Use: "import-crl ISSUER FILE...", Short: "Import the last published CRL after restoring an older database",
		Long: "Revokes every serial on the CRL that is not yet revoked here, with its date and reason, even if the database does not\n" +
			"have the certificate. The issuer's next CRLs get higher numbers. The issuer must have signed the CRL, so any copy will do:\n" +
			"from a web server, a cache or a client. all.pem will do too. It is safe to repeat.",
		Example: "  chancery ca import-crl issuing last.crl --dry-run",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) < 2 {
				return exit.Errorf(exit.Usage, "give ISSUER and the file of its last CRL; see chancery ca import-crl --help")
			}

			h, err := ceremony.FetchIssuers(c.Context(), &r)
			if err != nil {
				return err
			}

			for _, path := range args[1:] {
				if err := importCRLs(c, &r, h, args[0], path, dry); err != nil {
					return err
				}
			}
			return nil
		},
	}

	r.Flags(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "check the CRLs and count their entries, and import nothing")
	return command.Needs(c, rbac.ReadCertificates, rbac.RevokeCertificates)
}

// importCRLs sends an issuer's CRLs from a file, which may have those of other CAs too, as all.pem does.
func importCRLs(c *cobra.Command, r *client.Remote, h *cas.Snapshot, issuer, path string, dry bool) error {
	crls, err := readCRLs(path)
	if err != nil {
		return err
	}

	// If none has the issuer's name, or there is no such issuer, the server says what is wrong.
	known, _ := h.Issuer(issuer)
	if cert, err := cas.ParseCertificate(known.Certificate); err == nil {
		own := slices.DeleteFunc(slices.Clone(crls), func(der []byte) bool {
			l, err := certfile.ParseCRL(der)
			return err == nil && !certpath.SameName(l.RawIssuer, cert.RawSubject)
		})
		if len(own) > 0 {
			crls = own
		}
	}

	for _, der := range crls {
		body := api.CRLRequest{CRL: der, DryRun: dry}
		res, err := r.Post(c.Context(), api.ImportCRL.For(issuer), body)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}

		done := "%s: CRL %d has %d entries: %d are revoked now, %d were already\n"
		if dry {
			done = "%s: CRL %d has %d entries: %d are not revoked here, %d are; nothing was done\n"
		}
		if err := plaintext.Printf(c.OutOrStdout(), done, path, res.Number, res.Entries, res.Revoked, res.Already); err != nil {
			return err
		}
	}

	return nil
}

// readCRLs reads the CRLs of a file, PEM or DER.
func readCRLs(path string) (out [][]byte, err error) {
	b, err := command.ReadLargeFile(path)
	if err != nil {
		return nil, exit.With(exit.Usage, err)
	}
	all, err := certfile.Objects(b)
	if err != nil {
		return nil, exit.Errorf(exit.Usage, "%s: %w", path, err)
	}

	for _, one := range all {
		if one.Kind == "" || one.Kind == certfile.CRL {
			out = append(out, one.Bytes)
		}
	}

	if len(out) == 0 {
		return nil, exit.Errorf(exit.Usage, "%s holds no CRL", path)
	}

	return out, nil
}

// Package ca is chancery ca: issuers, their adoption from other CAs, and their replacement.
package ca

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca/certpath"
	"chancery/ca/certprofile"
	"chancery/ca/oldca"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/ceremony"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/internal/serial"
	"chancery/ops/cas"
)

// Command returns chancery ca.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use: "ca", Short: "Create, rotate and adopt CAs, and turn on OCSP",
		Long: "To migrate an existing CA: adopt or import its key (chancery key adopt, key import), then its certificate with the last\n" +
			"CRL (ca adopt), then what it has issued (ca import-certificates). Before that, ca shadow shows how a profile would have\n" +
			"handled the same requests. For an issuer under an external root: key create --purpose issuer --subject, ca csr, ca import.",
		Example: "  chancery ca create team-a --permit dns:a.example.internal\n  chancery ca ocsp issuing\n" +
			"  chancery ca shadow --profile tls-server --from openssl /etc/pki/CA\n" +
			"  chancery ca adopt corp --cert ca.pem --crl crl.pem\n  chancery ca import-certificates corp --from openssl /etc/pki/CA",
	}

	c.AddCommand(caCreateCommand(), caOCSPCommand(), caListCommand(), caShowCommand(), caRequestCommand(), caAdoptCommand(),
		caImportCommand(), caCertificatesCommand(), caImportCRLCommand(), caFromVaultCommand(), caShadowCommand(),
		caRotateCommand(), caDrillCommand(), caRevokeCommand(), caSignCommand())
	return c
}

func caRequestCommand() *cobra.Command {
	var r client.Remote
	var out string
	var subject dn.Name
	c := &cobra.Command{
		Use:   "csr KEY [--out FILE]",
		Short: "Create a CSR for another CA to sign",
		Example: "  chancery ca csr inner --out inner.csr\n" +
			"  chancery ca csr release --subject \"O=Corp,CN=Corp Releases\" --out release.csr",
		RunE: command.WithName(func(c *cobra.Command, name string) error {
			file := userfile.Output{Path: out, Kind: userfile.PEM("a certificate request", "CERTIFICATE REQUEST")}
			if err := command.CheckOptional(file); err != nil {
				return err
			}

			answer, err := r.Post(c.Context(), hsmapi.CreateCSR.For(name), hsmapi.CSRRequest{Subject: subject})
			if err != nil {
				return err
			}

			text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: answer.CSR})
			if out == "" {
				_, err = c.OutOrStdout().Write(text)
				return err
			}

			return file.Write(text)
		}),
	}

	r.Flags(c)
	command.OutOrStdoutFlag(c, &out, "file for the request, PEM; default standard output")
	c.Flags().Var(dn.Flag{Name: &subject}, "subject",
		"subject for a key that signs code, documents or time-stamps; an issuer's key has its own")
	command.CompleteArg(c, client.KeyNames(func(k hsmapi.Key) bool { return k.Purpose == audit.PurposeIssuer.String() }))
	return command.Needs(c, rbac.ManageKeys)
}

// adoption is what ca adopt and ca import have in common.
type adoption struct {
	g                approve.Request
	p                admin.AdoptIssuerParameters
	cert, chain, crl string
}

func (a *adoption) flags(c *cobra.Command) {
	a.g.Flags(c)
	c.Flags().StringVar(&a.p.Key, "issuer-key", "", "name of the CA's key in the cluster; default NAME")
	c.Flags().StringVar(&a.cert, "cert", "", "`FILE` of the CA's certificate: PEM, DER or PKCS #7")
	c.Flags().StringVar(&a.chain, "chain", "", "`FILE` of the certificates above the CA, in any order, including the root; "+
		"omit it for a root")
}

func caAdoptCommand() *cobra.Command {
	var a adoption
	c := &cobra.Command{
		Use:     "adopt NAME --cert FILE --crl FILE [--chain FILE]",
		Short:   "Ask the officers to adopt an existing CA with its certificate and CRL",
		Example: "  chancery ca adopt corp --cert corp.pem --crl corp.crl --chain root.pem",
		Long: "The CA's key must already be in the cluster (chancery key adopt or key import). The command imports all entries of the\n" +
			"CA's last CRL, and then asks the officers. New CRLs keep those entries and continue from that CRL's number. Stop the\n" +
			"old CA first: anything that it revokes or issues later must be imported with ca import-certificates.",
		RunE: func(c *cobra.Command, args []string) error {
			if a.crl == "" {
				return exit.Errorf(exit.Usage,
					"--crl FILE is needed: the last CRL of the old CA; for a key that has signed none use chancery ca import")
			}
			return a.run(c, args)
		},
	}

	a.flags(c)
	c.Flags().StringVar(&a.crl, "crl", "", "`FILE` of the CA's last CRL, PEM or DER")
	c.Flags().Uint64Var(&a.p.CRLNumber, "crl-number", 0, "the last CRL number that the CA used, if higher than that of --crl")
	c.Flags().StringSliceVar(&a.p.CRLURLs, "crl-url", nil, "URL of the CRL as given in the old CA's certificates; "+
		"publish the new CRLs there")
	command.CompleteFlag(c, "issuer-key", client.KeyNames(func(k hsmapi.Key) bool { return k.Purpose == audit.PurposeIssuer.String() }))
	return command.Needs(c, rbac.RevokeCertificates, rbac.ReadApprovals, rbac.Propose)
}

func caImportCommand() *cobra.Command {
	var a adoption
	c := &cobra.Command{
		Use:   "import NAME --cert FILE --chain FILE",
		Short: "Ask the officers to add or renew an issuer whose certificate another CA has signed",
		Long: "The certificate is the one that the other CA issued for the CSR from chancery ca csr. If the key has signed nothing\n" +
			"yet, there is no CRL to continue from. If NAME is already an issuer, its certificate is renewed: key, name and CRLs\n" +
			"stay, and the previous chain is published until it expires.",
		Example: "  chancery ca csr inner --out inner.csr\n  chancery ca import inner --cert inner.pem --chain root.pem",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 1 {
				h, err := ceremony.FetchIssuers(c.Context(), &a.g.API)
				if err != nil {
					return err
				}

				if i, there := h.Issuer(args[0]); there {
					a.p.Renews = true
					if a.p.Key == "" {
						a.p.Key = i.Key
					}
				}
			}
			return a.run(c, args)
		},
	}

	a.flags(c)
	return command.Needs(c, rbac.ReadCertificates, rbac.ReadApprovals, rbac.Propose)
}

func (a *adoption) run(c *cobra.Command, args []string) error {
	name, err := command.OneName(c, args)
	if err != nil {
		return err
	}
	a.p.Name = name
	if a.p.Key == "" {
		a.p.Key = name
	}

	certs, err := readCertificates("--cert", a.cert)
	if err != nil {
		return err
	}

	own := certpath.Lowest(certs)
	if a.chain != "" {
		above, err := readCertificates("--chain", a.chain)
		if err != nil {
			return err
		}
		certs = append(certs, above...)
	}

	a.arrangeChains(c, own, certs)
	if a.crl != "" {
		if err := a.bringCRL(c, own); err != nil {
			return err
		}
	}

	return a.g.Run(c, admin.AdoptIssuer, a.p)
}

// arrangeChains puts every chain that the given certificates form into the request, and names each certificate that clients will not get.
func (a *adoption) arrangeChains(c *cobra.Command, own *x509.Certificate, given []*x509.Certificate) {
	above := certpath.Above(own, given)
	a.p.Certificate = own.Raw
	a.p.Chain = rawCertificates(above)

	main := append([]*x509.Certificate{own}, above...)
	used := slices.Clone(main)
	for _, chain := range certpath.OtherChains(own, above, given, time.Now()) {
		a.p.OtherChains = append(a.p.OtherChains, rawCertificates(chain))
		used = append(used, chain...)

		// One list of certificates can serve two roots only if the second has certified the first.
		shared := min(len(main), len(chain)) - 1
		if !slices.EqualFunc(main[:shared], chain[:shared], (*x509.Certificate).Equal) {
			plaintext.Printf(c.ErrOrStderr(), "Certificates come with the chain to %s. The cross-signed chain to %s is offered to ACME "+
				"clients as an alternate chain.\n", dn.Text(main[len(main)-1].RawSubject), dn.Text(chain[len(chain)-1].RawSubject))
		}
	}

	for _, cert := range given {
		if !slices.ContainsFunc(used, cert.Equal) {
			plaintext.Printf(c.ErrOrStderr(), "Left out, because it is in no valid chain from this CA to a given root: %s, signed by %s\n",
				dn.Text(cert.RawSubject), dn.Text(cert.RawIssuer))
		}
	}
}

func rawCertificates(all []*x509.Certificate) (ders [][]byte) {
	for _, cert := range all {
		ders = append(ders, cert.Raw)
	}
	return ders
}

// bringCRL reads the last CRL of the old CA and has its entries recorded.
func (a *adoption) bringCRL(c *cobra.Command, issuer *x509.Certificate) error {
	crls, err := readCRLs(a.crl)
	if err != nil {
		return fmt.Errorf("--crl: %w", err)
	}

	b := crls[0]
	l, err := certfile.ParseCRL(b)
	if err == nil {
		err = certpath.CheckCRL(l, issuer)
	}
	if err != nil {
		return exit.Errorf(exit.Verify, "--crl %s: %w", a.crl, err)
	}

	if l.Number != nil { // openssl ca without crlnumber writes none
		if !l.Number.IsUint64() {
			return exit.Errorf(exit.Usage, "--crl %s: its number %v is too high to continue from", a.crl, l.Number)
		}
		a.p.CRLNumber = max(a.p.CRLNumber, l.Number.Uint64())
	}

	sum := sha256.Sum256(b)
	a.p.CRLTime, a.p.CRL, a.p.Revoked = l.ThisUpdate.UTC(), hex.EncodeToString(sum[:]), len(l.RevokedCertificateEntries)
	im := importer{r: &a.g.API, issuer: a.p.Key, kind: oldca.PEM, path: a.crl, of: issuer}
	n, err := im.run(c, false, false)
	if err != nil {
		return err
	}
	plaintext.Printf(c.ErrOrStderr(), "CRL %d: %d entries, %d of them are new here\n", a.p.CRLNumber, a.p.Revoked, n.revoked)
	return nil
}

// readCertificates reads the certificates of a PEM file.
func readCertificates(flag, path string) (out []*x509.Certificate, err error) {
	b, err := command.ReadLargeFile(path)
	if err != nil {
		return nil, exit.Errorf(exit.Usage, "%s: %w", flag, err)
	}
	all, err := certfile.Certificates(b)
	if err != nil {
		return nil, exit.Errorf(exit.Usage, "%s %s: %w", flag, path, err)
	}

	for _, der := range all {
		cert, err := certfile.Parse(der)
		if err != nil {
			return nil, exit.Errorf(exit.Usage, "%s %s: %w", flag, path, err)
		}
		out = append(out, cert)
	}

	return out, nil
}

// namesOf returns the subject of an issuer and the CA that signed it, as users read them.
func namesOf(i *api.Issuer) (subject, signedBy string) {
	subject, external := i.Subject, i.ExternalParent
	if cert, err := cas.ParseCertificate(i.Certificate); err == nil {
		subject, external = dn.Text(cert.RawSubject), dn.Text(cert.RawIssuer)
	}
	if i.ExternalParent != "" {
		return subject, external + " (external)"
	}
	return subject, i.Parent
}

var states = cmdline.States{"good": "valid"}

func issuerState(i *api.Issuer) string {
	switch {
	case i.Revoked:
		return "revoked"
	case i.Lost:
		return "key lost"
	case i.Halted:
		return "halted: its CRL is wrong"
	case i.Unusable != "":
		return "halted: " + plaintext.Visible(i.Unusable)
	case time.Now().After(cmp.Or(i.ChainEnds, i.NotAfter)):
		return "expired"
	case i.Closed:
		return "closed"
	case i.Default:
		return "default"
	}

	return "good"
}

// caRow is an issuer, or a subordinate CA whose key is elsewhere.
type caRow struct {
	name, signedBy, state, subject string
	expires                        time.Time
}

var caTable = cmdline.Table[caRow]{
	cmdline.ID("NAME", func(r caRow) string { return r.name }),
	cmdline.Text("SIGNED BY", func(r caRow) string { return r.signedBy }),
	cmdline.State(states, func(r caRow) string { return r.state }),
	cmdline.Time("EXPIRES", "", func(r caRow) time.Time { return r.expires }),
	cmdline.Text("SUBJECT", func(r caRow) string { return r.subject }),
}

func caListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Short:   "List the CAs that this server signs with",
		Example: "  chancery ca list",
	}

	return client.ListCommand(c, api.ListIssuers, func(w io.Writer, h api.IssuerList) {
		var rows []caRow
		for _, i := range h.Issuers {
			subject, signedBy := namesOf(&i)
			rows = append(rows, caRow{i.Name, signedBy, issuerState(&i), subject, cmp.Or(i.ChainEnds, i.NotAfter)})
			for _, s := range i.Subordinates {
				if !s.Renewed || time.Now().Before(s.NotAfter) {
					rows = append(rows, caRow{s.Name, i.Name, subordinateState(s), s.Subject, s.NotAfter})
				}
			}
		}
		caTable.Print(w, rows)
	})
}

func caShowCommand() *cobra.Command {
	var v client.View
	var out string
	c := &cobra.Command{
		Use:     "show NAME",
		Short:   "Show a CA and its certificate",
		Example: "  chancery ca show issuing\n  chancery ca show issuing --json\n  chancery ca show mesh --out mesh.pem",
		RunE: command.WithName(func(c *cobra.Command, name string) error {
			reply, err := v.API.GetReply(c.Context(), api.ListIssuers)
			if err != nil {
				return err
			}

			h := cas.Snapshot{Issuers: reply.Value.Issuers}
			var raw struct{ Issuers []json.RawMessage }
			if err := json.Unmarshal(reply.JSON, &raw); err != nil {
				return fmt.Errorf("reading the server's response: %w", err)
			}
			if at := slices.IndexFunc(h.Issuers, func(i api.Issuer) bool { return i.Name == name }); at >= 0 {
				if err := writeChain(out, &h, "", name); err != nil {
					return err
				}
				return v.PrintItem(c, raw.Issuers[at], func(w io.Writer) { printIssuer(w, &h.Issuers[at]) })
			}

			all := subordinatesNamed(&h, name)
			if len(all) == 0 {
				return cmdline.UnknownName(fmt.Errorf("there is no CA %s; chancery ca list shows all", plaintext.Visible(name)))
			}
			if err := writeChain(out, &h, all[0].Certificate, all[0].Parent); err != nil {
				return err
			}

			return v.PrintItem(c, all[0], func(w io.Writer) { printSubordinate(w, all) })
		}),
	}

	v.Flags(c)
	command.OutFlag(c, &out, "also write the CA's certificate and its chain, including the root, to this file")
	command.CompleteArg(c, caNames)
	return command.Needs(c, rbac.ReadCertificates)
}

var caNames = client.NamesIn(api.ListIssuers, func(h api.IssuerList) (names []string) {
	for _, i := range h.Issuers {
		names = append(names, i.Name)
		for _, s := range i.Subordinates {
			names = append(names, s.Name)
		}
	}
	return names
})

// writeChain writes a PEM text, and after it the certificates from an issuer up to the root. Without a file it does nothing.
func writeChain(file string, h *cas.Snapshot, text, issuer string) error {
	if file == "" {
		return nil
	}

	for range h.Issuers {
		i, ok := h.Issuer(issuer)
		if !ok {
			break
		}
		text += i.Certificate
		if i.Parent == i.Name {
			chain := []byte(text + i.ExternalChain)
			return userfile.Output{Path: file, Kind: command.CAFileLike(chain)}.Write(chain)
		}
		issuer = i.Parent
	}

	return exit.Errorf(exit.Failure, "your role does not show CA %s, which is in its chain", plaintext.Visible(issuer))
}

func printIssuer(w io.Writer, i *api.Issuer) {
	subject, signedBy := namesOf(i)
	chainEnds := ""
	if !i.ChainEnds.IsZero() && i.ChainEnds.Before(i.NotAfter) {
		chainEnds = i.ChainEnds.Format(time.RFC3339) + ", when a CA above it expires"
	}

	var permit, deny []string
	if cert, err := cas.ParseCertificate(i.Certificate); err == nil {
		permit, deny = certprofile.WithoutImplied(certpath.Rules(cert))
	}

	client.Row(w, "name", i.Name)
	states.PrintRow(w, issuerState(i))
	for _, line := range [][2]string{
		{"signed by", signedBy}, {"subject", subject}, {"serial", i.Serial},
		{"SHA-256", i.SHA256}, {"key", i.Key}, {"valid until", i.NotAfter.Format(time.RFC3339)}, {"chain ends", chainEnds},
		{"only names", strings.Join(permit, ", ")}, {"no names", strings.Join(deny, ", ")}, {"OCSP key", i.OCSPKey},
	} {
		if line[1] != "" {
			plaintext.Printf(w, "%s\t%s\n", line[0], line[1])
		}
	}

	for _, x := range i.Cross {
		plaintext.Printf(w, "cross-certificate by\t%s\n", x.By)
	}

	for _, s := range i.Subordinates {
		if !s.Renewed {
			plaintext.Printf(w, "subordinate CA\t%s, %s\n", s.Name, subordinateState(s))
		}
	}

	printPEM(w, i.Certificate)
}

func printPEM(w io.Writer, text string) {
	for line := range strings.Lines(text) {
		plaintext.Printf(w, "%s\n", strings.TrimSpace(line))
	}
}

func caRevokeCommand() *cobra.Command {
	var g approve.Request
	var cause string
	var serials []string
	c := &cobra.Command{
		Use: "revoke ISSUER --cause CODE", Short: "Ask the officers to revoke the certificate of an issuer",
		Long: "The issuer then signs nothing but its CRLs, and the certificates that it has issued are no longer trusted. Its parent\n" +
			"CA must sign a new CRL. If the parent's key is on an offline HSM, the officers must activate that HSM (chancery hsm\n" +
			"activate).",
		Example: "  chancery ca revoke issuing --cause cACompromise --reason \"key found in a backup\"",
		RunE: command.WithName(func(c *cobra.Command, name string) error {
			if cause == "" {
				return exit.Errorf(exit.Usage, "--cause is needed, such as cACompromise or cessationOfOperation; see %s --help",
					c.CommandPath())
			}

			p := admin.RevokeIssuerParameters{Name: name, Cause: cause}
			for _, text := range serials {
				n, err := serial.Parse(text)
				if err != nil {
					return exit.Errorf(exit.Usage, "--serial: %w", err)
				}
				p.Serials = append(p.Serials, hex.EncodeToString(n.Octets))
			}

			if len(serials) == 0 {
				if h, err := ceremony.FetchIssuers(c.Context(), &g.API); err == nil { // else the server says what is missing
					if p.Serials, err = serialsToRevoke(h, name); err != nil {
						return err
					}
				}
			}

			return g.Run(c, admin.RevokeIssuer, p)
		}),
	}

	g.Flags(c)
	c.Flags().StringSliceVar(&serials, "serial", nil, "for a CA whose key is elsewhere: revoke only these of its certificates")
	c.Flags().StringVar(&cause, "cause", "",
		"reason code for the CRL: keyCompromise, cACompromise, affiliationChanged, superseded, cessationOfOperation, "+
			"privilegeWithdrawn, unspecified")
	command.CompleteFlag(c, "cause", command.FixedWords("keyCompromise", "cACompromise", "affiliationChanged", "superseded",
		"cessationOfOperation", "privilegeWithdrawn", "unspecified"))
	return command.Needs(c, rbac.ReadCertificates, rbac.ReadApprovals, rbac.Propose)
}

package cert

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/connection"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/serial"
)

func certShowCommand() *cobra.Command {
	var v client.View
	c := &cobra.Command{
		Use:   "show FILE|SERIAL|NAME",
		Short: "Show a certificate",
		Long: "A NAME stands for the certificate that has exactly that name, and for the newest valid one of a renewal chain.\n" +
			"If there are several, they are listed. A FILE is shown without a server too, but then without its state.\n" +
			"With --json, certinfo matches the output of cfssl certinfo.",
		Example: "  chancery cert show www.pem\n  chancery cert show www.example.internal\n" +
			"  chancery cert show 4F:2A:9C:07:D1:E3:5B:68 --json",
		RunE: func(c *cobra.Command, args []string) error {
			which, err := oneSerial(c, &v.API, args)
			if err != nil {
				return err
			}

			reply, err := v.API.GetReply(c.Context(), api.ShowCertificate.For(which))
			if err != nil && !v.JSON {
				return showFileAlone(c, args[0], err)
			}
			if err != nil {
				return err
			}

			if v.JSON {
				reply.JSON = withCertinfo(reply.JSON)
			}
			return v.Print(c, reply, printDetail)
		},
	}

	v.Flags(c)
	command.CompleteArg(c, newestSerials)
	return command.Needs(c, rbac.ReadCertificates)
}

// row is a label and its value.
type row = [2]string

func printRows(w io.Writer, rows []row) {
	for _, r := range rows {
		if r[1] != "" {
			plaintext.Printf(w, "%s\t%s\n", r[0], r[1])
		}
	}
}

func timestamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

func printDetail(w io.Writer, f api.CertificateDetail) {
	receipt, none := cmp.Or(f.Receipt, &api.Receipt{}), new(string)
	entry := fmt.Sprintf("entry %d, proof: %s", receipt.Index, receipt.ProofURL)
	if f.Foreign {
		entry = "no entry: another CA issued it before its issuer was adopted"
	}

	client.Row(w, "serial", f.Serial)
	states.PrintRow(w, certificateState(&f))
	printRows(w, []row{
		{"compromised", timestamp(cmp.Or(f.Revoked, &api.Revocation{}).Since)},
		{"subject", subjectIn(f.Certificate)},
		{"names", client.Whose(f.Summary)}, {"issuer", f.Issuer}, {"profile", f.Profile},
		{"requester", cmdline.RequesterWithNotation(f.Requester)},
		{"valid from", timestamp(f.NotBefore)}, {"valid until", f.NotAfter.UTC().Format(time.RFC3339)},
		{"renews", *cmp.Or(f.Renews, none)}, {"renewed by", *cmp.Or(f.RenewedBy, none)},
	})

	if block, _ := pem.Decode([]byte(f.Certificate)); block != nil {
		if cert, err := certfile.Parse(block.Bytes); err == nil {
			printRows(w, keyRows(cert))
		}
	}
	client.Row(w, "audit log", entry)

	for line := range strings.Lines(f.Certificate) {
		plaintext.Printf(w, "%s\n", strings.TrimSpace(line))
	}
}

var usageNames = map[x509.ExtKeyUsage]string{
	x509.ExtKeyUsageAny: "any", x509.ExtKeyUsageServerAuth: "TLS server", x509.ExtKeyUsageClientAuth: "TLS client",
	x509.ExtKeyUsageCodeSigning: "code signing", x509.ExtKeyUsageEmailProtection: "email",
	x509.ExtKeyUsageTimeStamping: "time-stamping", x509.ExtKeyUsageOCSPSigning: "OCSP signing",
}

// keyRows describes a certificate's key and what it may be used for, and has the certificate's fingerprint.
func keyRows(cert *x509.Certificate) []row {
	key := cert.PublicKeyAlgorithm.String()
	switch public := cert.PublicKey.(type) {
	case *ecdsa.PublicKey:
		key += " " + public.Curve.Params().Name
	case *rsa.PublicKey:
		key += fmt.Sprint(" ", public.N.BitLen())
	}

	var usages []string
	if cert.IsCA {
		usages = append(usages, "CA")
	}
	for _, usage := range cert.ExtKeyUsage {
		usages = append(usages, cmp.Or(usageNames[usage], usage.String()))
	}
	for _, oid := range cert.UnknownExtKeyUsage {
		usages = append(usages, oid.String())
	}

	return []row{{"key", key}, {"usage", strings.Join(usages, ", ")}, {"SHA-256", fmt.Sprintf("%x", sha256.Sum256(cert.Raw))}}
}

// showFileAlone prints what a file itself says, if word names one. failure is why no server has said more.
func showFileAlone(c *cobra.Command, word string, failure error) error {
	certs, _ := certificatesToRevoke(word)
	if _, paths := files([]string{word}); len(paths) == 0 || len(certs) != 1 {
		return failure
	}
	cert := certs[0]

	names := slices.Concat(cert.DNSNames, cert.EmailAddresses)
	for _, address := range cert.IPAddresses {
		names = append(names, address.String())
	}
	for _, uri := range cert.URIs {
		names = append(names, uri.String())
	}

	w := cmdline.Align(c.OutOrStdout())
	printRows(w, []row{
		{"serial", serial.Number{Octets: cert.SerialNumber.Bytes()}.String()}, {"subject", cert.Subject.String()},
		{"names", strings.Join(names, " ")}, {"issuer", cert.Issuer.String()},
		{"valid from", timestamp(cert.NotBefore)}, {"valid until", timestamp(cert.NotAfter)},
	})
	printRows(w, keyRows(cert))
	if err := w.Flush(); err != nil {
		return err
	}

	switch {
	case errors.Is(failure, connection.ErrNoServer):
		return plaintext.Printf(c.ErrOrStderr(), "note: you are not logged in, so revocation was not checked\n")
	case client.IsNotFound(failure):
		return exit.Errorf(exit.Code(failure), "this CA has no record of %s, or you may not read it", plaintext.Visible(word))
	}
	return failure
}

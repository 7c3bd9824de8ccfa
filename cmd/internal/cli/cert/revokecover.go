package cert

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/ca"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/plaintext"
	"chancery/internal/serial"
)

const coverageHelp = "Every cause except superseded also revokes the certificate's renewal chain: all certificates that were\n" +
	"renewed from one another with chancery cert renew, EST or SCEP. keyCompromise also blocks the key, and revokes all its\n" +
	"certificates, including those for SSH. On a terminal the command lists these and asks first; --dry-run only lists them."

func (v *revoker) coverageFlags(c *cobra.Command) {
	c.Flags().BoolVar(&v.only, "only", false, "only the given certificates; their renewals stay valid, and go on renewing")
	c.Flags().BoolVarP(&v.yes, "yes", "y", false, "do not ask for confirmation")
}

// confirmCoverage lists what the revocation covers besides the given certificates, in a dry run or at a terminal, where it also asks
// whether to go on. It returns the serials, which it may have had to read from --list.
func (v *revoker) confirmCoverage(c *cobra.Command, args []string) ([]string, error) {
	dry := command.IsDryRun(c.Context())
	asks := command.AtTerminal(c.InOrStdin()) && !v.yes && !dry
	alreadyListed := v.keyName != "" || v.since != nil
	onlyNamed := v.reason == ca.Superseded.String() && v.found == "" && v.key == ""
	if !dry && !asks || alreadyListed || onlyNamed {
		return args, nil
	}

	args, err := v.readList(c, args)
	if err != nil {
		return nil, err
	}

	found, err := v.coverage(c, args)
	if err != nil {
		return nil, fmt.Errorf("nothing was revoked, because what it covers cannot be listed: %w; --yes revokes without a list", err)
	}
	if found.Total+found.Matches == 0 {
		return args, nil
	}

	w := c.ErrOrStderr()
	printSome(w, "The search matches %s:", found.Matches, found.Newest)
	if v.escaped || v.key != "" {
		printSome(w, "This covers %s:", found.Total, found.Certificates)
	} else {
		printSome(w, "This also covers %s of the same renewal chain or key:", found.Total, found.Certificates)
	}

	if asks && !command.Confirm(c, "Continue?") {
		return nil, errors.New("nothing was changed; to spare renewals and other certificates of the key, add --only")
	}
	return args, nil
}

// coverage asks the server what the revocation would cover. Unreadable files and refusals are left to the revocation to report.
func (v *revoker) coverage(c *cobra.Command, args []string) (all api.Coverage, err error) {
	serials, paths := files(args)
	for _, path := range paths {
		certs, _ := certificatesToRevoke(path)
		for _, cert := range certs {
			serials = append(serials, serial.Number{Octets: cert.SerialNumber.Bytes()}.Exact())
		}
	}
	if len(paths) > 0 && len(serials) == 0 {
		return all, nil
	}

	err = v.eachRequest(c, serials, func(body api.BulkRequest) error {
		found, err := v.r.Post(c.Context(), api.PreviewRevocation, v.complete(body))
		if answer, ok := errors.AsType[client.StatusError](err); ok && slices.Contains(refusalsOfOne, answer.Status) {
			return nil
		}

		all.Matches = found.Matches
		all.Newest = found.Newest
		all.Total += found.Total
		all.Certificates = append(all.Certificates, found.Certificates...)
		return err
	})
	return all, err
}

// printCovered lists the certificates that were not named, but covered.
func (v *revoker) printCovered(w io.Writer, list []api.Summary) {
	if len(list) == 0 {
		return
	}

	if !v.escaped {
		plaintext.Printf(w, "Among them, of the same renewal chain or key:\n")
	}
	printCertificates(w, list)
}

// printSome lists the first of a number of certificates, under a heading with a verb for that number.
func printSome(w io.Writer, heading string, total int, first []api.Summary) {
	if total == 0 {
		return
	}

	plaintext.Printf(w, heading+"\n", cmdline.Count(total, "certificate"))
	printCertificates(w, first)
	if more := total - len(first); more > 0 {
		plaintext.Printf(w, "  … and %d more\n", more)
	}
}

func printCertificates(w io.Writer, list []api.Summary) {
	for _, one := range list {
		plaintext.Printf(w, "  %s  %s  until %s  %s\n", one.Serial, one.Issuer, one.NotAfter.UTC().Format(time.DateOnly), client.Whose(one))
	}
}

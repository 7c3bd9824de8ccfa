package cert

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/serial"
)

func certHold() *cobra.Command {
	v := revoker{reason: "certificateHold"}
	c := &cobra.Command{
		Use: "hold SERIAL|FILE.pem... | hold NAME", Short: "Put certificates on hold",
		Example: "  chancery cert hold www.pem",
		RunE:    v.run,
		Long: "They count as revoked until chancery cert release, or are revoked permanently with chancery cert revoke.\n" +
			"A hold covers a certificate's renewal chain, as a revocation does.\n\n" + NameHelp,
	}
	v.r.Flags(c)
	v.coverageFlags(c)
	command.ReasonFlag(c, &v.comment)
	c.Flags().BoolVar(&v.asJSON, "json", false, "print JSON")
	c.Flags().StringVar(&v.list, "list", "", "`FILE` with one serial per line; - is standard input")
	return command.Needs(c, rbac.RevokeCertificates)
}

func certRelease() *cobra.Command {
	var r client.Remote
	var body api.ReasonRequest
	c := &cobra.Command{
		Use: "release SERIAL|FILE.pem|NAME...", Short: "Release certificates from hold",
		Long:    "This also releases the other certificates of the same renewal chain that are on hold.\n\n" + NameHelp,
		Example: "  chancery cert release 4f2a9c07d1e35b68",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return exit.Errorf(exit.Usage, "give at least one SERIAL")
			}
			if err := refuseSplitSerial(args); err != nil {
				return err
			}

			serials, err := serialsOf(args)
			if err != nil {
				return err
			}

			var released []api.Summary
			var delayed error
			for _, text := range serials {
				if slices.ContainsFunc(released, func(s api.Summary) bool { return isSerialOf(s, text) }) {
					continue
				}

				more, unpublished, err := release(c, &r, text, body)
				if err != nil {
					return err
				}
				released = append(released, more...)
				if len(unpublished) > 0 {
					delayed = errors.New(strings.Join(unpublished, "; "))
				}
			}

			return delayed
		},
	}

	r.Flags(c)
	command.ReasonFlag(c, &body.Reason)
	return command.Needs(c, rbac.RevokeCertificates)
}

// release ends the hold of one certificate, and returns it with the others of its renewal chain.
func release(c *cobra.Command, r *client.Remote, text string, body api.ReasonRequest) (all []api.Summary, unpublished []string, _ error) {
	which, err := onHold.Serial(c, r, text)
	if err != nil {
		return nil, nil, err
	}

	result, err := r.Post(c.Context(), api.ReleaseCertificate.For(which), body)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", plaintext.Visible(text), err)
	}

	all = append([]api.Summary{result.Summary}, result.Also...)
	out := c.OutOrStdout()
	for _, one := range all {
		if one.Revoked != nil { // it has only stood for its renewal chain
			continue
		}
		if err := plaintext.Printf(out, "%s is %s again\n", one.Serial, states.Shown(out, "good")); err != nil {
			return nil, nil, err
		}
	}
	return all, result.Unpublished, nil
}

// isSerialOf reports whether a text spells the serial of a certificate.
func isSerialOf(s api.Summary, text string) bool {
	n, err := serial.Parse(text)
	return err == nil && (hex.EncodeToString(n.Octets) == s.Serial || hex.EncodeToString(n.Decimal) == s.Serial)
}

package ca

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/ceremony"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/cas"
)

// subordinate is a certificate of a CA whose key is elsewhere.
type subordinate struct {
	api.Subordinate
	Parent string `json:"parent"`
}

// subordinatesNamed returns the certificates of such a CA, the current one first.
func subordinatesNamed(h *cas.Snapshot, name string) (all []subordinate) {
	for _, i := range h.Issuers {
		for _, s := range i.Subordinates {
			if s.Name == name {
				all = append(all, subordinate{s, i.Name})
			}
		}
	}

	slices.Reverse(all)
	slices.SortStableFunc(all, func(a, b subordinate) int { return b.NotAfter.Compare(a.NotAfter) })
	if at := slices.IndexFunc(all, func(s subordinate) bool { return !s.Revoked }); at > 0 {
		all[0], all[at] = all[at], all[0]
	}

	return all
}

func subordinateState(s api.Subordinate) string {
	switch {
	case s.Revoked:
		return "revoked"
	case time.Now().After(s.NotAfter):
		return "expired"
	case s.Renewed:
		return "renewed"
	}
	return "key elsewhere"
}

func printSubordinate(w io.Writer, all []subordinate) {
	s := all[0]
	client.Row(w, "name", s.Name)
	states.PrintRow(w, subordinateState(s.Subordinate))
	for _, line := range [][2]string{
		{"signed by", s.Parent}, {"subject", s.Subject}, {"serial", s.Serial},
		{"valid until", s.NotAfter.Format(time.RFC3339)}, {"CAs below", fmt.Sprint(s.PathLen)},
		{"only names", strings.Join(s.Permit, ", ")}, {"no names", strings.Join(s.Deny, ", ")},
		{"note", "its key is elsewhere, so what it signs is not in the audit log"},
	} {
		if line[1] != "" {
			plaintext.Printf(w, "%s\t%s\n", line[0], line[1])
		}
	}

	for _, other := range all[1:] {
		plaintext.Printf(w, "other certificate\t%s, %s, until %s\n",
			other.Serial, subordinateState(other.Subordinate), other.NotAfter.Format(time.RFC3339))
	}

	printPEM(w, s.Certificate)
}

// serialsToRevoke returns the certificates of a CA whose key is elsewhere that are in force; none for other CAs.
func serialsToRevoke(h *cas.Snapshot, name string) (serials []string, err error) {
	all := subordinatesNamed(h, name)
	for _, s := range all {
		if !s.Revoked && time.Now().Before(s.NotAfter) {
			serials = append(serials, s.Serial)
		}
	}
	if len(all) > 0 && len(serials) == 0 {
		return nil, exit.Errorf(exit.Failure, "all certificates of %s are already revoked or have expired", plaintext.Visible(name))
	}
	return serials, nil
}

// signing is the command ca sign.
type signing struct {
	g            approve.Request
	p            admin.SubordinateParameters
	csr          string
	permit, deny []string
}

func caSignCommand() *cobra.Command {
	var s signing
	c := &cobra.Command{
		Use: "sign NAME --csr FILE --issuer ISSUER --permit NAMES", RunE: s.run,
		Short: "Ask the officers to certify a CA whose key is elsewhere",
		Long: "For the CA of a service mesh, Vault, FreeIPA, AD CS or a firewall. What that CA signs is not in the audit log, so\n" +
			"--permit is required. If NAME exists, it is renewed, with its current issuer, path length and name constraints unless you\n" +
			"give others. After approval, chancery ca show NAME --out FILE writes the certificate with its chain.",
		Example: "  chancery ca sign mesh --csr mesh.csr --issuer root --permit uri:cluster.local --valid-for 1y\n" +
			"  chancery ca show mesh --out mesh.pem",
	}

	s.g.Flags(c)
	f := c.Flags()
	f.StringVar(&s.csr, "csr", "", "`FILE` of the CA's request, PEM or DER")
	f.StringVar(&s.p.Issuer, "issuer", "", "the CA that signs it")
	f.StringVar(&s.p.Profile, "profile", ca.SubordinateProfile, "certificate profile")
	f.IntVar(&s.p.PathLen, "path-len", 0, "levels of CAs allowed below it")
	f.StringVar(&s.p.Validity, "valid-for", "", "how long it is valid, e.g. 1y or 90d; default: as long as the profile allows")
	f.StringArrayVar(&s.permit, "permit", nil, "the only names that it may certify: dns:DOMAIN, ip:NETWORK, email:HOST, uri:HOST; or any")
	f.StringArrayVar(&s.deny, "deny", nil, "names that it may not certify, written as for --permit")
	return command.Needs(c, rbac.ReadCertificates, rbac.ReadApprovals, rbac.Propose)
}

func (s *signing) run(c *cobra.Command, args []string) (err error) {
	if s.p.Name, err = command.OneName(c, args); err != nil {
		return err
	}
	if s.csr == "" {
		return exit.Errorf(exit.Usage, "--csr FILE is needed: the request of the CA")
	}

	b, err := command.ReadFile(s.csr)
	if err != nil {
		return err
	}
	if s.p.CSR, err = certfile.Request(b); err != nil {
		return exit.Errorf(exit.Usage, "--csr %s: %w", s.csr, err)
	}

	s.p.Permit, s.p.AnyName = ca.ReadPermitted(strings.Join(s.permit, " "))
	s.p.Deny = certprofile.SplitRules(strings.Join(s.deny, " "))
	if err := cmp.Or(checkRules("permit", s.permit), checkRules("deny", s.deny), checkNotEmpty(c)); err != nil {
		return err
	}

	h, err := ceremony.FetchIssuers(c.Context(), &s.g.API)
	if err != nil {
		return err
	}

	if was, parent := h.LastSigned(s.p.Name); parent != "" {
		s.keepLimits(c, subordinate{was, parent})
	}
	if s.p.Issuer == "" {
		return exit.Errorf(exit.Usage, "--issuer is needed: the CA that signs it; chancery ca list shows all")
	}

	err = s.g.Run(c, admin.SignSubordinate, s.p)
	if !s.g.JSON && (err == nil || exit.Code(err) == exit.Pending) {
		plaintext.Printf(c.OutOrStdout(), "Once it is signed: %s ca show %s --out %[2]s.pem\n", command.Program(), s.p.Name)
	}

	return err
}

// checkRules refuses an empty value, as an unset shell variable gives, which would lift a limit.
func checkRules(flag string, values []string) error {
	if slices.ContainsFunc(values, func(v string) bool { return len(certprofile.SplitRules(v)) == 0 }) {
		return exit.Errorf(exit.Usage, "--%s has an empty value; give names, or omit the flag, "+
			"so that a renewal keeps the current names", flag)
	}
	return nil
}

// checkNotEmpty refuses empty values that would stand for a default.
func checkNotEmpty(c *cobra.Command) error {
	for _, name := range []string{"issuer", "profile", "algorithm", "validity", "valid-for"} {
		if f := c.Flags().Lookup(name); f != nil && f.Changed && strings.TrimSpace(f.Value.String()) == "" {
			return exit.Errorf(exit.Usage, "--%s has an empty value; give one, or leave it out", name)
		}
	}
	return nil
}

// keepLimits lets a renewal widen nothing by omission.
func (s *signing) keepLimits(c *cobra.Command, was subordinate) {
	s.p.Issuer = cmp.Or(s.p.Issuer, was.Parent)
	if !c.Flags().Changed("path-len") {
		s.p.PathLen = was.PathLen
	}
	if !c.Flags().Changed("permit") {
		s.p.Permit = was.Permit
	}
	if !c.Flags().Changed("deny") {
		s.p.Deny = was.Deny
	}
}

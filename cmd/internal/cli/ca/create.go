package ca

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca/certprofile"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/ceremony"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/policies"
	"chancery/cmd/internal/cmdline"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/dn"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/cas"
)

// creation is the command ca create.
type creation struct {
	g approve.Request
	cas.CAStep
}

func caCreateCommand() *cobra.Command {
	var o creation
	c := &cobra.Command{
		Use: "create NAME", Short: "Ask the officers for a new intermediate CA", RunE: command.WithName(o.run),
		Long: "Generates the CA's key in the HSMs, and has the root certify it. Use the CA with chancery cert issue --issuer NAME.\n" +
			"For a new root, or for several changes with a transcript for auditors, see chancery ceremony --help.",
		Example: "  chancery ca create team-a --permit dns:a.example.internal --wait\n" +
			"  chancery ca create devices --subject \"O=Example,CN=Device CA\" --algorithm RSA-3072",
	}

	o.g.Flags(c)
	f := c.Flags()
	f.StringVar(&o.Issuer, "issuer", "", "the CA that signs it; default: the CA that signed the default issuer")
	f.Var(dn.Flag{Name: &o.Subject}, "subject", "subject, as O=Example,CN=Team A; default: the issuer's subject, with NAME as its CN")
	f.StringVar(&o.Algorithm, "algorithm", "", "algorithm of the key, such as P-256 or RSA-3072; default P-384, or ML-DSA-65 below ML-DSA")
	f.StringVar(&o.Profile, "profile", "issuing", "certificate profile, which sets the lifetime; intermediate allows CAs below it")
	f.StringArrayVar(&o.Permit, "permit", nil, "the only names that it may certify: dns:DOMAIN, ip:NETWORK, email:HOST, uri:HOST")
	f.StringArrayVar(&o.Deny, "deny", nil, "names that it may not certify, written as for --permit")
	f.StringSliceVar(&o.HSMs, "hsm", nil, "the HSMs that hold the key; default: all")

	command.CompleteArg(c, command.NoWords)
	command.CompleteFlag(c, "hsm", client.HSMNames())
	return command.Needs(c, rbac.ReadCertificates, rbac.ReadHSM, rbac.ReadKeys, rbac.ReadPolicies, rbac.ManageHSM,
		rbac.ReadApprovals, rbac.Propose)
}

func (o *creation) run(c *cobra.Command, name string) error {
	if err := cmp.Or(checkRules("permit", o.Permit), checkRules("deny", o.Deny), checkNotEmpty(c),
		policies.RefuseEmptyLists(c, "hsm")); err != nil {
		return err
	}
	o.Name = name
	o.Permit = certprofile.SplitRules(strings.Join(o.Permit, " "))
	o.Deny = certprofile.SplitRules(strings.Join(o.Deny, " "))

	// A CA of this name may also appear while the command waits for an offline HSM. It need not be what was asked for.
	refresh := func() (*cas.Snapshot, error) {
		h, err := ceremony.FetchHierarchy(c.Context(), &o.g.API)
		if err != nil {
			return nil, err
		}
		if _, exists := h.Issuer(name); exists {
			return nil, fmt.Errorf("the CA %s exists already; chancery ca show %[1]s shows it", plaintext.Visible(name))
		}

		// The profile limits the default algorithm.
		if h.Policies, err = o.g.API.Get(c.Context(), adminapi.ListPolicies); err != nil {
			return nil, err
		}
		return h, o.checkExistingKey(h)
	}

	h, err := refresh()
	if err != nil {
		return err
	}
	if err := o.fillDefaults(h); err != nil {
		return err
	}

	step := cas.Intermediate(o.CAStep)
	o.g.Remark = o.g.Reason
	o.g.Reason = "New intermediate CA " + name
	if err := ceremony.RequestStep(c, &o.g, h, &step, refresh); err != nil {
		return err
	}
	return ceremony.DeactivateHSMs(c, &o.g, "the CA "+name+" has been created", step)
}

// checkExistingKey compares the flags with a key that has the CA's name, because the request would certify that key as it is.
func (o *creation) checkExistingKey(h *cas.Snapshot) error {
	at := slices.IndexFunc(h.Keys, func(k hsmapi.Key) bool { return k.Name == o.Name && k.State == "usable" })
	if at < 0 {
		return nil
	}

	key := h.Keys[at]
	otherAlgorithm := o.Algorithm != "" && !strings.EqualFold(o.Algorithm, key.Algorithm)
	otherHSMs := len(o.HSMs) > 0 && !slices.Equal(slices.Sorted(slices.Values(o.HSMs)), slices.Sorted(slices.Values(key.HSMs)))
	if otherAlgorithm || otherHSMs {
		return fmt.Errorf("the key %s exists already, as %s on %s; choose another name, or leave out --algorithm and --hsm to use that key",
			plaintext.Visible(key.Name), plaintext.Visible(key.Algorithm), plaintext.Visible(strings.Join(key.HSMs, ", ")))
	}
	return nil
}

func (o *creation) fillDefaults(h *cas.Snapshot) error {
	if o.Issuer == "" {
		usual, err := findIssuer(h, "")
		if err != nil {
			return err
		}
		if _, isHere := h.Issuer(usual.Parent); !isHere {
			return exit.Errorf(exit.Usage, "--issuer is needed: the CA that signs it; chancery ca list shows all")
		}
		o.Issuer = usual.Parent
	}

	parent, err := findIssuer(h, o.Issuer)
	if err != nil || len(o.Subject) > 0 {
		return err
	}
	cert, err := cas.ParseCertificate(parent.Certificate)
	if err != nil {
		return err
	}
	subject, err := dn.FromDER(cert.RawSubject)
	if err != nil {
		return exit.Errorf(exit.Usage, "--subject is needed, because the issuer's subject cannot be copied: %w", err)
	}

	o.Subject = subject.WithCommonName(o.Name)
	return nil
}

// findIssuer returns the issuer of a name, or the default issuer for "".
func findIssuer(h *cas.Snapshot, name string) (api.Issuer, error) {
	at := slices.IndexFunc(h.Issuers, func(i api.Issuer) bool { return i.Name == name || name == "" && i.Default })
	switch {
	case at >= 0:
		return h.Issuers[at], nil
	case name == "":
		return api.Issuer{}, exit.Errorf(exit.Usage, "the server has no default issuer, so name a CA; chancery ca list shows all")
	}
	return api.Issuer{}, cmdline.UnknownName(fmt.Errorf("there is no CA %s; chancery ca list shows all", plaintext.Visible(name)))
}

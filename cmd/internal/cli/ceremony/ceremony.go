// Package ceremony is chancery ceremony, which plans, rehearses, runs and verifies a file of CA steps.
package ceremony

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cli/hsms"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/ops/cas"
)

// Command returns chancery ceremony.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use: "ceremony", Short: "Create or change a CA hierarchy from one reviewed file",
		Long: "A ceremony is a YAML file of steps: roots, intermediates, cross-certificates, the default issuer. Review it as you\n" +
			"review code; rehearse it on scratch tokens; run it with the officers, who sign each step; keep its transcript.\n" +
			"A run that was interrupted resumes with the same command: completed steps are skipped.\n\n" +
			"For one intermediate CA, chancery ca create needs no file. A file has a title and a list of steps:\n\n" +
			"  ceremony: Lab CA 2027\n" +
			"  steps:\n" +
			"  - intermediate: {name: lab, issuer: root, subject: {O: Lab, CN: Lab Issuing}}\n\n" +
			"The steps and their fields are:\n\n" +
			"  root               name, subject; optional algorithm (P-384), profile, permit, deny, members (the HSMs for the key)\n" +
			"  intermediate       the same, and issuer; the default algorithm is P-384, or ML-DSA-65 below an ML-DSA issuer\n" +
			"  cross_certificate  by, of; optional profile\n" +
			"  default_issuer     issuer\n" +
			"  ocsp_key           name; optional algorithm (P-256), members\n" +
			"  ocsp_responder     issuer, key; optional presign\n" +
			"  acme_profile       name, issuer; optional provisioner (default), like (the profile to copy), keys, description\n\n" +
			"acme_profile lets ACME clients choose the issuer through a copy of the provisioner's profile. The provisioner must not\n" +
			"have an issuer of its own, and later changes to the original profile do not affect the copy.",
		Example: "  chancery ceremony plan lab.yaml\n  chancery ceremony rehearse lab.yaml\n" +
			"  chancery ceremony run lab.yaml --transcript lab.json\n  chancery audit verify --transcript lab.json --ledger ID",
	}
	c.AddCommand(ceremonyPlanCommand(), ceremonyRunCommand())
	return c
}

// FetchHierarchy reads the hierarchy of a server.
func FetchHierarchy(ctx context.Context, r *client.Remote) (*cas.Snapshot, error) {
	h, err := FetchIssuers(ctx, r)
	if err != nil {
		return nil, err
	}
	cluster, err := r.Get(ctx, hsmapi.ListHSMs)
	if err != nil {
		return nil, err
	}
	list, err := r.Get(ctx, hsmapi.ListKeys)
	if err != nil {
		return nil, err
	}

	h.HSMs = cluster.HSMs
	h.Keys = list.Keys
	return h, nil
}

// fetchFor is [FetchHierarchy] with all that the steps of a ceremony depend on.
func fetchFor(ctx context.Context, r *client.Remote, c *cas.Ceremony) (*cas.Snapshot, error) {
	h, err := FetchHierarchy(ctx, r)
	if err != nil || !c.NeedsPolicies() {
		return h, err
	}
	h.Policies, err = r.Get(ctx, adminapi.ListPolicies)
	return h, err
}

func ceremonyPlanCommand() *cobra.Command {
	var r client.Remote
	c := &cobra.Command{
		Use:     "plan FILE",
		Short:   "Show what each step would do, and what is already done",
		Example: "  chancery ceremony plan lab.yaml",
		RunE: func(c *cobra.Command, args []string) error {
			file, err := command.OneFile(c, args)
			if err != nil {
				return err
			}

			cer, err := cas.ReadCeremony(file, features.All().PolicyKinds())
			if err != nil {
				return err
			}
			h, err := fetchFor(c.Context(), &r, cer)
			if err != nil {
				return err
			}

			if plan, err := cer.Plan(h); err == nil { // WritePlan reports the error
				command.SetResult(c.Context(), map[string]any{"ceremony": cer.Title, "sha256": cer.Digest(), "steps": plan})
			}
			return cer.WritePlan(c.OutOrStdout(), h)
		},
	}

	r.Flags(c)
	return command.Needs(c, rbac.ReadCertificates, rbac.ReadKeys, rbac.ReadHSM, rbac.ReadPolicies)
}

func ceremonyRunCommand() *cobra.Command {
	var g approve.Request
	var out string
	var leave bool
	c := &cobra.Command{
		Use: "run FILE", Short: "Carry out a ceremony with the officers, step by step",
		Example: "  chancery ceremony run lab.yaml --transcript lab.transcript.json",
		Long: "Each step waits until enough officers have signed it (chancery approve sign ID). After the last one the transcript\n" +
			"is written: what was done, who signed it, and the proofs that it is in the audit log. A step whose key is on an offline\n" +
			"HSM first waits until officers have given their shares (chancery hsm share NAME); at the end the HSM is\n" +
			"inactive again.",
		RunE: func(c *cobra.Command, args []string) error {
			file, err := command.OneFile(c, args)
			if err != nil {
				return err
			}

			cer, err := cas.ReadCeremony(file, features.All().PolicyKinds())
			if err != nil {
				return err
			}
			if g.Reason != "" {
				return exit.Errorf(exit.Usage, "--reason does not apply to ceremonies: the reason of each step is the file")
			}

			if out == "" {
				out = strings.TrimSuffix(strings.TrimSuffix(file, ".yaml"), ".yml") + ".transcript.json"
			}

			transcript := userfile.Output{Path: out, Kind: userfile.JSON("a transcript", "file_sha256")}
			if err := transcript.Check(); err != nil {
				return err
			}

			g.Wait = !leave
			if err := runCeremony(c, &g, cer); err != nil {
				return err
			}

			t, err := fetchTranscript(c.Context(), &g.API, cer)
			if err != nil {
				return fmt.Errorf("the ceremony is done; its transcript: %w; run the command again to get it", err)
			}
			b, err := json.MarshalIndent(t, "", "  ")
			if err != nil {
				return err
			}

			if err := transcript.Write(append(b, '\n')); err != nil {
				return err
			}

			plaintext.Printf(c.ErrOrStderr(), "transcript: %s; check and print it with %s audit verify --transcript %s --ledger ID\n",
				out, command.Program(), plaintext.Verbatim(plaintext.ShellQuote(out)))
			return nil
		},
	}

	g.Flags(c)
	c.Flags().Lookup("reason").Usage = "not allowed: the officers see the ceremony file as the reason"
	c.Flags().BoolVar(&leave, "no-wait", false, "exit with code 5 at each step that waits for the officers; the next run resumes")
	c.Flags().Var(command.Path(&out), "transcript", "file for the transcript; default: next to FILE")
	return command.Needs(c, rbac.ReadCertificates, rbac.ReadKeys, rbac.ReadHSM, rbac.ManageHSM, rbac.ReadApprovals, rbac.Propose,
		rbac.ReadAuditLog, rbac.ReadOfficers, rbac.ReadPolicies)
}

// runCeremony carries out what is left of a ceremony. A step that is already pending is not requested again.
func runCeremony(cmd *cobra.Command, g *approve.Request, c *cas.Ceremony) error {
	for i, s := range c.Steps {
		h, err := fetchFor(cmd.Context(), &g.API, c)
		if err != nil {
			return err
		}

		if i == 0 { // nobody should vote on the first steps of a file whose last cannot work
			if _, err := c.Plan(h); err != nil {
				return err
			}
		}

		result, done, err := s.Done(h)
		if err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
		if done {
			plaintext.Printf(cmd.OutOrStdout(), "step %d of %d, %s: already done %s\n", i+1, len(c.Steps), s.What, result)
			continue
		}

		plaintext.Printf(cmd.ErrOrStderr(), "step %d of %d, %s\n", i+1, len(c.Steps), s.What)
		g.Reason = c.Reason(i)
		refresh := func() (*cas.Snapshot, error) { return fetchFor(cmd.Context(), &g.API, c) }
		if err := RequestStep(cmd, g, h, &s, refresh); err != nil {
			return fmt.Errorf("step %d, %s: %w", i+1, s.What, err)
		}
	}

	return DeactivateHSMs(cmd, g, "the ceremony "+c.Title+" is over", c.Steps...)
}

// RequestStep asks the officers for a step that is not done in h, or continues with the request that has it. refresh reads the state
// again, if the step can tell that it is done.
func RequestStep(cmd *cobra.Command, g *approve.Request, h *cas.Snapshot, s *cas.Step, refresh func() (*cas.Snapshot, error)) error {
	if err := activateHSMs(cmd, g, h, s); err != nil {
		return err
	}

	// While an issuer is being created, its key exists. The request was made before that.
	withoutKeys := *h
	withoutKeys.Keys = slices.DeleteFunc(slices.Clone(h.Keys), func(k hsmapi.Key) bool { return k.Name == s.NewKey() })
	if asked, err := g.Resume(cmd, s.Action, s.ParametersFor(h), s.ParametersFor(&withoutKeys)); asked || err != nil {
		return err
	}

	// The earlier request may have finished since h was read.
	if refresh != nil {
		now, err := refresh()
		if err != nil {
			return err
		}
		if _, done, err := s.Done(now); done || err != nil {
			return err
		}
	}
	return g.Run(cmd, s.Action, s.ParametersFor(h))
}

// activateHSMs lets officers activate the offline HSMs that a step needs.
func activateHSMs(cmd *cobra.Command, g *approve.Request, h *cas.Snapshot, s *cas.Step) error {
	for _, m := range h.OfflineHSMs(s) {
		if m.State != hsmstore.Inactive {
			continue
		}
		if _, err := hsms.Activate(cmd, &g.API, m.Name, g.Reason, hsms.DefaultActivation, g.Wait); err != nil {
			return err
		}
	}
	return nil
}

// DeactivateHSMs leaves the offline HSMs of some steps inactive.
func DeactivateHSMs(cmd *cobra.Command, g *approve.Request, reason string, steps ...cas.Step) error {
	h, err := FetchHierarchy(cmd.Context(), &g.API)
	if err != nil {
		return err
	}

	over := map[string]bool{}
	for _, s := range steps {
		for _, m := range h.OfflineHSMs(&s) {
			if m.State != hsmstore.Up || over[m.Name] {
				continue
			}
			over[m.Name] = true
			if _, err := g.API.Post(cmd.Context(), hsmapi.DeactivateHSM.For(m.Name), api.ReasonRequest{Reason: reason}); err != nil {
				return err
			}
			plaintext.Printf(cmd.ErrOrStderr(), "offline HSM %s is inactive again\n", m.Name)
		}
	}

	return nil
}

// FetchIssuers returns a snapshot that has only the issuers.
func FetchIssuers(ctx context.Context, r *client.Remote) (*cas.Snapshot, error) {
	list, err := r.Get(ctx, api.ListIssuers)
	return &cas.Snapshot{Issuers: list.Issuers}, err
}

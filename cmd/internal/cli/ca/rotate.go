package ca

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/firedrill"
	"chancery/ca/renewal"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/ceremony"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
	"chancery/ops/cas"
)

func caRotateCommand() *cobra.Command {
	var g approve.Request
	var to, commonName string
	var plan, compromised, oneVote bool
	w := waves{number: 1, every: 24 * time.Hour}
	c := &cobra.Command{
		Use: "rotate ISSUER", Short: "Replace an issuer with a new one, step by step",
		Long: "Checks the current state, shows all steps, and asks the officers to approve the next step. First, a new issuer like the\n" +
			"old one is created under the same parent. Then profiles, provisioners, roles and the default issuer switch to the new\n" +
			"issuer. The old issuer signs client certificates for one more day, while servers fetch the new issuer's CRL. Its CRLs\n" +
			"and OCSP responses continue until its last certificate has expired; then it can be revoked. Run the command again\n" +
			"after each step.\n\n" +
			"With --compromised, the old issuer stops at once, clients are told to renew now, in waves, and the old issuer is\n" +
			"then revoked without waiting for its certificates to expire. Rehearse this first with chancery ca drill.\n\n" +
			"With --one-vote, and for an issuer in the last third of its lifetime, one request covers the first two steps.\n" +
			"For a root, the command guides you through the rollover.\n" +
			"Under an external root, the first steps are key create, ca csr and ca import.",
		Example: "  chancery ca rotate issuing --plan\n  chancery ca rotate issuing\n" +
			"  chancery ca rotate issuing --to issuing-2027 --common-name \"Lab Issuing 2027\"\n" +
			"  chancery ca rotate issuing --compromised --waves 6 --every 1h",
		RunE: command.WithName(func(c *cobra.Command, name string) error {
			h, err := ceremony.FetchHierarchy(c.Context(), &g.API)
			if err != nil {
				return err
			}

			now, err := g.API.Get(c.Context(), adminapi.ListPolicies)
			if err != nil {
				return err
			}

			if h.Failed, err = fetchFailedRotations(c.Context(), &g.API); err != nil {
				return err
			}

			old, _ := h.Issuer(name)
			due := cas.IsDue(old.NotBefore, old.NotAfter, time.Now()) && !old.Closed && to == "" && old.ExternalParent == ""
			if (oneVote || due) && !plan && !compromised && old.Successor == "" {
				return requestSuccession(c, &g, h, now.Policies, name, to, commonName)
			}

			var followed *cas.Compromise
			if compromised {
				state, err := g.API.Get(c.Context(), api.ShowReplacement.For(name))
				if err != nil {
					return err
				}
				followed = &cas.Compromise{Left: state.Left, Replaced: state.Replaced}
				if w := state.Window; w != nil {
					followed.Window = renewal.Window{Start: w.Start, End: w.End, Why: w.Explanation, Waves: w.Waves}
				}
			}

			r, err := cas.PlanRotation(h, now.Policies, name, to, commonName, followed)
			if err != nil {
				return err
			}

			if plan && g.JSON {
				b, err := json.Marshal(r)
				if err != nil {
					return err
				}
				return command.PrintJSON(c.OutOrStdout(), b)
			}

			out := c.OutOrStdout()
			if g.JSON {
				out = c.ErrOrStderr()
			}
			if err := r.Print(out); err != nil || plan {
				return err
			}

			return requestNextStep(c, &g, h, w, r)
		}),
	}

	g.Flags(c)
	c.Flags().StringVar(&to, "to", "", "name of the new issuer; default: the old one's with the next number")
	c.Flags().StringVar(&commonName, "common-name", "", "CN of the new issuer; default: the old one's with the next number")
	c.Flags().BoolVar(&plan, "plan", false, "show the steps, and do nothing")
	c.Flags().BoolVar(&oneVote, "one-vote", false, "create the successor and switch to it in one request")
	c.Flags().BoolVar(&compromised, "compromised", false, "the issuer's key is compromised: replace its certificates, and revoke it")
	c.Flags().IntVar(&w.number, "waves", w.number, "with --compromised: number of waves in which clients renew")
	cmdline.Duration(c.Flags(), &w.every, "every", w.every, "with --compromised: length of each wave")
	c.MarkFlagsMutuallyExclusive("one-vote", "compromised")
	c.MarkFlagsMutuallyExclusive("to", "compromised") // the server counts what the issuer with the next number has signed
	return command.Needs(c, rbac.ReadCertificates, rbac.RevokeCertificates, rbac.ReadHSM, rbac.ReadKeys, rbac.ReadPolicies,
		rbac.ReadApprovals, rbac.Propose, rbac.ManageHSM)
}

func fetchFailedRotations(ctx context.Context, r *client.Remote) (failed cas.FailedRotations, err error) {
	list, err := r.Get(ctx, adminapi.ListApprovals.Where(url.Values{"state": {string(admin.Failed)}}))
	if err != nil {
		return nil, err
	}

	for _, a := range list.Approvals {
		failed.Add(a.Action, a.Parameters)
	}
	return failed, nil
}

// requestSuccession asks the officers to replace an issuer in one vote, unless the server has asked already.
func requestSuccession(c *cobra.Command, g *approve.Request, h *cas.Snapshot, policies []adminapi.Policy, name, to, cn string) error {
	p, err := cas.PlanSuccession(h, policies, name, to, cn)
	if err != nil {
		return err
	}
	g.Reason = cmp.Or(g.Reason, p.Reason)
	return ceremony.RequestStep(c, g, h, &cas.Step{Action: admin.RotateIssuer, Parameters: p}, nil)
}

// requestNextStep asks the officers for the next step.
func requestNextStep(c *cobra.Command, g *approve.Request, h *cas.Snapshot, w waves, r *cas.Rotation) error {
	for i, s := range r.Steps {
		if s.State != "next" {
			continue
		}
		if s.Waves {
			return w.begin(c, g, r.Old)
		}
		if s.Advice != "" {
			return plaintext.Printf(c.ErrOrStderr(), "%s\n", s.Advice)
		}

		if s.Act.Action == "" && s.When == nil {
			return plaintext.Printf(c.ErrOrStderr(),
				"Clients are renewing. Certificates that are not renewed become invalid when the issuer is revoked: "+
					"chancery ca revoke %s --cause %s\n",
				r.Old, ca.CACompromise)
		}

		if s.Act.Action == "" {
			return plaintext.Printf(c.ErrOrStderr(), "Nothing to do until then.\n")
		}

		g.Remark = g.Reason
		g.Reason = fmt.Sprintf("Rotation of issuer %s, step %d of %d: %s", r.Old, i+1, len(r.Steps), s.What)
		return ceremony.RequestStep(c, g, h, &s.Act, nil)
	}

	return plaintext.Printf(c.ErrOrStderr(), "The rotation of %s is done.\n", r.Old)
}

// waves are how clients are told to renew.
type waves struct {
	number int
	every  time.Duration
}

// body returns the request that tells the clients of an issuer to renew.
func (w waves) body(issuer string, now time.Time) api.RenewalsRequest {
	now = now.UTC().Truncate(time.Second)
	return api.RenewalsRequest{Issuer: issuer, Start: now, End: now.Add(time.Duration(max(1, w.number)) * w.every), Waves: w.number}
}

func (w waves) begin(c *cobra.Command, g *approve.Request, issuer string) error {
	_, err := g.API.Post(c.Context(), api.RenewEarly, w.body(issuer, time.Now()))
	if err != nil {
		return err
	}
	return plaintext.Printf(c.ErrOrStderr(), "Clients of %s are told to renew (waves: %d, each of %s). They poll every few hours.\n",
		issuer, w.number, w.every)
}

func caDrillCommand() *cobra.Command {
	var v client.View
	var out, reason string
	c := &cobra.Command{
		Use: "drill ISSUER [--out FILE]", Short: "Rehearse an issuer key compromise and report the result",
		Long: "Prepares a replacement for each certificate that the issuer has signed, for the same names and key, with all checks,\n" +
			"and signs none of them. The report says how many would renew automatically, who must reapply, what would be refused and\n" +
			"by which rule, and how long it takes. Its hash is recorded in the audit log: chancery-verify with the proof verifies\n" +
			"it. During a real replacement (chancery ca rotate --compromised) the report is the evidence of what was done.",
		Example: "  chancery ca drill issuing --out drill.json\n  chancery ca drill issuing --reason \"yearly exercise\" --json",
		RunE: command.WithName(func(c *cobra.Command, name string) error {
			file := userfile.Output{Path: out, Kind: userfile.JSON("the report of a drill", "issuer_sha256")}
			if err := command.CheckOptional(file); err != nil {
				return err
			}

			made, err := v.API.Post(c.Context(), api.RunDrill.For(name), api.DrillRequest{Reason: reason})
			if err != nil {
				return err
			}

			body, err := v.API.GetBytes(c.Context(), api.ShowReport.For(fmt.Sprint(made.Entry)))
			if err != nil {
				return err
			}

			if out != "" {
				if err := file.Write(body); err != nil {
					return err
				}
			}

			report, err := client.Decode[firedrill.Report](body)
			if err != nil {
				return err
			}
			return v.Print(c, report, func(w io.Writer, d firedrill.Report) { printDrill(w, &d, made.Entry) })
		}),
	}

	v.Flags(c)
	command.OutFlag(c, &out, "file for the report, JSON")
	c.Flags().StringVar(&reason, "reason", "", "the reason, recorded in the audit log and in the report")
	return command.Needs(c, rbac.RevokeCertificates, rbac.ReadCertificates)
}

func printDrill(w io.Writer, d *firedrill.Report, entry uint64) {
	t := d.Impact
	plaintext.Printf(w, "issuer\t%s, to be replaced by %s\n", d.Issuer, d.Successor)
	plaintext.Printf(w, "certificates in use\t%d\n", t.Certificates)
	plaintext.Printf(w, "renew automatically\t%d\n", t.Renewing)
	plaintext.Printf(w, "renew manually\t%d\n", t.Waiting)

	for _, p := range t.People[:min(len(t.People), 10)] {
		plaintext.Printf(w, "\t%d\t%s\n", p.Certificates, p.What)
	}

	plaintext.Printf(w, "would be refused\t%d\n", t.Refused)
	for _, r := range t.Rules[:min(len(t.Rules), 10)] {
		plaintext.Printf(w, "\t%d\t%s: %s\n", r.Certificates, r.What, r.Example)
	}
	if d.Pace.PerSecond > 0 {
		plaintext.Printf(w, "time\t%s to sign at %.1f a second; waves: %d, each of %s\n",
			time.Duration(d.Pace.Signing)*time.Second, d.Pace.PerSecond, d.Pace.Waves, time.Duration(d.Pace.Every)*time.Second)
	}
	plaintext.Printf(w, "audit log entry\t%d\n", entry)
}

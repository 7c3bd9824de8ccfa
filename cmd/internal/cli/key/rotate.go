package key

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/api/rbac"
	"chancery/ca/certprofile"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/ops/keys"
	"chancery/ops/opsapi"
)

// wholeKey reads the key that the one argument names, with its versions.
func wholeKey(c *cobra.Command, r *client.Remote, args []string) (k keys.Key, err error) {
	name, err := command.OneName(c, args)
	if err != nil {
		return k, err
	}
	return r.Get(c.Context(), opsapi.ListKeyVersions.For(name))
}

// asUsage turns the refusal of a plan into the error of a command.
func asUsage(err error) error {
	if r := refusal.As(err); r != nil {
		return exit.Errorf(exit.Usage, "%s", r.Detail)
	}
	return err
}

// parseEvery reads the period of a schedule, in days; 0: none.
func parseEvery(text string) (int, error) {
	const day = 24 * time.Hour
	text = strings.ToLower(strings.TrimSpace(text))
	if slices.Contains([]string{"never", "off", "0"}, text) {
		return 0, nil
	}
	d, err := certprofile.ParseDuration(text)
	if err != nil || time.Duration(d)%day != 0 {
		return 0, exit.Errorf(exit.Usage, "--every %q must be whole days or years, such as 90d or 1y, or never", text)
	}
	return int(time.Duration(d) / day), nil
}

func keyRotateCommand() *cobra.Command {
	var g approve.Request
	var options keys.Options
	var every string
	var ahead int

	c := &cobra.Command{
		Use: "rotate NAME [--every 90d] [--ahead N]", Short: "Ask the officers for the next version of a key, now or on a schedule",
		Long: "Programs, roles and policies keep using NAME. The new version signs or encrypts; earlier ones still verify or decrypt.\n" +
			"With --every or --ahead the current version stays, unless you add --now. Prepared versions are generated and wrapped for\n" +
			"the backup HSMs under this one approval, so they need no ceremony and no SO PIN when they become current.\n" +
			"Except for encryption keys, later rotations keep the HSMs of --hsm until --all-hsms.",
		Example: "  chancery key rotate release --reason \"yearly change\" --wait\n" +
			"  chancery key rotate orders --every 90d --ahead 8\n  chancery key rotate orders --every never",
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		if c.Flags().Changed("every") {
			days, err := parseEvery(every)
			if err != nil {
				return err
			}
			options.EveryDays = &days
		}

		if c.Flags().Changed("ahead") {
			options.Ahead = &ahead
		}
		options.Now = options.Now || options.EveryDays == nil && options.Ahead == nil
		k, err := wholeKey(c, &g.API, args)
		if err != nil {
			return err
		}

		plan, err := k.Plan(purposes(), options)
		if keys.IsUnchanged(err) {
			return reportUnchanged(c.OutOrStdout(), k, g.JSON)
		}
		if err != nil {
			return asUsage(err)
		}

		for _, line := range plan.Describe(purposes()) {
			plaintext.Printf(c.ErrOrStderr(), "note       %s\n", line)
		}

		g.Warned = true
		reportRotation(c, &g, k.Name)
		return g.Run(c, admin.RotateKey, plan)
	}

	g.Flags(c)
	f := c.Flags()
	f.StringVar(&every, "every", "", "rotate automatically with this period, such as 90d or 1y; the value never removes the schedule")
	f.IntVar(&ahead, "ahead", 0, fmt.Sprintf("keep this many versions prepared; a new schedule gets %d", keys.DefaultAhead))
	f.BoolVar(&options.Now, "now", false, "with --every or --ahead: also rotate at once")
	f.StringSliceVar(&options.HSMs, "hsm", nil, "HSMs that should hold new versions; default all, or those named for the current one")
	f.BoolVar(&options.AllHSMs, "all-hsms", false, "put new versions on all HSMs and into backups, even after a rotation with --hsm")
	command.CompleteArg(c, client.KeyNames(func(k hsmapi.Key) bool { return k.State != hsmstore.KeyDestroyed }))
	command.CompleteFlag(c, "every", command.FixedWords("30d", "90d", "1y", "never"))
	command.CompleteFlag(c, "hsm", client.HSMNames())
	return command.Needs(c, rbac.ReadKeys, rbac.ReadApprovals, rbac.Propose)
}

// reportUnchanged lets a script repeat a schedule.
func reportUnchanged(w io.Writer, k keys.Key, asJSON bool) error {
	if !asJSON {
		return plaintext.Printf(w, "Nothing to do: key %s already has these settings.\n", k.Name)
	}
	raw, err := json.Marshal(k)
	if err != nil {
		return err
	}
	return command.PrintJSON(w, raw)
}

// reportRotation has a request end with the state of the key, in words.
func reportRotation(c *cobra.Command, g *approve.Request, name string) {
	if g.JSON {
		return
	}

	g.Done = func(a *approve.Proposal) error {
		w := c.OutOrStdout()
		plaintext.Printf(w, "%s: done.\n", a.ID)
		k, err := wholeKey(c, &g.API, []string{name})
		if err != nil { // a script must not repeat what was done
			plaintext.Printf(c.ErrOrStderr(), "warning    the key could not be read afterwards: %s\n", err.Error())
			return nil
		}
		plaintext.Printf(w, "The current version of %s is %d.\n", k.Name, k.Current)
		printOutlook(w, k)
		return nil
	}
}

// printOutlook says what the next versions of a key wait for.
func printOutlook(w io.Writer, k keys.Key) {
	if advice := k.BackupAdvice(); !advice.IsZero() {
		plaintext.Printf(w, "%s.\n", advice)
	}
	if due, prepared := k.NextRotation(); !due.IsZero() {
		plaintext.Printf(w, "%s. Prepared versions: %d.\n", keys.DescribeSchedule(k.Schedule.EveryDays, due), prepared)
	}
}

func keyRetireCommand() *cobra.Command {
	var g approve.Request
	var version int
	c := &cobra.Command{
		Use: "retire NAME --version N", Short: "Ask the officers to take old versions of a key out of use",
		Long:    "The version and all earlier ones no longer decrypt or verify, and can then be destroyed. The key keeps working.",
		Example: "  chancery key retire orders --version 1 --reason \"everything is re-encrypted\"",
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		if version < 1 {
			return exit.Errorf(exit.Usage, "give --version N; chancery key versions NAME lists them")
		}

		k, err := wholeKey(c, &g.API, args)
		if err != nil {
			return err
		}

		document, err := encryptionPolicy(c.Context(), &g.API, k)
		if err != nil {
			return err
		}
		action, parameters, err := k.Retire(purposes(), version, document)
		if err != nil {
			return asUsage(err)
		}

		approve.PrintImpact(c.Context(), c.ErrOrStderr(), &g.API, k.Name, keys.Retire, version)
		g.Warned = !k.Encrypts() // a change of its policy has warnings of its own

		if !g.JSON {
			g.Done = func(a *approve.Proposal) error {
				return plaintext.Printf(c.OutOrStdout(), "%s: done. Version %d of %s and all earlier ones are retired.\n",
					a.ID, version, k.Name)
			}
		}

		return g.Run(c, action, parameters)
	}

	g.Flags(c)
	c.Flags().IntVar(&version, "version", 0, "the newest version to retire")
	command.CompleteArg(c, client.KeyNames(nil))
	return command.Needs(c, rbac.ReadKeys, rbac.ReadPolicies, rbac.ReadApprovals, rbac.Propose)
}

// encryptionPolicy returns the encryption policy in force for a key, or nil.
func encryptionPolicy(ctx context.Context, r *client.Remote, k keys.Key) ([]byte, error) {
	if !k.Encrypts() {
		return nil, nil
	}

	list, err := r.Get(ctx, adminapi.ListPolicies)
	if err != nil {
		return nil, err
	}

	for _, p := range list.Policies {
		if p.Kind == kms.PolicyKind && p.Name == k.Name {
			return p.Document, nil
		}
	}

	return nil, nil
}

var versionTable = cmdline.Table[keys.Version]{
	cmdline.ID("NAME", func(v keys.Version) string { return v.ClusterKey }),
	cmdline.Number("VERSION", func(v keys.Version) int { return v.Number }),
	cmdline.State(states, func(v keys.Version) string { return string(v.State) }),
	cmdline.Text("STARTS", func(v keys.Version) string {
		if v.Starts.IsZero() {
			return ""
		}
		return v.Starts.Format(time.DateOnly)
	}),
	cmdline.Text("SPKI SHA-256", func(v keys.Version) string { return fmt.Sprintf("%.16s", v.SPKI) }).Minor(),
}

func keyVersionsCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "versions NAME", Short: "List the versions of a key, with its schedule", Example: "  chancery key versions orders",
	}

	return client.ShowCommand(c, opsapi.ListKeyVersions, client.KeyNames(nil), func(w io.Writer, k keys.Key) {
		versionTable.Print(w, k.Versions)
		printOutlook(w, k)
	})
}

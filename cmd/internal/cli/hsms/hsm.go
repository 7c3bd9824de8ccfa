// Package hsms has the commands of chancery hsm that go through the server: HSMs, shares and backups.
package hsms

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/hsmstore/protocol"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// Command returns chancery hsm.
func Command() *cobra.Command {
	c := &cobra.Command{Use: "hsm", Short: "Manage the HSMs and their backups"}
	var force bool
	drainRequest := func(reason string) hsmapi.DrainRequest { return hsmapi.DrainRequest{Reason: reason, Force: force} }
	drain := hsmAction(hsmapi.DrainHSM, drainRequest, "Take an HSM out of service for maintenance; operations in progress finish first",
		client.HSMNames(hsmstore.Starting, hsmstore.Up, hsmstore.Suspect, hsmstore.Down, hsmstore.Inactive))
	drain.Flags().BoolVar(&force, "force", false, "even if it is the last HSM that can sign with some key")

	c.AddCommand(hsmListCommand(), hsmShowCommand(), hsmAddCommand(), drain, hsmRemoveCommand(), hsmActivateCommand(),
		hsmAction(hsmapi.DeactivateHSM, client.OnlyReason, "Deactivate an offline HSM now", client.HSMNames(hsmstore.Up)),
		hsmAction(hsmapi.FenceHSM, client.OnlyReason, "Stop using an HSM that you no longer trust, immediately",
			client.HSMNames(hsmstore.Starting, hsmstore.Up, hsmstore.Suspect, hsmstore.Down, hsmstore.Out, hsmstore.Inactive)),
		hsmAction(hsmapi.AdmitHSM, client.OnlyReason, "Return a drained or fenced HSM to service after verifying each of its keys",
			client.HSMNames(hsmstore.Out, hsmstore.Fenced)),
		hsmVerifyCommand(), hsmSplitCommand(), hsmShareCommand(), hsmCeremoniesCommand())

	cmdline.Lacks(c, "create", "an HSM exists outside of Chancery; chancery hsm add adds one to the cluster")
	c.AddCommand(hsmBackupCommand(), hsmRetireCommand(), signingLimitsCommand())
	return c
}

func hsmAction[In any](op api.Action[In, api.Empty], body func(string) In, short string, names command.Words) *cobra.Command {
	c := new(client.Remote).ActCommand(op, "HSM", short, body)
	c.Example = "  chancery hsm " + c.Name() + ` alpha --reason "ticket 4711"`
	command.CompleteArg(c, names)
	return command.Needs(c, op.Permission)
}

// activationEnd returns when an offline HSM becomes inactive again.
func activationEnd(m *hsmapi.HSM) string {
	if m.Until.IsZero() {
		return ""
	}
	return "officers activated it until " + m.Until.Format(time.RFC3339)
}

// whyState explains the state of an HSM, with the remedy if it is down.
func whyState(m *hsmapi.HSM) string {
	if m.Remedy != "" {
		return m.Why + "; " + m.Remedy
	}
	return cmp.Or(m.Why, activationEnd(m))
}

var states = cmdline.States{string(hsmstore.Inactive): "offline", string(hsmstore.Absent): "not configured on this node"}

var hsmTable = cmdline.Table[hsmapi.HSM]{
	cmdline.ID("NAME", func(m hsmapi.HSM) string { return m.Name }),
	cmdline.State(states, func(m hsmapi.HSM) string { return string(m.State) }),
	cmdline.Number("SESSIONS", func(m hsmapi.HSM) int64 { return m.Sessions }).Minor(),
	cmdline.Number("IN FLIGHT", func(m hsmapi.HSM) int64 { return m.InFlight }).Minor(),
	cmdline.Number("SIGNATURES", func(m hsmapi.HSM) uint64 { return m.Signatures }),
	cmdline.Text("KEYS", func(m hsmapi.HSM) string { return fmt.Sprintf("%d of %d", m.Ready, m.Keys) }),
	cmdline.Time("SINCE", "", func(m hsmapi.HSM) time.Time { return m.Since }).Minor(),
	cmdline.Text("WHY", func(m hsmapi.HSM) string { return whyState(&m) }),
}

func hsmListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Short:   "List the HSMs and their states",
		Example: "  chancery hsm list",
	}

	return client.ListCommand(c, hsmapi.ListHSMs, func(w io.Writer, list hsmapi.HSMList) { hsmTable.Print(w, list.HSMs) })
}

func hsmShowCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "show NAME",
		Short:   "Show an HSM's token, worker and keys",
		Example: "  chancery hsm show alpha",
	}

	return client.ShowCommand(c, hsmapi.ShowHSM, client.HSMNames(), func(w io.Writer, m hsmapi.HSM) {
		client.Row(w, "name", m.Name)
		states.PrintRow(w, string(m.State))
		for _, line := range [][2]string{
			{"since", m.Since.Format(time.RFC3339)},
			{"why", whyState(&m)}, {"token", m.Label}, {"serial number", m.Serial},
			{"replication", string(m.Replication)}, {"role", cmp.Or(string(m.Role), "keys of all purposes")},
			{"sessions", fmt.Sprint(m.Sessions)}, {"worker starts", fmt.Sprint(m.Starts)}, {"signatures", fmt.Sprint(m.Signatures)},
			{"keys", fmt.Sprintf("%d held, %d ready", m.Keys, m.Ready)}, {"not usable", strings.Join(m.Bad, "; ")},
		} {
			plaintext.Printf(w, "%s\t%s\n", line[0], line[1])
		}

		if m.Replacement != "" {
			plaintext.Printf(w, "replaced by\t%s\n", m.Replacement)
		}

		for _, l := range m.Profile.Lines() {
			plaintext.Printf(w, "profile: %s\t%s\n", l.Name, l.Value)
		}
	})
}

func hsmAddCommand() *cobra.Command {
	var g approve.Request
	c := &cobra.Command{
		Use: "add NAME", Short: "Ask the officers to add an HSM to the cluster",
		Example: "  chancery hsm add gamma --reason \"third site\" --wait",
		Long: "Add the HSM to hsm.members in the configuration file first; no restart is needed. The server inspects\n" +
			"its token, and its serial number is part of what the officers sign. When enough officers have approved, the HSM\n" +
			"joins while the others keep signing.",
		RunE: command.WithName(func(c *cobra.Command, name string) error {
			p, err := g.API.Get(c.Context(), hsmapi.ShowCandidate.For(name))
			if err != nil {
				return err
			}
			plaintext.Printf(c.ErrOrStderr(), "token %s, %s %s, firmware %s, label %q\n",
				plaintext.Visible(p.Serial), plaintext.Visible(p.Manufacturer), plaintext.Visible(p.Model),
				plaintext.Visible(p.Firmware), plaintext.Visible(p.Label))
			return g.Run(c, admin.AddHSM, p)
		}),
	}

	g.Flags(c)
	command.CompleteArg(c, candidateHSMs)
	return command.Needs(c, rbac.ManageHSM, rbac.ReadApprovals, rbac.Propose)
}

func hsmRemoveCommand() *cobra.Command {
	var g approve.Request
	c := &cobra.Command{
		Use:     "remove NAME",
		Short:   "Ask the officers to remove a drained or fenced HSM permanently",
		Example: "  chancery hsm remove beta --reason \"returned to the vendor\"",
		RunE: command.WithName(func(c *cobra.Command, name string) error {
			m, err := g.API.Get(c.Context(), hsmapi.ShowHSM.For(name))
			if err != nil {
				return err
			}
			return g.Run(c, admin.RemoveHSM, admin.RemoveParameters{Name: name, Serial: m.Serial})
		}),
	}

	g.Flags(c)
	command.CompleteArg(c, client.HSMNames(hsmstore.Out, hsmstore.Fenced, hsmstore.Absent))
	return command.Needs(c, rbac.ReadHSM, rbac.ReadApprovals, rbac.Propose)
}

func hsmVerifyCommand() *cobra.Command {
	var v client.View
	c := &cobra.Command{
		Use:     "check",
		Short:   "Check every key on every HSM now; exit code 7 if one differs, 6 if an HSM is unreachable",
		Example: "  chancery hsm check",
		Args:    command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			p := command.ProgressOf(c)
			p.Show("checking every key on every HSM")
			reply, err := v.API.PostReply(c.Context(), hsmapi.VerifyKeys, api.Empty{})
			p.End()
			if err != nil {
				return err
			}

			d := reply.Value

			err = v.Print(c, reply, func(w io.Writer, d hsmstore.Drift) {
				plaintext.Printf(w, "looked at\t%s\n", strings.Join(d.Asked, ", "))
				if len(d.Unasked) > 0 {
					plaintext.Printf(w, "not up\t%s\n", strings.Join(d.Unasked, ", "))
				}
				for _, f := range d.Findings {
					plaintext.Printf(w, "%s\t%s on %s: %s; %s\n", f.Kind, f.Key, f.HSM, f.Detail, f.Remedy)
				}
				if len(d.Findings) == 0 && len(d.Asked) > 0 {
					plaintext.Printf(w, "result\tevery key that was checked matches its record\n")
				}
			})
			if err == nil && len(d.Findings) > 0 {
				err = exit.Errorf(exit.Verify, "%d findings", len(d.Findings))
			}
			if err == nil && len(d.Unreachable) > 0 {
				err = exit.Errorf(exit.HSM, "the keys on %s could not be checked; chancery hsm list says why",
					plaintext.Visible(strings.Join(d.Unreachable, ", ")))
			}

			return err
		},
	}

	v.Flags(c)
	return command.Needs(c, rbac.ManageHSM)
}

func hsmSplitCommand() *cobra.Command {
	var g approve.Request
	var threshold int
	c := &cobra.Command{
		Use: "split-so-pin NAME --threshold M", Short: "Ask the officers to split an HSM's SO PIN into M-of-N shares",
		Example: "  chancery hsm split-so-pin alpha --threshold 2",
		Long: "The ceremony generates a new SO PIN that nobody sees and splits it among the officers. Afterwards write\n" +
			"so_pin: \"shares:\" for the HSM and remove its SO PIN file.",
		RunE: command.WithName(func(c *cobra.Command, name string) error {
			return g.Run(c, admin.SplitSOPIN, admin.SplitParameters{HSM: name, Threshold: threshold})
		}),
	}

	g.Flags(c)
	c.Flags().IntVar(&threshold, "threshold", 2, "how many officers a ceremony needs, 2 to 20")
	command.CompleteArg(c, client.HSMNames())
	command.CompleteFlag(c, "threshold", command.FixedWords("2", "3"))
	return command.Needs(c, rbac.ReadApprovals, rbac.Propose)
}

var ceremonyTable = cmdline.Table[hsmstore.Collection]{
	cmdline.Text("HSM", func(one hsmstore.Collection) string { return one.HSM }),
	cmdline.Time("UNTIL", "", func(one hsmstore.Collection) time.Time { return one.Expires }),
	cmdline.Text("WAITS FOR", client.WaitsFor),
}

func hsmCeremoniesCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "ceremonies",
		Short:   "List ceremonies that are waiting for SO PIN shares or for action at the device",
		Example: "  chancery hsm ceremonies",
	}

	return client.ListCommand(c, hsmapi.ListCeremonies, func(w io.Writer, list hsmapi.Ceremonies) {
		ceremonyTable.Print(w, list.Ceremonies)
	})
}

func hsmShareCommand() *cobra.Command {
	var r client.Remote
	var signers client.Signers
	var officer, key string
	var longest time.Duration
	c := &cobra.Command{
		Use:     "share NAME --officer NAME --officer-key FILE",
		Short:   "Give an officer's share of a PIN to the ceremony or activation waiting for it",
		Example: "  chancery hsm share alpha --officer ada --officer-key ada.pem",
		Long: "Decrypts the share on this machine with the officer's key, encrypts it for the ceremony, and sends it. The server\n" +
			"never has the officer's key. chancery hsm ceremonies shows what is waiting for the share, for how long and why.\n" +
			"With --signer, the share goes only to a key that the signer has endorsed for this HSM, this PIN and this duration.",
		RunE: command.WithName(func(c *cobra.Command, name string) error {
			approve.FindKey(&r, &officer, &key)
			if officer == "" || key == "" {
				return exit.Errorf(exit.Usage, "give --officer NAME and --officer-key FILE")
			}

			k, err := admin.LoadOfficerKey(officer, key)
			if err != nil {
				return exit.With(exit.Auth, err)
			}
			if err := signers.Load(c, &r); err != nil {
				return err
			}

			list, err := r.Get(c.Context(), hsmapi.ListCeremonies)
			if err != nil {
				return err
			}

			if err := checkEndorsed(&signers, list.Ceremonies, name); err != nil {
				return err
			}
			waiting, err := wantsShare(list.Ceremonies, name, longest, c.Flags().Changed("for"))
			if err != nil {
				return err
			}

			given := 0
			for _, one := range waiting {
				plaintext.Printf(c.ErrOrStderr(), "%s\n", client.WaitsFor(one))
				for _, set := range one.Sets {
					box, err := set.OpenFor(k.Name, k, one.Key)
					if err != nil {
						return err
					}
					_, err = r.Post(c.Context(), hsmapi.GiveShare.For(one.ID), hsmapi.ShareRequest{Officer: officer, Set: set.ID, Box: box})
					if err != nil {
						return err
					}
				}

				given++
			}

			if given == 0 {
				return fmt.Errorf("no ceremony of HSM %q waits for shares", name)
			}

			err = plaintext.Printf(c.OutOrStdout(), "share of officer %s given for HSM %s (ceremonies: %d)\n", officer, name, given)
			return errors.Join(err, signers.Done(c.ErrOrStderr()))
		}),
	}

	r.Flags(c)
	signers.Flag(c)
	approve.OfficerFlags(c, &officer, &key)
	r.Officer, r.OfficerKey = &officer, &key
	cmdline.Duration(c.Flags(), &longest, "for", DefaultActivation,
		"the longest activation of an offline HSM that you agree to; 0 gives the share to a ceremony that is not an activation")
	command.CompleteArg(c, collectingHSMs)
	return command.Needs(c, rbac.ReadHSM, rbac.Vote)
}

// checkEndorsed checks the key of each ceremony that waits for the shares of an HSM, with the duration that the server shows. Each set is
// checked, because it is the set that decides which PIN a share belongs to.
func checkEndorsed(signers *client.Signers, all []hsmstore.Collection, hsm string) error {
	for _, one := range all {
		if one.HSM != hsm || one.Device {
			continue
		}

		for _, set := range one.Sets {
			if set.HSM != hsm {
				return exit.Errorf(exit.Verify, "the server asks for a share of HSM %q in a ceremony of HSM %q", set.HSM, hsm)
			}

			key := protocol.OfferedKey{Use: protocol.UseForShares(set.Of), HSM: hsm, Minutes: one.Minutes, SPKI: one.Key}
			if err := signers.Check(key, one.Endorsement); err != nil {
				return err
			}
		}
	}

	return nil
}

// wantsShare returns the ceremonies of an HSM that an officer's share is for. Anybody who may manage HSMs can ask for an activation: an
// officer who means something else, or a shorter activation, must not give their share to it.
func wantsShare(all []hsmstore.Collection, hsm string, longest time.Duration, chosen bool) (out []hsmstore.Collection, err error) {
	kinds := map[bool]bool{}
	for _, one := range all {
		activates := one.Lasts() > 0
		if one.HSM != hsm || one.Device || chosen && activates != (longest > 0) {
			continue
		}
		if one.Lasts() > longest {
			return nil, exit.Errorf(exit.Usage, "HSM %s is to be active for %v, reason: %q; if you agree, pass --for %v",
				plaintext.Visible(hsm), one.Lasts(), one.Reason, one.Lasts())
		}

		kinds[activates] = true
		out = append(out, one)
	}

	if len(kinds) > 1 {
		return nil, exit.Errorf(exit.Usage,
			"an activation of HSM %s waits for shares, as does another ceremony (chancery hsm ceremonies): "+
				"pass --for DURATION for the activation, --for 0 for the other", plaintext.Visible(hsm))
	}

	return out, nil
}

func hsmActivateCommand() *cobra.Command {
	var r client.Remote
	var reason string
	var lasts time.Duration
	var leave, asJSON bool
	c := &cobra.Command{
		Use: "activate NAME", Short: "Let officers activate an offline HSM for a limited time",
		Long: "Waits until enough officers have given their shares, each with chancery hsm share NAME. The HSM can be used until\n" +
			"the time is up, until chancery hsm deactivate, or until the server stops. CRLs that are due are signed automatically.",
		Example: "  chancery hsm activate vault --for 30m --reason \"new issuing CA\"\n" +
			"  chancery hsm share vault --officer ada --officer-key ada.pem",
		RunE: command.WithName(func(c *cobra.Command, name string) error {
			if lasts < time.Minute || lasts > hsmstore.MaxActivation {
				return exit.Errorf(exit.Usage, "--for %v: must be 1m to %v", lasts, hsmstore.MaxActivation)
			}

			m, err := Activate(c, &r, name, reason, lasts, !leave)
			if err != nil {
				return err
			}

			if asJSON {
				b, err := json.Marshal(map[string]any{"member": m.Name, "until": m.Until})
				if err != nil {
					return err
				}
				return command.PrintJSON(c.OutOrStdout(), b)
			}

			return plaintext.Printf(c.OutOrStdout(), "HSM %s is active until %s\n", m.Name, m.Until.Format(time.RFC3339))
		}),
	}

	r.Flags(c)
	command.ReasonFlag(c, &reason)
	cmdline.Duration(c.Flags(), &lasts, "for", hsmstore.DefaultActivation, "how long the HSM can be used")
	c.Flags().BoolVar(&leave, "no-wait", false, "exit with code 5 as soon as officers can give their shares")
	c.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	command.CompleteArg(c, client.HSMNames(hsmstore.Inactive))
	return command.Needs(c, rbac.ManageHSM, rbac.ReadHSM)
}

// Activate asks for an activation and waits for the officers.
func Activate(c *cobra.Command, r *client.Remote, name, reason string, lasts time.Duration, wait bool) (m hsmapi.HSM, err error) {
	one, err := r.Post(c.Context(), hsmapi.ActivateHSM.For(name), hsmapi.ActivateRequest{Reason: reason, Minutes: int(lasts / time.Minute)})
	if err != nil {
		return m, err
	}
	plaintext.Printf(c.ErrOrStderr(), "HSM %s waits for %s\n", name, client.WaitsFor(one))
	if !wait {
		return m, exit.Errorf(exit.Pending, "HSM %s waits for the officers' shares", name)
	}

	for {
		m, err = r.Get(c.Context(), hsmapi.ShowHSM.For(name))
		if err != nil {
			return m, err
		}

		switch {
		case m.State == hsmstore.Up:
			return m, nil
		case m.State == hsmstore.Inactive && m.Why != "":
			return m, errors.New(m.Why)
		}

		select {
		case <-time.After(approve.PollEvery):
		case <-c.Context().Done():
			return m, c.Context().Err()
		}
	}
}

// DefaultActivation is how long an offline HSM stays active for the steps of a ceremony.
const DefaultActivation = 4 * time.Hour

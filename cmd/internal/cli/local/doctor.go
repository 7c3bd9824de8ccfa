package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/protocol"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

func doctorCommand() *cobra.Command {
	var d doctorFlags
	c := &cobra.Command{
		Use: "doctor [--config FILE | --dir DIR]", Short: "Diagnose HSM problems, call by call",
		Example: "  chancery doctor\n  chancery doctor --hsm alpha --no-login",
		Long: "Checks each configured HSM: its module file, slots, token, PIN, mechanisms, the\nenrolled keys and one signature. " +
			"It works with or without a running server, and writes\nnothing. A PIN is tried once; " +
			"if the token says that one more wrong PIN locks it, only with\n--force-login. Each failure comes with the PKCS#11 function, " +
			"its return code in words, the likely\ncause and the next command. Run it as the server's user; with a signer, as root. " +
			"Exit code 6 if an HSM has a problem.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return d.run(c) },
	}

	d.at.flags(c)
	c.Flags().StringVar(&d.hsm, "hsm", "", "this HSM only")
	cmdline.Alias(c.Flags(), "member", "hsm")
	c.Flags().BoolVar(&d.options.NoLogin, "no-login", false, "do not use the PIN")
	c.Flags().BoolVar(&d.options.ForceLogin, "force-login", false, "try the PIN even if one more wrong one locks the token")
	cmdline.Duration(c.Flags(), &d.options.Timeout, "timeout", 10*time.Second, "how long one call may take")
	c.Flags().BoolVar(&d.json, "json", false, "print the result as JSON")
	command.CompleteFlag(c, "hsm", configuredHSMs)
	return command.NeedsNone(c, "inspects the configuration and tokens of this machine")
}

type doctorFlags struct {
	at      snapshotFlags
	hsm     string
	options doctor.Options
	json    bool
}

// diagnoses is the command's findings.
type diagnoses struct {
	OK    bool               `json:"ok"`
	Notes []string           `json:"notes,omitempty"`
	HSMs  []doctor.Diagnosis `json:"members"`
}

func (d *doctorFlags) run(c *cobra.Command) error {
	if d.options.Timeout <= 0 {
		return exit.Errorf(exit.Usage, "--timeout %s must be positive", d.options.Timeout)
	}

	cfg, err := d.at.config(c)
	if err != nil {
		return err
	}

	cfg.LeaveSignerAlone()
	if err := cfg.BecomeServiceUser(config.UserPIN); err != nil {
		return err
	}

	hsms, err := cfg.HSMs()
	if err != nil {
		return err
	}

	out := diagnoses{OK: true}
	if cfg.HSM.Signer != "" {
		if err := protocol.Ping(cfg.HSM.Signer); err != nil {
			out.Notes = append(out.Notes, fmt.Sprintf("the signer does not answer as it should, so the server reaches no HSM, whatever "+
				"is found below: %v; start or restart the service chancery-hsm", err))
		}
	}

	keys, enrolled, err := enrolment(c.Context(), cfg)
	if err != nil {
		out.Notes = append(out.Notes,
			fmt.Sprintf("the database cannot be read, so enrolled keys and serial numbers are not compared: %v", err))
	}

	if d.hsm != "" && !slices.ContainsFunc(hsms, func(m hsmstore.HSMConfig) bool { return m.Name == d.hsm }) {
		return exit.Errorf(exit.Usage, "--hsm %q: hsm.members of %s names no such HSM", d.hsm, d.at.name(c))
	}

	p := command.ProgressOf(c)
	defer p.End()

	for _, m := range hsms {
		if d.hsm != "" && m.Name != d.hsm {
			continue
		}
		if c.Context().Err() != nil {
			return c.Context().Err()
		}

		if hasFailedLogin(m.Signer, m.JournalPath) {
			out.Notes = append(out.Notes, fmt.Sprintf("this server remembers a failed login to %s, and may not try the PIN again; "+
				"once the PIN is right: chancery hsm retry-pin %[1]s", m.Name))
		}

		o := d.options
		o.Keys = keys
		o.Progress = func(what string) { p.Show("HSM %s: %s", m.Name, what) }
		diagnosis := server.Diagnose(c.Context(), m, o, enrolled)
		out.OK = out.OK && diagnosis.OK
		out.HSMs = append(out.HSMs, diagnosis)
	}

	p.End()
	if !d.json {
		printDiagnoses(c.OutOrStdout(), out)
	} else if err := plaintext.PrintJSON(c.OutOrStdout(), out); err != nil {
		return err
	}

	return out.err()
}

// err returns the first problem as the command's error.
func (d diagnoses) err() error {
	for _, m := range d.HSMs {
		if s, bad := m.Trouble(); bad {
			return exit.Errorf(exit.HSM, "HSM %s: %s", m.HSM, strings.Join(strings.Fields(s.Name+": "+s.Call+" "+s.Code), " "))
		}
	}
	return nil
}

// enrolment reads what the database knows of keys and HSMs, beside a running server.
func enrolment(ctx context.Context, cfg *config.Config) ([]hsmstore.KeyRecord, []hsmstore.HSMRecord, error) {
	if cfg.Database == "" {
		return nil, nil, errors.New("the configuration names none")
	}

	db, err := tables.OpenSnapshot(ctx, cfg.Database)
	if err != nil {
		return nil, nil, err
	}
	defer db.Close()

	keys, err := db.Cluster().Keys(ctx)
	if err != nil {
		return nil, nil, err
	}

	hsms, err := db.Cluster().HSMs(ctx)
	if err != nil {
		return nil, nil, err
	}

	return append([]hsmstore.KeyRecord{}, keys...), hsms, nil
}

// printDiagnoses writes a result in human-readable form.
func printDiagnoses(w io.Writer, d diagnoses) {
	for _, n := range d.Notes {
		plaintext.Printf(w, "note: %s\n", n)
	}
	for _, m := range d.HSMs {
		plaintext.Printf(w, "HSM %s\n", m.HSM)
		printSteps(w, m.Steps)
		if m.OK { // a running server may have fenced it before the cause was fixed
			plaintext.Printf(w, "  if chancery hsm list still shows it as fenced: chancery hsm admit %s\n", m.HSM)
		}
	}
}

func printSteps(w io.Writer, steps []protocol.Step) {
	for _, s := range steps {
		if s.OK && s.Detail == "" {
			s.Detail = s.Call
		}

		switch {
		case s.Skipped:
			plaintext.Printf(w, "  - %-16s skipped: %s\n", s.Name, s.Detail)
		case s.OK:
			plaintext.Printf(w, "  ✓ %-16s %s\n", s.Name, s.Detail)
		default:
			plaintext.Printf(w, "  ✗ %-16s %s\n", s.Name, strings.Join(strings.Fields(s.Call+" "+s.Code), ": ")+": "+s.Detail)
			plaintext.Printf(w, "      cause:         %s\n      next:          %s\n", s.Cause, s.Next)
		}
	}
}

// configuredHSMs returns the HSMs that the configuration of this machine names.
func configuredHSMs(_ context.Context, c *cobra.Command) (out []string) {
	for _, m := range command.LocalConfig(c).HSM.Members {
		out = append(out, command.Described(m.Name, "member"))
	}
	return out
}

package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"chancery/audit"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/refusals"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/health"
)

func doctorCommand() *cobra.Command {
	var d doctorFlags
	c := &cobra.Command{
		Use: "doctor [--config FILE | --dir DIR]", Short: "Diagnose HSM problems call by call, and check this machine's security",
		Example: "  chancery doctor\n  chancery doctor --hsm alpha --no-login",
		Long: "Checks each configured HSM: its module file, slots, token, PIN, mechanisms, the\nenrolled keys and one signature. " +
			"It works with or without a running server, and writes\nnothing. A PIN is tried once; " +
			"if the token says that one more wrong PIN locks it, only with\n--force-login. Each failure comes with the PKCS#11 function, " +
			"its return code in words, the likely\ncause and the next command. Run it as the server's user; with a signer, as root. " +
			"It also checks the signer and the database,\n" +
			"and names what is weak about security, such as secrets that are left on the machine.\n" +
			"The exit code is 6 if an HSM has a problem, 8 if the signer has one, and 1 if the database has one.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return d.run(c) },
	}

	d.at.flags(c)
	c.Flags().StringVar(&d.hsm, "hsm", "", "this HSM only")
	c.Flags().BoolVar(&d.options.NoLogin, "no-login", false, "do not use the PIN")
	c.Flags().BoolVar(&d.options.ForceLogin, "force-login", false, "try the PIN even if one more wrong one locks the token")
	cmdline.Duration(c.Flags(), &d.options.Timeout, "timeout", 10*time.Second,
		"how long one call may take; a smart card gets 30 times as long")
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
	HSMs  []doctor.Diagnosis `json:"members"`
	Steps []protocol.Step    `json:"steps"` // about what the server needs besides the HSMs

	Security *security `json:"security,omitempty"` // nil without a production CA

	hasCA bool
}

func (d *diagnoses) add(s protocol.Step) {
	d.Steps = append(d.Steps, s)
	d.OK = d.OK && !s.Failed()
}

func (d *doctorFlags) run(c *cobra.Command) error {
	if d.options.Timeout <= 0 {
		return exit.Errorf(exit.Usage, "--timeout %s must be positive", d.options.Timeout)
	}

	cfg, err := d.at.config(c)
	if err != nil {
		return err
	}

	leftovers := findLeftovers(cfg)
	cfg.LeaveSignerAlone()
	if err := cfg.BecomeServiceUser(config.UserPIN); err != nil {
		return err
	}

	hsms, err := cfg.HSMs()
	if err != nil {
		return err
	}

	out := diagnoses{OK: true}
	if !cfg.HasChildSigner() {
		out.add(signerStep(cfg))
	}

	keys, enrolled, err := enrolment(c.Context(), cfg)
	out.add(databaseStep(cfg, err))
	if err == nil {
		if err := checkCommits(c.Context(), cfg); err != nil {
			out.add(failedCommitStep(err))
		}
	}

	out.hasCA = keys != nil || hasRunHere(cfg)
	if err := nodeOf(cfg, d.at.name(c)).CompareWithSigner(c.Context()); errors.Is(err, audit.ErrOtherHistory) {
		out.add(protocol.Step{
			Name:   "audit log",
			Detail: audit.ErrOtherHistory.Error(),
			Cause:  "it lacks entries that the signer has read",
			Next:   "restore the newer database; if it is permanently lost: chancery recover --help",
		})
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

		o := d.options
		o.NoLogin = o.NoLogin || m.Role == hsmstore.RoleOffline // its PIN is with the officers, as it should be
		o.Keys = keys
		o.NewCA = !out.hasCA
		o.Progress = func(what string) { p.Show("HSM %s: %s", m.Name, what) }
		diagnosis := server.Diagnose(c.Context(), m, o, enrolled)
		if hasFailedLogin(m.Signer, m.JournalPath) {
			diagnosis.OK = false
			diagnosis.Steps = append(diagnosis.Steps, failedLoginStep(m.Name))
		}

		out.OK = out.OK && diagnosis.OK
		out.HSMs = append(out.HSMs, diagnosis)
	}

	if out.hasCA && !slices.ContainsFunc(cfg.HSM.Members, config.OfDev) {
		out.Security = checkSecurity(c.Context(), cfg, leftovers)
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
			failure := cmp.Or(strings.Join(strings.Fields(s.Call+" "+s.Code), " "), s.Detail)
			return exit.Errorf(exit.HSM, "HSM %s: %s: %s", m.HSM, s.Name, failure)
		}
	}

	for _, s := range d.Steps {
		switch {
		case !s.Failed():
		case s.Name == stepSigner: // the exit code of chancery-hsm status
			return exit.Errorf(exit.Unavailable, "%s", s.Detail)
		default:
			return errors.New(s.Detail)
		}
	}

	return nil
}

const stepSigner = "signer"

func signerStep(cfg *config.Config) protocol.Step {
	var disk unix.Statfs_t
	if unix.Statfs(cfg.WorkerFolder(), &disk) == nil && disk.Blocks > 0 && disk.Bavail == 0 {
		return protocol.Step{
			Name:   stepSigner,
			Detail: "the disk of " + cfg.WorkerFolder() + " is full",
			Cause:  "the signer records each signature there first",
			Next:   "free up space on that disk; never delete or shorten a journal",
		}
	}

	err := protocol.Ping(cfg.HSM.Signer)
	if err == nil {
		return alarmStep(cfg)
	}
	if !hasRunHere(cfg) {
		return protocol.Step{Name: stepSigner, Skipped: true, Detail: "the signer does not answer, and no CA has run on this machine yet"}
	}

	return protocol.Step{
		Name:   stepSigner,
		Detail: fmt.Sprintf("the signer does not answer, or answers incorrectly, so the server reaches no HSM: %v", err),
		Cause:  "the service chancery-hsm is stopped or has a different version, or hsm.signer is wrong",
		Next:   "sudo systemctl restart chancery-hsm",
	}
}

// alarmStep is the step of a signer that answers.
func alarmStep(cfg *config.Config) protocol.Step {
	step := protocol.Step{Name: stepSigner, Next: "sudo chancery-hsm status"}

	refused, err := refusals.Read(cfg.SignerFolder())
	switch {
	case err != nil:
		step.Detail = err.Error()
	case refused.Count > 0:
		step.Detail = "the signer has an unacknowledged alarm"
		step.Cause = "it has refused a request, or the audit log lacks a key use; the server may be compromised"
	default:
		return protocol.Step{Name: stepSigner, OK: true, Detail: "answers at " + cfg.HSM.Signer}
	}
	return step
}

// databaseStep reports the outcome of [enrolment].
func databaseStep(cfg *config.Config, err error) protocol.Step {
	if err == nil {
		return protocol.Step{Name: "database", OK: true, Detail: "can be read"}
	}

	// HSMs are also examined before there is a CA, and so a database.
	s := protocol.Step{
		Name:    "database",
		Skipped: cfg.Database == "" || !hasRunHere(cfg),
		Detail:  fmt.Sprintf("the database cannot be read, so enrolled keys and serial numbers are not compared: %v", err),
	}
	switch {
	case !s.Failed():
	case dbstore.IsWrongPassword(err):
		s.Cause = "the database password is wrong"
		s.Next = dbstore.PasswordAdvice
	case dbstore.IsOutOfConnections(err):
		s.Cause = "PostgreSQL has no free connection"
		s.Next = "raise max_connections, or the role's connection limit"
	default:
		s.Cause = "the database is stopped, unreachable or lost"
		s.Next = "check the database and its network connection; if it is permanently lost: chancery recover --help"
	}
	return s
}

// checkCommits returns why a server could not commit to a database that can be read.
func checkCommits(ctx context.Context, cfg *config.Config) error {
	db, err := tables.OpenSnapshot(ctx, cfg.Database)
	if err != nil {
		return err
	}
	defer db.Close()

	if err := db.CheckPages(ctx); err != nil {
		return err
	}
	return db.CheckCommits(ctx, cfg.DatabaseWithout)
}

func failedCommitStep(err error) protocol.Step {
	s := protocol.Step{
		Name:   "commits",
		Detail: err.Error(),
		Cause:  "the server signs nothing that it cannot record durably",
		Next:   "check PostgreSQL's settings and its log",
	}
	switch {
	case errors.Is(err, audit.ErrNoStandby):
		s.Next = "start or repair the standby, or remove it from synchronous_standby_names and reload PostgreSQL"
	case errors.Is(err, audit.ErrCorrupt):
		s.Cause = "a disk may be failing"
		s.Next = "check the disk, stop the server, and run " + health.RepairOfPages(err)
	}
	return s
}

// hasRunHere reports whether a CA has left its journal on this machine.
func hasRunHere(cfg *config.Config) bool {
	_, err := os.Stat(cfg.Ledger.Journal)
	return !errors.Is(err, fs.ErrNotExist)
}

func failedLoginStep(hsm string) protocol.Step {
	return protocol.Step{
		Name:   "earlier login",
		Detail: fmt.Sprintf("this server remembers a failed login to %s, and may not try the PIN again", hsm),
		Cause:  "the token rejected a PIN, or a login was interrupted",
		Next:   "once the PIN is right: chancery hsm retry-pin " + hsm,
	}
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
	for _, m := range d.HSMs {
		plaintext.Printf(w, "HSM %s\n", m.HSM)
		printSteps(w, m.Steps)
		if d.OK && d.hasCA { // a running server may have fenced it before the cause was fixed
			plaintext.Printf(w, "  if chancery hsm list still shows it as fenced: chancery hsm admit %s\n", m.HSM)
		}
	}

	// These steps come last, so that a failure is still on the screen.
	plaintext.Printf(w, "Server\n")
	printSteps(w, d.Steps)
	if d.Security != nil {
		d.Security.print(w)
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
			plaintext.Printf(w, "  ✗ %-16s %s\n", s.Name, strings.Join(append(strings.Fields(s.Call+" "+s.Code), s.Detail), ": "))
			plaintext.Printf(w, "      cause:         %s\n      next:          %s\n", s.Cause, s.Next)
		}
	}
}

// configuredHSMs returns the HSMs that the configuration of this machine names.
func configuredHSMs(_ context.Context, c *cobra.Command) (out []string) {
	configured, _ := command.ConfiguredHSMs(c)
	for _, name := range configured {
		out = append(out, command.Described(name, "HSM"))
	}
	return out
}

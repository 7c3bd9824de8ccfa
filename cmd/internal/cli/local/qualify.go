package local

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/hsmstore/device"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
)

func hsmQualifyCommand() *cobra.Command {
	var q qualify
	c := &cobra.Command{
		Use:     "qualify (--hsm NAME | --module PATH --token LABEL --pin file:PATH)",
		Short:   "Test what an HSM supports, and write a report",
		Example: "  chancery hsm qualify --hsm gamma --config chancery.yaml",
		Long: "Tests everything from loading the module to signing with every algorithm, probes key protections as an\n" +
			"attacker with the PIN would, and measures sessions and speed. With --so-pin, it also copies\n" +
			"throwaway keys by wrapping, end to end. Every object that it creates is destroyed afterwards. The server\n" +
			"is neither needed nor contacted. Exit code 6 if the HSM is not usable.\n\n" +
			"--profile also probes the device's quirks and limits, and writes them to a file.\n" +
			"Name that file as profile in the HSM's entry in the configuration file.\n\n" +
			"The report of --out is safe to send to others. It includes the profile, and omits PINs, settings, paths,\n" +
			"labels, serial numbers and the module's own messages. The command's output, with or without --json, is not.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return q.run(c) },
	}

	f := c.Flags()
	f.StringVar(&q.m.Module, "module", "", "path of the vendor's PKCS#11 library")
	f.StringVar(&q.m.TokenLabel, "token", "", "label of the token")
	f.StringVar(&q.pin, "pin", "", "user PIN: file:PATH, env:NAME or credential:NAME")
	f.StringVar(&q.soPIN, "so-pin", "",
		"SO PIN, to test copying by wrapping: file:PATH, env:NAME or credential:NAME; device: the vendor's quorum opens the SO role, twice")
	f.StringArrayVar(&q.m.Env, "env", nil, "KEY=VALUE for the module, e.g. SOFTHSM2_CONF=…; may be repeated")
	f.StringVar(&q.m.Reserved, "reserved", "", "pReserved of C_Initialize (NSS)")
	command.OutFlag(c, &q.out, "file for the report in Markdown; it must not exist")
	cmdline.Duration(f, &q.timeout, "timeout", 10*time.Second,
		"how long one call may take; key generation gets twelve times as long, and a smart card 30 times these limits")

	f.BoolVar(&q.json, "json", false, "print all facts as JSON")
	f.StringVar(&q.hsm, "hsm", "", "take module, token and PINs from this entry of hsm.members")
	f.StringVar(&q.config, "config", config.InstalledFile, "configuration file, with --hsm")
	f.StringVar(&q.profile, "profile", "", "`FILE` for the device's profile; it replaces an earlier profile, and no other file")
	f.StringSliceVar(&q.algorithms, "algorithms", nil,
		"test only these algorithms besides P-256 and HMAC-256; for HSMs where keys are slow or cost money")
	command.CompleteFlag(c, "hsm", configuredHSMs)
	command.CompleteFlag(c, "algorithms", command.FixedWords(keyalg.Names()...))
	command.CompleteFlag(c, "pin", command.FixedWords("file:", "env:", "credential:"))
	command.CompleteFlag(c, "so-pin", command.FixedWords("file:", "env:", "credential:", hsmconfig.DevicePIN))
	return command.NeedsNone(c, "tries a token that is in no cluster")
}

type qualify struct {
	m               hsmstore.HSMConfig
	pin, soPIN, out string
	timeout         time.Duration
	json            bool

	hsm, config, profile string
	algorithms           []string
}

func usage(err error) error { return exit.With(exit.Usage, err) }

// fromConfig takes the token from hsm.members. The module runs as the user who must own what it writes: the
// signer's, or else the server's.
func (q *qualify) fromConfig() error {
	cfg, err := config.Load(q.config, "")
	if err != nil {
		return err
	}
	cfg.HSM.Members = slices.DeleteFunc(cfg.HSM.Members, func(m config.HSMConfig) bool { return m.Name != q.hsm })
	if len(cfg.HSM.Members) == 0 {
		return usage(fmt.Errorf("--hsm %q: hsm.members of %s names no such HSM", q.hsm, q.config))
	}

	cfg.HSM.Members[0].Profile = "" // the profile may be yet to be written

	cfg.LeaveSignerAlone()
	become := cfg.BecomeServiceUser
	if !cfg.HasChildSigner() {
		become = cfg.BorrowSignerUser
	}
	if err := become(config.UserPIN, config.SOPIN); err != nil {
		return err
	}
	if err := cfg.CheckOperator(); err != nil {
		return err
	}

	hsms, err := cfg.HSMs()
	if err != nil {
		return err
	}

	if q.m = hsms[0]; q.m.SOPIN != nil {
		if _, err := q.m.SOPIN(); err != nil { // the SO PIN is available only during ceremonies
			q.m.SOPIN = nil
		}
	}

	return nil
}

// fromFlags takes the token from the command line.
func (q *qualify) fromFlags() (err error) {
	for _, kv := range q.m.Env {
		if !strings.Contains(kv, "=") {
			return usage(fmt.Errorf("--env %q: write KEY=VALUE", kv))
		}
	}

	q.m.Name = "candidate"
	if q.m.PIN, err = config.Secret(q.pin); err != nil {
		return usage(fmt.Errorf("--pin: %w", err))
	}

	if q.m.DeviceSO = q.soPIN == hsmconfig.DevicePIN; q.soPIN != "" && !q.m.DeviceSO {
		if q.m.SOPIN, err = config.Secret(q.soPIN); err != nil {
			return usage(fmt.Errorf("--so-pin: %w", err))
		}
	}

	return nil
}

func (q *qualify) checkFlags() error {
	switch {
	case q.hsm != "" && (q.m.Module+q.m.TokenLabel+q.m.Reserved+q.pin+q.soPIN != "" || len(q.m.Env) > 0):
		return usage(errors.New("--hsm takes module, token and PINs from the configuration; leave their flags out"))
	case q.hsm == "" && (q.m.Module == "" || q.m.TokenLabel == "") || q.timeout <= 0:
		return usage(errors.New("--module PATH, --token LABEL and a --timeout are needed, or --hsm; see chancery hsm qualify --help"))
	case q.out == "" && q.profile == "" && !q.json:
		return usage(errors.New("--out FILE names where the report goes; or give --json or --profile FILE"))
	}

	for _, name := range q.algorithms {
		if _, err := keyalg.ByName(name); err != nil {
			return usage(fmt.Errorf("--algorithms: %w", err))
		}
	}

	if err := command.CheckOptional(q.profileFile()); err != nil {
		return usage(fmt.Errorf("--profile: %w", err))
	}
	if q.hsm == "" {
		return q.fromFlags()
	}

	return nil
}

func (q *qualify) profileFile() userfile.Output {
	isProfile := func(text []byte) bool {
		_, err := device.Parse(text) // its error is not shown, because it may quote a PIN
		return err == nil
	}
	return userfile.Output{Path: q.profile, Kind: &userfile.Kind{Name: "a device profile", Matches: isProfile}}
}

// profileIsReport reports whether --profile leads to the file of --out, which exists by now.
func (q *qualify) profileIsReport() bool {
	profile, errProfile := os.Stat(q.profile)
	report, errReport := os.Stat(q.out)
	return errors.Join(errProfile, errReport) == nil && os.SameFile(profile, report)
}

// writeProfile replaces the profile's file, if a profile was asked for and the device answered.
func (q *qualify) writeProfile(r doctor.Qualification) error {
	if r.NoProfile != "" {
		return exit.Errorf(exit.HSM, "no profile was written: %s", plaintext.Visible(r.NoProfile))
	}
	if r.Profile == nil {
		return nil
	}

	text, err := r.Profile.Text()
	if err != nil {
		return err
	}

	return q.profileFile().Write(text)
}

func (q *qualify) run(c *cobra.Command) (err error) {
	if err := q.checkFlags(); err != nil {
		return err
	}

	var report *os.File
	if q.out != "" { // before minutes of work
		file := userfile.Output{Path: q.out}
		if report, err = file.OpenInPlace(); err != nil {
			return usage(fmt.Errorf("--out: %w", err))
		}
		defer func() { err = errors.Join(err, report.Close()) }()
		if q.profileIsReport() {
			return usage(errors.Join(errors.New("--profile and --out name the same file; give each its own"), os.Remove(q.out)))
		}
	}

	if q.hsm != "" {
		if err := q.fromConfig(); err != nil {
			return err
		}
	}

	if err := command.CheckOptional(q.profileFile()); err != nil { // again, because the user may have changed
		return usage(fmt.Errorf("--profile: %w; choose a folder that the server's user can write", err))
	}

	p := command.ProgressOf(c)
	r := doctor.Qualify(c.Context(), q.m, doctor.Options{
		Timeout: q.timeout, Algorithms: q.algorithms, Survey: q.profile != "", Version: c.Root().Version,
		Progress: func(what string) { p.Show("%s", what) },
	})
	p.End()
	if c.Context().Err() != nil {
		return q.interrupted()
	}

	if report != nil {
		if _, err := report.WriteString(r.Markdown()); err != nil {
			return fmt.Errorf("writing the report: %w", err)
		}
	}

	if q.json {
		if err := plaintext.PrintJSON(c.OutOrStdout(), r); err != nil {
			return err
		}
	} else {
		printSteps(c.OutOrStdout(), r.Diagnosis.Steps)
		plaintext.Printf(c.OutOrStdout(), "encryption keys: %s\n", r.EncryptionKeys())
		if q.out != "" {
			plaintext.Printf(c.OutOrStdout(), "The report has no secrets, and does not identify your HSM. To help us support this model,\n"+
				"attach it to an issue on the site that hosts Chancery's repository. Send only the report, and not this output.\n")
		}

		summary := fmt.Sprintf("%s; %d weaknesses", r.Verdict, len(r.Weaknesses))
		if q.out != "" {
			summary += "; report in " + q.out
		}
		if r.Profile != nil {
			summary += "; profile in " + q.profile
		}
		plaintext.Printf(c.OutOrStdout(), "%s\n", summary)
	}

	if err := q.writeProfile(r); err != nil {
		return err
	}
	if r.Verdict == doctor.VerdictNone {
		return exit.Errorf(exit.HSM, "the HSM is not usable: %s", plaintext.Visible(strings.Join(r.Why, "; ")))
	}

	return nil
}

// interrupted removes the empty report, because an unfinished qualification has no verdict.
func (q *qualify) interrupted() error {
	err := exit.Errorf(exit.HSM, "the qualification was interrupted, and a throwaway key may remain on the token; "+
		`its label begins with "throw-away-", or on a smart card may be empty`)
	if q.out == "" {
		return err
	}
	return errors.Join(err, os.Remove(q.out))
}

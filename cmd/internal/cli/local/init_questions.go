package local

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"chancery/ca"
	"chancery/cmd/internal/install"
	"chancery/feature"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
)

// machineFlags are the flags of chancery init that a configuration file would decide.
type machineFlags struct {
	host, database        string
	hsms                  []string
	backupHSM, offlineHSM string
	splitSOPINs           bool
	backupTo, recoveryKey string
}

var machineFlagNames = []string{"host", "database", "hsm", "backup-hsm", "offline-hsm", "split-so-pins", "backup-to", "recovery-key"}

func (m *machineFlags) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&m.host, "host", "", "the CA's host `NAME`, which goes into certificates; add :PORT unless it is 443")
	f.StringVar(&m.database, "database", "sqlite", "sqlite; postgres, to create a database on this machine; or a postgres:// `URL`")
	f.StringArrayVar(&m.hsms, "hsm", nil,
		"PKCS #11 `URI` of a token for the keys (repeatable: alpha, beta, gamma, delta), or softhsm for a trial with three tokens")
	f.StringVar(&m.backupHSM, "backup-hsm", "", "`URI` of the backup HSM far, which can restore the keys, or softhsm")
	f.StringVar(&m.offlineHSM, "offline-hsm", "",
		"`URI` of the HSM vault for the root, or softhsm; it signs only when officers activate it")
	f.BoolVar(&m.splitSOPINs, "split-so-pins", false, "split the SO PINs among the officers, except the backup HSM's")
	f.StringVar(&m.backupTo, "backup-to", "", "`FOLDER` for the daily backups, or an S3 bucket as https://ENDPOINT/BUCKET?region=REGION")
	f.StringVar(&m.recoveryKey, "recovery-key", "", "public `FILE` from chancery backup new-key; by default a key is generated")
}

// question is one choice about a new machine. A flag answers it, or the operator does.
type question struct {
	flag     string
	text     string
	required bool
	given    func() string             // the flag's value
	suggest  func() string             // the answer to an empty line; nil: there is none
	accept   func(answer string) error // checks the answer, and stores it
}

// questions returns the questions in their order. The answers go into the plan and the flags.
func (in *initCA) questions(p *install.Plan) []question {
	fixed := func(text string) func() string { return func() string { return text } }
	words := func(list []string) func() string { return fixed(strings.Join(list, " ")) }
	users := func(list []string) func() string { return fixed(strings.Join(list, ",")) }
	m := in.machine

	return []question{
		{flag: "organization", required: true, given: fixed(in.organization),
			text: "Your organization's name, as certificates are to show it",
			accept: func(answer string) error {
				in.organization = answer
				return ca.Organization{Name: answer}.Check()
			}},
		{flag: "host", required: true, given: fixed(m.host),
			text: "The CA's host name, such as ca.example.internal",
			accept: func(answer string) (err error) {
				p.Host, err = install.ParseHost(answer)
				return err
			}},
		{flag: "domain", given: words(in.domains), suggest: func() string { return ca.DomainOf(hostNameOf(p.Host)) },
			text: "The domains that it may certify",
			accept: func(answer string) error {
				in.domains = wordsOf(answer)
				_, err := parseDomains(in.domains, hostNameOf(p.Host))
				return err
			}},
		{flag: "features", given: words(in.features), suggest: fixed(string(feature.ACME)),
			text: "Features, from " + strings.Trim(feature.Set{}.String(), "[]") + ", or none",
			accept: func(answer string) (err error) {
				p.Features, err = parseFeatures([]string{answer})
				return err
			}},
		{flag: "hsm", required: true, given: words(m.hsms),
			text:   "The PKCS #11 URIs of your HSMs, or softhsm for a trial",
			accept: func(answer string) error { return acceptHSMs(answer, &p.HSMs) }},
		{flag: "backup-hsm", given: fixed(m.backupHSM), suggest: func() string { return suggestBackupHSM(p.HSMs) },
			text:   "The URI of a backup HSM, which can restore the keys",
			accept: func(answer string) error { return acceptOptionalHSM(answer, &p.BackupHSM) }},
		{flag: "offline-hsm", given: fixed(m.offlineHSM), suggest: fixed(none),
			text:   "The URI of an offline HSM for the root, which officers must activate every three months",
			accept: func(answer string) error { return acceptOptionalHSM(answer, &p.OfflineHSM) }},
		{flag: "administrator", required: true, given: users(in.administrators),
			text: "The administrator, who runs the CA and does not vote, as NAME or NAME=PUBLIC-KEY-FILE",
			accept: func(answer string) error {
				in.administrators = namesOf(answer)
				_, err := planUsers("administrator", in.administrators)
				return err
			}},
		{flag: "officer", required: true, given: users(in.officers),
			text: fmt.Sprintf("At least %d officers, of whom %d must approve each change, separated by commas", in.quorum+1, in.quorum),
			accept: func(answer string) error {
				in.officers = namesOf(answer)
				return in.checkStandardUsers()
			}},
		{flag: "split-so-pins", given: fixed(strconv.FormatBool(m.splitSOPINs)), suggest: fixed("no"),
			text:   "Split the SO PINs among the officers? They then supply their shares for each new key",
			accept: func(answer string) error { return acceptYesOrNo(answer, &p.SplitSOPINs) }},
		{flag: "database", given: fixed(m.database), suggest: fixed("sqlite"),
			text: "The database: sqlite, postgres on this machine, or a postgres:// URL",
			accept: func(answer string) (err error) {
				p.Database, err = install.ParseDatabase(answer)
				return err
			}},
		{flag: "backup-to", required: true, given: fixed(m.backupTo),
			text: "A mount of another site or a bucket for the backups, or " + install.PackagedBackups + " for a trial",
			accept: func(answer string) (err error) {
				p.Backup, err = install.ParseBackup(answer)
				return err
			}},
	}
}

// none declines an HSM.
const none = "none"

func hostNameOf(host string) string {
	name, _, err := net.SplitHostPort(host)
	if err != nil {
		return strings.Trim(host, "[]")
	}
	return name
}

// namesOf splits a list of users. A name may have spaces.
func namesOf(answer string) (names []string) {
	for name := range strings.SplitSeq(strings.ReplaceAll(answer, ";", ","), ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// acceptHSMs reads a list. A URI has no spaces (RFC 7512 §2.3).
func acceptHSMs(answer string, into *[]string) error {
	*into = nil
	for text := range strings.FieldsSeq(answer) {
		hsm, err := install.ParseHSM(strings.TrimSuffix(text, ","))
		if err != nil {
			return err
		}
		*into = append(*into, hsm)
	}
	return nil
}

func suggestBackupHSM(hsms []string) string {
	if hsms[0] == install.SoftHSM {
		return install.SoftHSM
	}
	return none
}

func acceptOptionalHSM(answer string, into *string) (err error) {
	*into = ""
	if answer != "" && !strings.EqualFold(answer, none) {
		*into, err = install.ParseHSM(answer)
	}
	return err
}

func acceptYesOrNo(answer string, into *bool) error {
	switch strings.ToLower(answer) {
	case "y", "yes", "true":
		*into = true
	case "n", "no", "false":
		*into = false
	default:
		return errors.New("answer yes or no")
	}
	return nil
}

// interview answers questions from the flags, and asks the operator for the rest.
type interview struct {
	c     *cobra.Command
	lines *bufio.Reader // nil: nobody is asked
}

// newInterview asks only if a required flag is missing, so that a complete command also runs unattended on a terminal.
func newInterview(c *cobra.Command, questions []question, atTerminal bool) (interview, error) {
	var missing []string
	for _, q := range questions {
		if q.required && !c.Flags().Changed(q.flag) {
			missing = append(missing, "--"+q.flag)
		}
	}

	switch {
	case len(missing) == 0:
		return interview{c: c}, nil
	case !atTerminal:
		return interview{}, exit.Errorf(exit.Usage, "give %s, or run the command on a terminal, where it asks", strings.Join(missing, ", "))
	}
	return interview{c: c, lines: bufio.NewReader(interrupt.Reader(c.Context(), c.InOrStdin()))}, nil
}

func (iv interview) answer(questions []question) error {
	for _, q := range questions {
		if iv.lines != nil && !iv.c.Flags().Changed(q.flag) {
			if err := iv.ask(q); err != nil {
				return err
			}
			continue
		}

		given := strings.TrimSpace(q.given())
		if q.required && given == "" {
			return exit.Errorf(exit.Usage, "--%s needs a value", q.flag)
		}
		if err := q.accept(given); err != nil {
			return exit.Errorf(exit.Usage, "--%s: %w", q.flag, err)
		}
	}
	return nil
}

// ask repeats a question until its answer is accepted.
func (iv interview) ask(q question) error {
	prompt, suggested := q.text, ""
	if q.suggest != nil {
		suggested = q.suggest()
		prompt += " [" + suggested + "]"
	}

	for {
		plaintext.Printf(iv.c.ErrOrStderr(), "%s: ", prompt)
		line, err := iv.lines.ReadString('\n')
		if err != nil {
			return errNotConfirmed
		}

		answer := cmp.Or(strings.TrimSpace(line), suggested)
		if answer == "" {
			continue
		}
		if err = q.accept(answer); err == nil {
			return nil
		}
		plaintext.Printf(iv.c.ErrOrStderr(), "  %s\n", err.Error())
	}
}

var errNotConfirmed = errors.New("nothing has been changed")

// confirm gives the operator a last look at the answers, because a root's name cannot be changed.
func (iv interview) confirm(organization, host string, domains []string) error {
	if iv.lines == nil {
		return nil
	}

	var yes bool
	q := question{
		text: fmt.Sprintf("Create \"%s Root CA\" at https://%s, for names under %s? Answer yes or no",
			organization, host, strings.Join(domains, " and under ")),
		accept: func(answer string) error { return acceptYesOrNo(answer, &yes) },
	}
	if err := iv.ask(q); err != nil || !yes {
		return errNotConfirmed
	}
	return nil
}

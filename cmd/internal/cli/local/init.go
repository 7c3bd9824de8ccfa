package local

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"chancery/ca"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/feature"
	"chancery/internal/exit"
	"chancery/ops/requests"
)

func initCommand() *cobra.Command {
	var in initCA
	c := &cobra.Command{
		Use:   "init",
		Short: "Create a production CA: its configuration, keys, users, audit log and first backup",
		Example: "  sudo chancery init\n" +
			"  sudo chancery init --organization 'Example Corp' --host ca.example.internal --features acme --hsm softhsm \\\n" +
			"    --administrator ada --officer alice --officer bob --officer carol --backup-to /mnt/other-site/chancery\n" +
			"  chancery init --config chancery.yaml --pins /media/safe --designate far --administrator ada=ada.pem.pub \\\n" +
			"    --officer alice=alice.pem.pub --officer bob=bob.pem.pub --officer carol=carol.pem.pub",
		Long: "On a machine without a configuration file, this command writes one, prepares the HSMs, creates the CA and starts the\n" +
			"services. On a terminal, it asks for what the flags leave open. A user without =FILE gets a new key. The command ends\n" +
			"with the list of what to take off the machine.\n\n" +
			"With a configuration file, it only creates the CA. The tokens must have a user PIN and an SO PIN. The keys go to every\n" +
			"HSM of hsm.members, except that the root goes to an offline HSM if there is one. An SO PIN whose setting is \"shares:\"\n" +
			"is read from --pins, and split among the officers.\n\n" +
			"If the command is interrupted, run it again with the same answers.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			in.out = c.OutOrStdout()
			in.errs = c.ErrOrStderr()
			in.build = c.Root().Version
			return in.run(c)
		},
	}

	in.flags(c)
	return command.NeedsNone(c, "begins an audit log")
}

func (in *initCA) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&in.file, "config", config.InstalledFile, "configuration `FILE`")
	f.StringVar(&in.organization, "organization", "", "your organization's `NAME`, for the subjects of CAs and signing keys")
	f.StringSliceVar(&in.domains, "domain", nil,
		"a `DOMAIN` or network that the CA may certify, or any (repeatable); default: the host's domain and the private networks")
	f.StringSliceVar(&in.features, "features", nil, "`LIST` of what to turn on, from "+strings.Trim(feature.Set{}.String(), "[]")+
		"; default none")
	f.StringArrayVar(&in.officers, "officer", nil, "`NAME[=FILE]` of an officer, who votes, with the public key (repeatable)")
	f.StringArrayVar(&in.administrators, "administrator", nil, "`NAME[=FILE]` of a user who runs the CA and does not vote (repeatable); "+
		"with a configuration file, NAME alone gets a link for creating a passkey")
	f.StringArrayVar(&in.roles, "role", nil, "`NAME=ROLE` gives a user a further role (repeatable)")
	f.IntVar(&in.quorum, "quorum", 2, "how many officers a request needs, 2 to 20")
	f.StringVar(&in.pins, "pins", "", "`FOLDER` with the SO PINs, as alpha-so-pin and so on; for --hsm also with alpha-pin and so on")
	f.StringVar(&in.algorithms.Root, "root-algorithm", "", "algorithm of the root's key; default P-384, or P-256 if the HSM lacks it")
	f.StringVar(&in.algorithms.Issuing, "issuing-algorithm", "", "algorithm of the issuing CA's key, with the same default")
	f.StringVar(&in.level, "log", "warn", "log level for standard error: debug, info, warn, error")
	in.machine.flags(c)

	f.StringArrayVar(&in.backupTokens, "designate", nil,
		"`NAME` in hsm.backups: make it a backup HSM, and wrap the keys for it (repeatable)")
	f.StringVar(&in.tokenFile, "admin-token", "admin.token", "`FILE` for the admin token (0600); a CA with an administrator has none")

	for _, flag := range []string{"root-algorithm", "issuing-algorithm"} {
		command.CompleteFlag(c, flag, command.FixedWords("P-256", "P-384", "RSA-3072", "RSA-4096", "RSA-4096-SHA384"))
	}
	command.CompleteFlag(c, "log", command.LogLevels)
}

// initCA runs chancery init: [initCA.setUpMachine] without a configuration file, and [initCA.found] with one.
type initCA struct {
	file, tokenFile, level string
	organization           string
	domains, features      []string
	officers, roles        []string
	administrators         []string
	quorum                 int
	pins                   string
	backupTokens           []string
	algorithms             server.Algorithms
	machine                machineFlags

	build     string
	out, errs io.Writer
}

func (in *initCA) run(c *cobra.Command) error {
	if _, err := command.NewLog(in.level); err != nil {
		return err
	}
	for flag, name := range map[string]string{"--root-algorithm": in.algorithms.Root, "--issuing-algorithm": in.algorithms.Issuing} {
		if err := requests.CheckFirstIssuer(name); name != "" && err != nil {
			return exit.Errorf(exit.Usage, "%s: %w", flag, err)
		}
	}

	// Only root may look into the package's folder, so for others the flags must tell.
	_, err := os.Stat(in.file)
	forMachine := firstGiven(c, machineFlagNames...)
	isHidden := errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0
	if in.file == config.InstalledFile && (errors.Is(err, fs.ErrNotExist) || isHidden) {
		return in.setUpMachine(c)
	}
	if forMachine != "" {
		return exit.Errorf(exit.Usage, "--%s is for a machine without a configuration file, and %s decides that; omit the flag, "+
			"or remove %s if no CA has been created with it", forMachine, in.file, config.InstalledFile)
	}
	return in.found(c)
}

// firstGiven returns the first of some flags that is on the command line, or "".
func firstGiven(c *cobra.Command, flags ...string) string {
	for _, flag := range flags {
		if c.Flags().Changed(flag) {
			return flag
		}
	}
	return ""
}

// anyName is the value of --domain that restricts nothing.
const anyName = "any"

// parseDomains returns the limits of a CA with a host name.
func parseDomains(domains []string, host string) (ca.NameLimits, error) {
	domains = wordsOf(domains...)
	if len(domains) == 0 {
		domains = []string{ca.DomainOf(host)}
	}

	for _, domain := range domains {
		if strings.EqualFold(domain, anyName) && len(domains) > 1 {
			return ca.NameLimits{}, errors.New("any allows every name, so it cannot be listed with domains")
		}
		if strings.EqualFold(domain, anyName) {
			return ca.NameLimits{}, nil
		}
	}
	return ca.NameLimitsOf(domains)
}

// parseFeatures reads a list of features, which may be the word none.
func parseFeatures(list []string) (feature.Set, error) {
	list = wordsOf(list...)
	if len(list) == 1 && strings.EqualFold(list[0], "none") {
		list = nil
	}
	return feature.Parse(list)
}

// wordsOf splits texts at commas, semicolons and spaces.
func wordsOf(texts ...string) []string {
	return strings.Fields(strings.NewReplacer(",", " ", ";", " ").Replace(strings.Join(texts, " ")))
}

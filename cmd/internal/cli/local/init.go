package local

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/hsmstore"
	"chancery/hsmstore/device"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/protocol"
	"chancery/internal/exit"
	"chancery/ops/requests"
)

func initCommand() *cobra.Command {
	var in initCA
	c := &cobra.Command{
		Use:   "init --config FILE --officer NAME=FILE.pem --officer NAME=FILE.pem",
		Short: "Create a production CA: its keys, certificates, officers, audit log and first backup",
		Example: "  chancery init --config chancery.yaml --officer ada=ada.pem.pub --officer bob=bob.pem.pub\n" +
			"  chancery init --designate far --officer ada=ada.pem.pub --officer bob=bob.pem.pub --officer cy=cy.pem.pub \\\n" +
			"    --role ada=administrator --role ada=registration-officer",
		Long: "Runs the ceremony that starts the audit log. The tokens must be initialized with user PIN and SO PIN; so_pin must be\n" +
			"readable now and removed afterwards. The keys go to every HSM of hsm.members, and are wrapped for each backup HSM. The\n" +
			"officers' public keys are recorded: later sensitive requests need M of them. Finally, the command lists what the CA\n" +
			"still lacks. If interrupted, run it again to resume.",
		Args: command.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			in.out = c.OutOrStdout()
			in.errs = c.ErrOrStderr()
			in.build = c.Root().Version
			return in.run(c.Context())
		},
	}

	c.Flags().StringVar(&in.file, "config", config.InstalledFile, "configuration `FILE`")
	c.Flags().StringArrayVar(&in.officers, "officer", nil, "officer's name and public key (PEM), at least two")
	c.Flags().StringArrayVar(&in.roles, "role", nil, "`NAME=ROLE` gives an officer a role besides crypto-officer (repeatable)")
	c.Flags().StringArrayVar(&in.backupTokens, "designate", nil,
		"`NAME` in hsm.backups: make it a backup HSM, and wrap the keys for it (repeatable)")
	c.Flags().IntVar(&in.quorum, "quorum", 2, "how many officers a request needs, 2 to 20")
	c.Flags().StringArrayVar(&in.administrators, "administrator", nil,
		"name of an administrator (repeatable); prints a link for creating a passkey")
	c.Flags().StringVar(&in.tokenFile, "admin-token", "admin.token", "`FILE` for the admin token (0600); created if it does not exist")
	c.Flags().StringVar(&in.level, "log", "warn", "log level for standard error: debug, info, warn, error")
	c.Flags().StringVar(&in.algorithms.Root, "root-algorithm", "",
		"algorithm of the root's key; default P-384, or P-256 if the HSM lacks it")
	c.Flags().StringVar(&in.algorithms.Issuing, "issuing-algorithm", "P-256", "algorithm of the issuing CA's key")

	for _, flag := range []string{"root-algorithm", "issuing-algorithm"} {
		command.CompleteFlag(c, flag, command.FixedWords("P-256", "P-384", "RSA-3072", "RSA-4096", "RSA-4096-SHA384"))
	}

	command.CompleteFlag(c, "log", command.LogLevels)
	return command.NeedsNone(c, "begins an audit log")
}

type initCA struct {
	file, tokenFile, level string
	officers               []string
	roles                  []string
	backupTokens           []string
	administrators         []string
	build                  string
	quorum                 int
	algorithms             server.Algorithms
	out, errs              io.Writer
}

func (in *initCA) run(ctx context.Context) error {
	log, err := command.NewLog(in.level)
	if err != nil {
		return err
	}

	userList, err := in.userList()
	if err != nil {
		return err
	}

	for flag, name := range map[string]string{"--root-algorithm": in.algorithms.Root, "--issuing-algorithm": in.algorithms.Issuing} {
		if err := requests.CheckFirstIssuer(name); name != "" && err != nil {
			return exit.Errorf(exit.Usage, "%s: %w", flag, err)
		}
	}

	cfg, err := config.LoadChecked(in.file)
	if err != nil {
		return err
	}
	if err := cmp.Or(checkFirstHSMs(cfg), in.checkBackupTokens(cfg)); err != nil {
		return err
	}

	token, err := server.LoadAdminToken(in.tokenFile)
	if err != nil {
		return err
	}
	if err := cfg.BecomeOperator(config.UserPIN, config.SOPIN); err != nil {
		return err
	}
	if err := checkTokensAreUnused(ctx, cfg); err != nil {
		return err
	}

	command.Stderr.Show("the ceremony: generating keys, copying them to every HSM and verifying them")
	defer command.Stderr.End()

	made, err := server.Init(ctx, cfg, server.Options{Build: in.build, Log: log}, server.Founding{
		Algorithms:     in.algorithms,
		UserList:       userList,
		TokenHash:      sha256.Sum256([]byte(token)),
		BackupTokens:   in.backupTokens,
		Administrators: in.administrators,
		SettingsFile:   in.file,
	})
	command.Stderr.End()

	// A CA without its first backup cannot be created again, so its fingerprint and ledger ID are shown all the same.
	if created := err == nil || errors.Is(err, server.ErrNoFirstBackup); created {
		command.SetResult(ctx, in.result(made))
		in.report(cfg, made)
		in.reportLacks(cfg, userList, made)
	}
	return err
}

// checkFirstHSMs refuses HSMs whose settings do not allow a genesis.
func checkFirstHSMs(cfg *config.Config) error {
	hsms, err := cfg.HSMs()
	if err != nil {
		return err
	}

	for i, m := range cfg.HSM.Members {
		if err := hsms[i].CheckNew(); err != nil {
			return exit.With(exit.Config, err)
		}

		// Without a SO nothing is copied: not to a role's own token, nor by a vendor's cluster, nor into a module like NSS.
		if m.SOPIN == "" && m.Role == "" && hsms[i].Replication != hsmstore.ReplicateNative && !m.WeakUnwrap {
			return exit.Errorf(exit.Config,
				"config: hsm.members[%d] (%s): so_pin is missing; the ceremony needs it, serve refuses it. An HSM that has none, "+
					"because its keys never leave it, needs replication: native", i, m.Name)
		}
		if strings.Contains(m.Token, config.DevTokenLabel) {
			return exit.Errorf(exit.Config, "config: hsm.members[%d] (%s): the token was made by chancery dev; create one for production",
				i, m.Name)
		}
	}
	return nil
}

// checkTokensAreUnused keeps a new CA off another CA's token in a KMS, where each signer could use the other's keys. It runs before any
// file is bound to the token. An interrupted init has already passed it.
func checkTokensAreUnused(ctx context.Context, cfg *config.Config) error {
	hsms, err := cfg.HSMs()
	if err != nil || hasRunHere(cfg) {
		return err
	}

	for _, m := range hsms {
		if !device.VendorOf(m.Module, "", "").SharedTokens {
			continue
		}

		// The ceremony reports all other problems.
		for _, s := range doctor.Diagnose(ctx, m, doctor.Options{NewCA: true, ListOnly: true}).Steps {
			if s.Code == protocol.TokenInUse {
				return exit.Errorf(exit.HSM, "HSM %s: %s; %s", m.Name, s.Detail, s.Next)
			}
		}
	}
	return nil
}

// checkBackupTokens refuses a backup HSM that the configuration file does not describe in full.
func (in *initCA) checkBackupTokens(cfg *config.Config) error {
	for n, name := range in.backupTokens {
		at := slices.IndexFunc(cfg.HSM.Backups, func(m config.HSMConfig) bool { return m.Name == name })
		switch {
		case slices.Contains(in.backupTokens[:n], name):
			return exit.Errorf(exit.Usage, "--designate %q is given twice", name)
		case at < 0:
			return exit.Errorf(exit.Config, "--designate: hsm.backups has no %q; add it there (name, module, token, pin, so_pin)", name)
		case cfg.HSM.Backups[at].SOPIN == "":
			return exit.Errorf(exit.Config, "config: hsm.backups[%d] (%s): so_pin is missing; the ceremony needs it", at, name)
		}
	}
	return nil
}

// userList reads the officers' public keys, and gives them their roles.
func (in *initCA) userList() (r quorum.UserList, err error) {
	r.Quorum = in.quorum
	for _, o := range in.officers {
		name, file, ok := strings.Cut(o, "=")
		if !ok || name == "" {
			return r, exit.Errorf(exit.Usage, "--officer %q must be NAME=FILE.pem", o)
		}

		spki, err := command.ReadPublicKey(file)
		if err != nil {
			return r, fmt.Errorf("officer %s: %w", name, err)
		}

		off, err := quorum.ParseOfficer(name, spki)
		if err != nil {
			return r, err
		}
		r.Officers = append(r.Officers, off)
	}

	if err := r.Check(); err != nil {
		return r, exit.Errorf(exit.Usage, "--officer NAME=FILE.pem, --quorum M: %w", err)
	}

	if len(in.roles) == 0 {
		return r, nil
	}
	return withRoles(r, in.roles)
}

// withRoles returns the initial user list with further roles, each given as NAME=ROLE.
func withRoles(officers quorum.UserList, roles []string) (quorum.UserList, error) {
	// Only a user list from version 1 on has roles. In it, every officer is a crypto officer by name, and so keeps the vote.
	r := officers.Successor()
	for _, text := range roles {
		name, role, _ := strings.Cut(text, "=")
		at := slices.IndexFunc(r.Officers, func(o quorum.Officer) bool { return o.Name == name })
		if at < 0 {
			return r, exit.Errorf(exit.Usage, "--role %q must be NAME=ROLE, with the NAME of an --officer", text)
		}

		assignment, err := rbac.ParseAssignment(role)
		if err != nil {
			return r, exit.Errorf(exit.Usage, "--role %q: %w", text, err)
		}
		if o := &r.Officers[at]; !slices.Contains(o.Roles, assignment) {
			o.Roles = append(o.Roles, assignment)
		}
	}

	// A repeated init must give the same digest, whatever the order of its flags.
	for _, o := range r.Officers {
		slices.SortFunc(o.Roles, func(a, b rbac.Assignment) int { return strings.Compare(a.String(), b.String()) })
	}

	if err := r.Check(); err != nil {
		return r, exit.Errorf(exit.Usage, "--role: %w", err)
	}
	return r, nil
}

package local

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/ca"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/install"
	"chancery/cmd/internal/server"
	"chancery/hsmstore"
	"chancery/hsmstore/device"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/internal/exit"
	"chancery/ops/admintoken"
)

// ceremonyProgress is shown while the CA is created.
const ceremonyProgress = "the ceremony: generating keys, copying them to every HSM and verifying them"

// found creates the CA that a configuration file describes.
func (in *initCA) found(c *cobra.Command) error {
	ctx := c.Context()
	log, err := command.NewLog(in.level)
	if err != nil {
		return err
	}

	// 1. Read and check all that the operator has given.
	f := server.Founding{Algorithms: in.algorithms, BackupTokens: in.backupTokens, SettingsFile: in.file, IsDraft: in.file == install.Draft}
	if f.UserList, f.Administrators, err = in.userList(); err != nil {
		return err
	}
	cfg, err := config.LoadChecked(in.file)
	if err != nil {
		return err
	}
	if f.Organization, f.Names, err = in.identity(cfg.Host()); err != nil {
		return err
	}
	if f.SplitSOPINs, err = in.takeSOPINs(cfg); err != nil {
		return err
	}
	if err := cmp.Or(cfg.CheckSignerChosen(), checkFirstHSMs(cfg), in.checkBackupTokens(cfg)); err != nil {
		return err
	}

	// 2. Write the operator's files, while this process still has the operator's rights.
	if err := in.listFeatures(c, cfg); err != nil {
		return err
	}
	token, err := in.adminToken(admintoken.IsReplacedBy(f.UserList))
	if err != nil {
		return err
	}
	f.TokenHash = sha256.Sum256([]byte(token))

	// 3. Run the ceremony.
	if err := cfg.BecomeOperator(config.UserPIN, config.SOPIN); err != nil {
		return err
	}
	if err := checkTokensAreUnused(ctx, cfg); err != nil {
		return err
	}

	command.Stderr.Show(ceremonyProgress)
	made, err := server.Init(ctx, cfg, server.Options{Build: in.build, Log: log}, f)
	command.Stderr.End()

	// A CA without its first backup cannot be created again, so its fingerprint and audit log ID are shown all the same.
	if created := err == nil || errors.Is(err, server.ErrNoFirstBackup); created {
		result := in.result(cfg, f, made)
		command.SetResult(ctx, result)
		in.report(cfg, result)
		if !c.Flags().Changed("json") {
			in.reportLacks(result)
		}
	}
	return err
}

// identity returns whose CA it is, and which names it certifies.
func (in *initCA) identity(host string) (ca.Organization, ca.NameLimits, error) {
	organization := ca.Organization{Name: cmp.Or(strings.TrimSpace(in.organization), ca.DomainOf(host))}
	if err := organization.Check(); err != nil {
		return organization, ca.NameLimits{}, exit.Errorf(exit.Usage, "--organization: %w", err)
	}

	names, err := parseDomains(in.domains, host)
	if err != nil {
		return organization, names, exit.Errorf(exit.Usage, "--domain: %w", err)
	}
	return organization, names, nil
}

// takeSOPINs applies --pins, and returns the HSMs whose SO PINs are to be split.
func (in *initCA) takeSOPINs(cfg *config.Config) (toSplit []string, err error) {
	if in.pins != "" {
		folder, err := filepath.Abs(in.pins)
		if err != nil {
			return nil, err
		}
		return cfg.TakeSOPINsFrom(folder), nil
	}

	for _, m := range cfg.HSM.Members {
		if m.SOPIN == hsmconfig.SharesPIN {
			return nil, exit.Errorf(exit.Usage, "the SO PIN of %s is to be split; give --pins FOLDER, with today's PIN in the file %s",
				m.Name, config.SOPINFile(m.Name))
		}
	}
	return nil, nil
}

// listFeatures gives a new CA only the features that the operator has named. Without the setting, it would have all of them.
func (in *initCA) listFeatures(c *cobra.Command, cfg *config.Config) error {
	wanted, err := parseFeatures(in.features)
	if err != nil {
		return exit.Errorf(exit.Usage, "--features: %w", err)
	}

	if cfg.Features != nil {
		listed, _ := cfg.FeaturesOn() // the configuration has been checked
		if c.Flags().Changed("features") && listed.String() != wanted.String() {
			return exit.Errorf(exit.Usage, "--features: %s already has features: %s; change them there", in.file, listed)
		}
		return nil
	}

	// A CA that has run here relies on the default, and this command will refuse it.
	if hasRunHere(cfg) {
		return nil
	}

	edit := config.SetFeatures(wanted)
	editor := config.OpenEditor(in.file)
	defer editor.Close()
	if err := editor.Apply(edit); err != nil {
		return exit.Errorf(exit.Config, "config: a new CA needs the setting features, such as features: [acme]. Add it to %s, "+
			"which this command cannot change: %w", in.file, err)
	}
	edit.Settings(cfg)
	return nil
}

// adminToken returns the token with which a CA gets its first administrator. If it has one from the start, nobody learns the token.
func (in *initCA) adminToken(hasAdministrator bool) (string, error) {
	if hasAdministrator {
		in.tokenFile = ""
		return rand.Text(), nil
	}
	return server.LoadAdminToken(in.tokenFile)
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
		receivesCopies := m.Role == "" && hsms[i].Replication != hsmstore.ReplicateNative && !m.WeakUnwrap
		if m.SOPIN == "" && (receivesCopies || hsms[i].Role == hsmstore.RoleOffline) {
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

package server

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery/acme/validation"
	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/internal/exit"
)

// CheckSettings finds what a server would refuse in its settings only after it has opened the database. It calls the constructors
// that the server calls, and needs nothing from this machine.
func CheckSettings(cfg *config.Config) error {
	hsms, err := cfg.HSMs()
	if err != nil {
		return err
	}
	backups, err := cfg.Backups()
	if err != nil {
		return err
	}

	isDev := slices.ContainsFunc(cfg.HSM.Members, config.OfDev)
	if err := cfg.Archive.CheckProduction(); err != nil && !isDev {
		return err
	}

	faults := []error{hsmstore.CheckHSMs(hsms), checkServices(cfg, isDev)}
	for _, backup := range backups {
		faults = append(faults, backup.Validate())
	}
	if err := errors.Join(faults...); err != nil {
		return exit.Errorf(exit.Config, "config: %w", err)
	}
	return cfg.Signing.CheckNoWorkloads()
}

func checkServices(cfg *config.Config, isDev bool) error {
	network, err := cfg.Network(isDev)
	if err != nil {
		return err
	}

	n := &node{cfg: cfg}
	_, badValidation := validation.New(validation.Config{Resolvers: cfg.ACME.Validation.Resolvers})
	_, badDestination := cfg.BackupDestinations(network)
	_, badEnrol := config.Guard(network, "enrol.allow_networks", cfg.Enrol.AllowNetworks)
	_, badLedger := config.Guard(network, "ledger.allow_networks", cfg.Ledger.AllowNetworks)
	_, badSigning := config.Guard(network, "signing.allow_networks", cfg.Signing.AllowNetworks)
	if err := errors.Join(n.acmeNames().Check(), badValidation, badDestination, badEnrol, badLedger, badSigning); err != nil {
		return err
	}
	return cfg.CheckOIDC(network, isDev)
}

// CheckMachine finds what the settings name, and this machine lacks or has in an unusable state. It may switch to the server's user.
func CheckMachine(cfg *config.Config) error {
	faults := slices.Concat(cfg.Backup.Risks(), cfg.SignerRisks())
	if risk := cfg.Archive.Risk(); risk != "" {
		faults = append(faults, risk)
	}

	// Only a service gets credentials and variables, and a backup HSM may be elsewhere.
	var paths []string
	for _, m := range cfg.HSM.Members {
		paths = append(paths, m.Module, strings.TrimPrefix(m.PIN, "file:"))
	}
	if cfg.OIDC != nil {
		paths = append(paths, strings.TrimPrefix(cfg.OIDC.ClientSecret, "file:"))
	}
	for _, path := range paths {
		if _, err := os.Stat(path); filepath.IsAbs(path) && errors.Is(err, fs.ErrNotExist) {
			faults = append(faults, "there is no file "+path)
		}
	}

	for _, folder := range cfg.StateFolders() {
		if _, err := os.Stat(folder); errors.Is(err, fs.ErrNotExist) {
			faults = append(faults, "there is no folder "+folder)
		}
	}

	if len(faults) > 0 {
		return exit.Errorf(exit.Config, "config: %s", strings.Join(faults, "\n"))
	}

	// With a separate signer, SignerRisks has judged the separation, which only the server itself could try.
	if !cfg.HasChildSigner() || slices.ContainsFunc(cfg.HSM.Members, config.OfDev) {
		return nil
	}
	if err := cfg.BecomeServiceUser(); err != nil {
		return err
	}
	return cfg.CheckProduction()
}

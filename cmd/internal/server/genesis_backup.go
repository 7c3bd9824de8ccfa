package server

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"chancery/admin"
	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/internal/exit"
)

// planRecipients finds the settings of the backup HSMs that a genesis is to designate.
func (s *storage) planRecipients(names []string) ([]hsmstore.HSMConfig, error) {
	if first := s.genesisHolders()[0]; len(names) > 0 && first.Replication == hsmstore.ReplicateNative {
		return nil, exit.Errorf(exit.Config,
			"--designate: the CA's keys never leave %s, which has replication: native; back them up with its vendor's tools", first.Name)
	}

	var recipients []hsmstore.HSMConfig
	for _, name := range names {
		token, err := s.tokens().backupToken(name)
		if err != nil {
			return nil, err
		}
		recipients = append(recipients, token)
	}
	return recipients, nil
}

// tryRecipients tests the backup HSMs of a plan before anything is created, and returns the acts that designate them.
func (s *storage) tryRecipients(ctx context.Context, p *genesisPlan) (acts []string, err error) {
	names := map[string]string{} // by serial number
	for _, token := range p.recipients {
		found, err := s.hsm.Bootstrap.TryRecipient(ctx, token)
		if err != nil {
			return nil, fmt.Errorf("backup HSM %s: %w", token.Name, err)
		}

		if strings.Contains(found.Label, config.DevTokenLabel) {
			return nil, exit.Errorf(exit.Config, "backup HSM %s: it was made by chancery dev; create one for production", token.Name)
		}
		if other, twice := names[found.Serial]; twice {
			return nil, exit.Errorf(exit.Config, "the backup HSMs %s and %s are the same token, %s", other, token.Name, found.Serial)
		}

		names[found.Serial] = token.Name
		acts = append(acts, found.Acts...)
	}
	return acts, nil
}

// checkResumedRecipients refuses to finish a genesis with other backup HSMs than entry 0 lists.
func (p *genesisPlan) checkResumedRecipients(leaf0 audit.Leaf) error {
	list, _ := leaf0.Get(audit.TagActs)
	acts, err := audit.ParseList(list)
	if err != nil {
		return err
	}

	var begun, asked []string
	for _, act := range acts {
		if words := strings.Fields(string(act)); len(words) > 2 && words[0] == admin.BackupRecipient {
			begun = append(begun, words[1])
		}
	}
	for _, token := range p.recipients {
		asked = append(asked, token.Name)
	}

	slices.Sort(begun)
	slices.Sort(asked)
	switch {
	case slices.Equal(begun, asked):
		return nil
	case len(begun) == 0:
		return exit.Errorf(exit.Config, "the audit log was started without a backup HSM; continue without --designate, "+
			"and have the officers designate it afterwards")
	}
	return exit.Errorf(exit.Config, "the audit log was started with other backup HSMs; continue with --designate %s",
		strings.Join(begun, " --designate "))
}

// checkDestinations refuses settings under which the first backup could not be written. Of a bucket it shows only that it can be
// reached and listed.
func (n *node) checkDestinations(ctx context.Context) error {
	if _, err := n.cfg.Backup.Keys(); err != nil {
		return err
	}

	network, err := n.cfg.Network(n.dev)
	if err != nil {
		return err
	}
	destinations, err := n.cfg.BackupDestinations(network)
	if err != nil {
		return err
	}

	for i, d := range destinations {
		if _, err := d.Place.List(ctx, ""); err != nil {
			return fmt.Errorf("backup.to[%d] (%s): %w", i, d.Name, err)
		}

		folder := n.cfg.Backup.To[i].Folder
		if folder == "" {
			continue
		}
		if err := unix.Access(folder, unix.W_OK); err != nil {
			return fmt.Errorf("backup.to[%d] (%s): the service's user cannot write to %s: %w", i, d.Name, folder, err)
		}
	}
	return nil
}

// firstBackup writes what the server would write daily, and notes in made what the backup HSMs hold.
func (s *openCA) firstBackup(ctx context.Context, made *Created) (err error) {
	if made.Recipients, err = s.hsm.Backups.RecipientStatuses(ctx); err != nil {
		return err
	}

	for _, r := range made.Recipients {
		if s.backupHSMOnOwnDisk(ctx, r.Name) {
			made.SameDisk = append(made.SameDisk, r.Name)
		}
	}

	// A set includes the manifests, so they are written alone only where there are no sets.
	if dir := s.cfg.HSM.BackupDir; dir != "" && len(s.cfg.Backup.To) == 0 {
		made.Backups, err = s.backups().SaveAll(ctx, dir)
		return err
	}

	written, err := s.sets.Backup(ctx)
	for _, set := range written {
		made.Backups = append(made.Backups, set.To+": "+set.Name)
	}
	return err
}

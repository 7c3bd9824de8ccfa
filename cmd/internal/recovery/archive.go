package recovery

import (
	"context"
	"errors"
	"fmt"

	"chancery/cmd/internal/config"
	"chancery/ops/backup/sets"
)

// findArchive lets the backups supply what the archive has lost. A rehearsal reads only the backups.
func (s *Site) findArchive() error {
	copies, err := archivesIn(s.cfg, s.inputs.Places())
	if err != nil {
		return err
	}

	if s.scope == backupsOnly {
		s.cfg.Archive = config.ArchiveConfig{}
	}
	s.cfg.Archive.UseCopies(copies)
	return nil
}

func archivesIn(cfg *config.Config, places []sets.Place) (copies []sets.Place, err error) {
	secret, err := cfg.DatabaseSecret()
	if err != nil {
		return nil, err
	}

	for _, place := range places {
		copied, err := sets.ArchiveIn(place, secret)
		if err != nil {
			return nil, err
		}
		copies = append(copies, copied)
	}
	return copies, nil
}

// RestoreArchive copies the files that the archive lacks from the backups in some places, and returns their number.
func RestoreArchive(ctx context.Context, cfg *config.Config, ledger string, places []sets.Place) (restored int, err error) {
	network, err := cfg.Network(true)
	if err != nil {
		return 0, err
	}
	original, err := cfg.ArchivePlace(network)
	if err != nil {
		return 0, err
	}
	if original == nil {
		return 0, nil
	}
	copies, err := archivesIn(cfg, places)
	if err != nil {
		return 0, err
	}

	// Each destination has the whole archive, so one is enough.
	var failures []error
	for _, copied := range copies {
		found := 0
		if err := sets.CopyArchive(ctx, copied, original, ledger, func() { found++ }); err != nil {
			failures = append(failures, err)
			continue
		}
		restored += found
	}

	if len(failures) > 0 && len(failures) == len(copies) {
		return 0, fmt.Errorf("restoring the archive from the backups: %w", errors.Join(failures...))
	}
	return restored, nil
}

// restoreArchive does not fail, because the CA works without its archive. It returns notes for the operator.
func (ap *applier) restoreArchive(ctx context.Context) []string {
	ap.env.Progress.Show("restoring the archive")
	restored, err := RestoreArchive(ctx, ap.cfg, ap.ledger, ap.inputs.Places())
	switch {
	case err != nil:
		return []string{fmt.Sprintf("WARNING: %v. Fix that, and run chancery audit repair before you start the server.", err)}
	case restored > 0:
		return []string{fmt.Sprintf("Files of the archive that were restored from the backups: %d.", restored)}
	}
	return nil
}

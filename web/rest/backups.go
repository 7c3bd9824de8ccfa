package rest

import (
	"context"

	"chancery/admin"
	"chancery/api"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/web"
	"chancery/web/problem"
)

// BackupSets backs up the database to each configured destination.
type BackupSets interface {
	WriteAll(ctx context.Context, startOver bool) []hsmapi.BackupSet
}

// BackupHandlers has the routes for backups.
type BackupHandlers struct {
	Tokens     Tokens
	Backups    Backups
	BackupSets BackupSets
}

// Routes implements [web.Handlers].
func (s *BackupHandlers) Routes(web.Site) []web.Route {
	return []web.Route{
		web.Action(hsmapi.CreateBackup, s.writeSets),
		web.Query(hsmapi.ListBackupHSMs, s.listBackups),
		web.Query(hsmapi.ShowBackupCandidate, s.backupCandidate),
		web.Action(hsmapi.CreateManifest, s.makeManifest),
		web.Action(hsmapi.VerifyBackup, s.verifyBackup),
		web.Command(hsmapi.ConfirmVendorBackup, s.confirmVendorBackup),
	}
}

// Backups makes and verifies backups. Errors are the errors of hsmstore.
type Backups interface {
	// Recipients lists the backup recipients by name.
	Recipients(ctx context.Context) ([]hsmapi.BackupRecipient, error)
	// Manifest records a manifest in the audit log and returns it with its proof.
	Manifest(ctx context.Context, name string) (hsmapi.BackupManifest, error)
	// Verify verifies every key on a recipient's token.
	Verify(ctx context.Context, name string) ([]hsmstore.BackupCheck, error)
	// ConfirmVendorBackup records that the vendor's backup has a key.
	ConfirmVendorBackup(ctx context.Context, key, reason string) error
}

func (s *BackupHandlers) listBackups(ctx context.Context, _ web.Context) (hsmapi.BackupRecipients, error) {
	list, err := s.Backups.Recipients(ctx)
	if err != nil {
		return hsmapi.BackupRecipients{}, problem.ForHSM(err)
	}
	return hsmapi.BackupRecipients{Recipients: list}, nil
}

// backupCandidate handles [hsmapi.ShowBackupCandidate]: a configured token, as the parameters of a
// backup-recipient proposal.
func (s *BackupHandlers) backupCandidate(ctx context.Context, c web.Context) (admin.RecipientParameters, error) {
	p, err := s.Tokens.BackupCandidate(ctx, c.Param("name"))
	if err != nil {
		return admin.RecipientParameters{}, problem.ForHSM(err)
	}
	return p, nil
}

func (s *BackupHandlers) makeManifest(ctx context.Context, c web.Context, _ api.Empty) (hsmapi.BackupManifest, error) {
	m, err := s.Backups.Manifest(ctx, c.Param("name"))
	if err != nil {
		return hsmapi.BackupManifest{}, problem.ForHSM(err)
	}

	return m, nil
}

func (s *BackupHandlers) verifyBackup(ctx context.Context, c web.Context, _ api.Empty) (hsmapi.BackupChecks, error) {
	checks, err := s.Backups.Verify(ctx, c.Param("name"))
	if err != nil {
		return hsmapi.BackupChecks{}, problem.ForHSM(err)
	}

	return hsmapi.BackupChecks{Keys: checks}, nil
}

func (s *BackupHandlers) confirmVendorBackup(ctx context.Context, c web.Context, body api.ReasonRequest) error {
	return problem.ForHSM(s.Backups.ConfirmVendorBackup(ctx, c.Param("name"), web.ReasonOf(c, body.Reason)))
}

func (s *BackupHandlers) writeSets(ctx context.Context, _ web.Context, body hsmapi.WriteBackup) (hsmapi.BackupSets, error) {
	written := s.BackupSets.WriteAll(ctx, body.StartOver)
	if len(written) == 0 {
		return hsmapi.BackupSets{}, problem.New(problem.HSMConflict,
			"the server's configuration file has no backup.to; add it and restart, see chancery backup --help")
	}
	return hsmapi.BackupSets{Sets: written}, nil
}

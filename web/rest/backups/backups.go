// Package backups serves the routes of backups: those of the database, the backup tokens and their manifests.
package backups

import (
	"context"
	"net/http"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmapi"
	"chancery/web"
	"chancery/web/problem"
)

// Face holds what these routes need.
type Face struct {
	Backups Backups
	// BackupCandidate inspects a token that hsm.backups names.
	BackupCandidate func(ctx context.Context, name string) (admin.RecipientParameters, error)
	// WriteSets backs the database up to each destination of the settings.
	WriteSets func(ctx context.Context, startOver bool) []hsmapi.BackupSet
}

// Routes implements [web.Face].
func (s *Face) Routes(web.Site) []web.Route {
	return []web.Route{
		web.Post("/api/v1/backups", rbac.ManageBackups, s.writeSets),
		web.Get("/api/v1/hsm/backups", rbac.ReadBackups, s.listBackups),
		web.Get("/api/v1/hsm/backup-candidates/{name}", rbac.ManageBackups, s.backupCandidate),
		web.Post("/api/v1/hsm/backups/{name}/manifest", rbac.ManageBackups, s.makeManifest),
		web.Post("/api/v1/hsm/backups/{name}/verify", rbac.ManageBackups, s.verifyBackup),
	}
}

// Backups makes and verifies backups. Errors are those of hsmstore.
type Backups interface {
	// Recipients lists them by name.
	Recipients(ctx context.Context) ([]hsmapi.BackupRecipient, error)
	// Manifest records a manifest in the ledger and returns it with its proof.
	Manifest(ctx context.Context, name string) (hsmapi.BackupManifest, error)
	// Verify verifies every key on a recipient's token.
	Verify(ctx context.Context, name string) ([]hsmstore.BackupCheck, error)
}

// listBackups handles GET /api/v1/hsm/backups.
func (s *Face) listBackups(c web.Context) error {
	list, err := s.Backups.Recipients(c.Request().Context())
	if err != nil {
		return problem.ForHSM(err)
	}
	return web.WriteJSON(c, http.StatusOK, hsmapi.BackupRecipients{Recipients: list})
}

// backupCandidate handles GET /api/v1/hsm/backup-candidates/{name}: a configured token, as the parameters of a
// backup-recipient proposal.
func (s *Face) backupCandidate(c web.Context) error {
	p, err := s.BackupCandidate(c.Request().Context(), web.Param(c, "name", ""))
	if err != nil {
		return problem.ForHSM(err)
	}
	return web.WriteJSON(c, http.StatusOK, p)
}

// makeManifest handles POST /api/v1/hsm/backups/{name}/manifest.
func (s *Face) makeManifest(c web.Context) error {
	var body struct{}
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	ctx, cancel := web.DetachSlow(c)
	defer cancel()

	m, err := s.Backups.Manifest(ctx, web.Param(c, "name", ""))
	if err != nil {
		return problem.ForHSM(err)
	}

	return web.WriteJSON(c, http.StatusOK, m)
}

// verifyBackup handles POST /api/v1/hsm/backups/{name}/verify.
func (s *Face) verifyBackup(c web.Context) error {
	var body struct{}
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	ctx, cancel := web.DetachSlow(c)
	defer cancel()

	checks, err := s.Backups.Verify(ctx, web.Param(c, "name", ""))
	if err != nil {
		return problem.ForHSM(err)
	}

	return web.WriteJSON(c, http.StatusOK, hsmapi.BackupChecks{Keys: checks})
}

// writeSets handles POST /api/v1/backups.
func (s *Face) writeSets(c web.Context) error {
	var body hsmapi.WriteBackup
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	ctx, cancel := web.DetachSlow(c)
	defer cancel()

	written := s.WriteSets(ctx, body.StartOver)
	if len(written) == 0 {
		return problem.New(problem.HSMConflict,
			"the server's configuration file has no backup.to; add it and restart, see chancery backup --help")
	}
	return web.WriteJSON(c, http.StatusOK, hsmapi.BackupSets{Sets: written})
}

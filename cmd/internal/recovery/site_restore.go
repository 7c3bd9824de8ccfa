package recovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/cmd/features"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/internal/exit"
	"chancery/ops/backup"
)

// chosenManifest is a verified manifest whose token answers.
type chosenManifest struct {
	*backup.Manifest
	from  string
	token string // the token's name in the configuration
}

// chooseManifest returns the newest manifest that can be restored.
func (s *Site) chooseManifest(tokens []token) (newest chosenManifest, err error) {
	// A restore gives up much, so it is never chosen just because the backups are out of reach.
	if len(s.cfg.Backup.To) > 0 && len(s.inputs.Manifests) == 0 {
		return newest, fmt.Errorf("there is no database, and %w. If all backups are lost for good, name a manifest or its folder, "+
			"such as %s", s.errNoBackup(), s.cfg.ManifestDir())
	}
	if err := s.makeDatabaseFolder(); err != nil {
		return newest, err
	}

	// The server writes to this folder, so it is read as the server's user.
	if dir := s.cfg.ManifestDir(); dir != "" && len(s.inputs.Manifests) == 0 {
		if err := s.inputs.AddManifestsIn(dir); err != nil && !errors.Is(err, os.ErrNotExist) {
			return newest, err
		}
	}
	if len(s.inputs.Manifests) == 0 {
		return newest, fmt.Errorf("there is no database and no manifest, and %w", s.errNoBackup())
	}

	for _, found := range s.inputs.Manifests {
		m, err := backup.Read(features.All(), found.Path)
		if err != nil {
			return newest, fmt.Errorf("%s: %w. Name an older manifest", found.From, err)
		}
		if err := m.CheckLedger(s.ledger); err != nil {
			return newest, err
		}

		name := tokenWith(tokens, m.Recipient.Serial)
		if name != "" && (newest.Manifest == nil || m.Made.After(newest.Made)) {
			newest = chosenManifest{Manifest: m, from: found.From, token: name}
		}
	}

	if newest.Manifest == nil {
		return newest, errNoToken("there is no database, and the backup HSM of the manifest does not answer", tokens)
	}
	return newest, s.replacementKeys.Check(newest.Replacement)
}

func (m chosenManifest) issuers() map[string][]byte {
	restorable, _ := m.RestorableIssuers()
	issuers := map[string][]byte{}
	for _, issuer := range restorable {
		issuers[issuer.Name] = issuer.DER
	}
	return issuers
}

func (s *Site) planRestore(tokens []token, lifetime time.Duration) (*Plan, error) {
	m, err := s.chooseManifest(tokens)
	if err != nil {
		return nil, err
	}
	_, lists, err := s.keptLists(m.issuers())
	if err != nil {
		return nil, err
	}

	if age := time.Since(m.Made); age > OldManifest {
		s.warnings = append(s.warnings, fmt.Sprintf("the manifest is %d days old; look for a newer one", int(age.Hours()/24)))
	}

	for _, t := range tokens {
		isHSM := slices.ContainsFunc(s.cfg.HSM.Members, func(c config.HSMConfig) bool { return c.Name == t.name })
		if isHSM && t.err == nil && t.name != m.token {
			s.warnings = append(s.warnings, "HSM "+t.name+" still answers, but the new installation will not use it")
		}
	}
	if hasContent(s.cfg.Ledger.Journal + audit.DecisionsSuffix) {
		s.warnings = append(s.warnings, "the journals have survived, but a restore cannot use them: what was revoked or withdrawn after "+
			"the manifest works again. With any copy of the database, however old, it would not")
	}

	plan, err := restorer{manifest: m.Manifest, lists: lists, warnings: shortened(s.warnings)}.plan(lifetime)
	if err != nil {
		return nil, err
	}
	plan.Found = slices.Concat([]string{"the manifest " + m.from, "its backup HSM " + m.token}, lists)
	plan.Restore.HSM = m.token
	plan.Restore.Warnings = s.warnings
	return plan, nil
}

func (ap *applier) restore(ctx context.Context, tokenFile string) (result Result, err error) {
	token, err := loadAdminToken(tokenFile)
	if err != nil {
		return result, err
	}
	ap.configFile.open()
	if err := ap.prepareNode(ctx); err != nil {
		return result, err
	}

	m, lists, err := ap.checkRestore(ctx)
	if err != nil {
		return result, err
	}
	if ap.cfg, err = ap.cfg.WithTakeover(m.token, true); err != nil {
		return result, exit.With(exit.Config, err)
	}

	if result.Notes, err = ap.installer().makeRoomForRestore(); err != nil {
		return result, err
	}
	if err := server.ExpectLists(ap.cfg, lists); err != nil {
		return result, err
	}
	if result.Restored, err = (restorer{manifest: m.Manifest}).restore(ctx, ap.env, ap.cfg, ap.approval, token); err != nil {
		return result, err
	}

	result.Notes = append(result.Notes, ap.configFile.takeOver(m.token, true))
	finished, err := ap.finish(ctx, lists)
	result.Notes = append(result.Notes, finished...)
	return result, err
}

// checkRestore checks the approval, and that there is still nothing better to continue from.
func (ap *applier) checkRestore(ctx context.Context) (m chosenManifest, lists server.KeptLists, err error) {
	db, err := ap.chooseDatabase(ctx, 0)
	if err != nil {
		return m, lists, err
	}
	if db != nil {
		return m, lists, exit.Errorf(exit.Failure, "the request restores a manifest, but now there is %s. Make a new request", db.from)
	}

	tokens, err := probeTokens(ctx, ap.cfg, ap.env.Progress)
	if err != nil {
		return m, lists, err
	}
	if m, err = ap.chooseManifest(tokens); err != nil {
		return m, lists, err
	}

	// These two are not facts of the manifest, so they are taken from the file, and then checked with the rest of the parameters.
	asked, err := admin.DecodeParameters[admin.RestoreParameters](ap.approval.Parameters)
	if err != nil {
		return m, lists, exit.With(exit.Verify, err)
	}
	r := restorer{manifest: m.Manifest, lists: asked.Lists, warnings: asked.Warnings}
	if err := r.checkApproval(ap.approval); err != nil {
		return m, lists, err
	}

	lists, err = ap.signedLists(m.issuers(), asked.Lists)
	return m, lists, err
}

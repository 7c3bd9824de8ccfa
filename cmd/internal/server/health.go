package server

import (
	"context"
	"path/filepath"
	"strings"

	"chancery/api"
	"chancery/cmd/features"
	"chancery/cmd/internal/config"
	"chancery/feature"
	"chancery/ops/health"
	"chancery/ops/notifications"
	"chancery/web/problem"
)

func (s *servingCA) newHealth() healthViews {
	checks := health.Features{On: s.on, Purposes: features.All().Purposes(), PolicyKinds: policyKinds(), GenesisKey: config.DocumentName}
	for _, f := range s.features {
		checks.All = append(checks.All, f.Running)
	}

	parts := &health.Parts{
		Node: s.cfg.NodeID, Started: s.started, Dev: s.dev, Features: checks,
		Ledger: s.ledger, Sweeper: s.sweeper, HSM: s.hsm, Authority: s.authority, Publisher: s.crls, Policies: s.policies,
		Copies: s.outbound.copies, Uploads: s.outbound.publish, Keyless: s.keyless, Endpoints: s.endpoints,
		SigningLimits: s.signingLimits(), SignerFolder: s.cfg.SignerFolder(),
		AdminToken: s.adminToken.State, UserLists: s.approvals.UserLists, RecoveryKeys: s.cfg.Backup.Keys,
		Chains: &health.ChainSurvey{Revoker: s.revoker, Credentials: s.credentials, Inventory: s.authority.Inventory},
		Rows:   s.db.CA(), Quotas: s.db.Uses(), Entries: s.db, Jobs: s.db.Jobs(), ServiceAccounts: s.serviceAccounts,
		Disks: disksOf(s.cfg, s.on), BackupDir: s.cfg.ManifestDir(), UnwrittenBackup: &s.unwrittenBackup,
		Sets: s.sets, WantsSets: !s.dev && !s.cfg.Backup.External, FirstBackup: s.shortcuts.firstBackup(),
		HTTPS: s.own.state, Needs: s.successors.Needs, Clock: s.clock.doubts, Archive: s.archiver.State, Protection: s.protectionFacts,
		Witnesses: s.witnesses.States, Unfinished: s.planner.Unfinished, LossesFile: s.cfg.LossesFile(), Exposure: s.exposure,
		Standby:  s.db.MissingStandby,
		Settings: s.db, OnOwnDisk: s.backupHSMOnOwnDisk, ManifestsElsewhere: func() bool { return manifestsElsewhere(s.cfg) },
		LoadSettings: func() error {
			_, err := s.reload()
			return err
		},
	}
	if !s.dev { // a development machine often has no time service
		parts.Synchronized = synchronized
	}

	monitor := health.New(s.cfg.NodeID, parts)
	monitor.OnReport = s.weaknessWriter()
	return healthViews{Monitor: monitor, publicURL: s.cfg.PublicURL}
}

// disksOf returns the folders on this machine that grow.
func disksOf(cfg *config.Config, on feature.Set) []health.Disk {
	out := []health.Disk{{Use: "journal", Dir: filepath.Dir(cfg.Ledger.Journal), Essential: true}}
	if path, ok := strings.CutPrefix(cfg.Database, "sqlite:"); ok {
		out = append(out, health.Disk{Use: "database", Dir: filepath.Dir(path), Essential: true})
	}
	if !cfg.HasChildSigner() {
		out = append(out, health.Disk{Use: "signer", Dir: cfg.WorkerFolder()})
	}
	if dir := cfg.HSM.BackupDir; dir != "" {
		out = append(out, health.Disk{Use: "backups", Dir: dir})
	}
	if dir := cfg.Signing.Spool; dir != "" && on.Has(feature.Signing) {
		out = append(out, health.Disk{Use: "spool", Dir: dir})
	}

	return out
}

// healthViews give the HTTP server and the notifications what they need of the model.
type healthViews struct {
	*health.Monitor
	publicURL string
}

// ready reports whether this node can sign and record now.
func (h healthViews) ready(ctx context.Context) error {
	switch f := h.Unready(ctx); {
	case f == nil:
		return nil
	case f.Err != nil:
		return f.Err
	default:
		return &problem.NotReadyError{Part: f.Part, Detail: f.Public}
	}
}

func (h healthViews) Status(ctx context.Context) api.Status {
	status := h.Report(ctx).Status()
	for i, finding := range status.Findings {
		status.Findings[i].Help = health.HelpURL(h.publicURL, finding.Check)
	}
	return status
}

func (h healthViews) public(ctx context.Context) []api.Finding { return h.Recent(ctx).Public() }

// troubles returns the problems that notifications report. With an error, what is missing from them may still be wrong.
func (h healthViews) troubles(ctx context.Context) ([]notifications.Trouble, error) {
	r := h.Report(ctx)
	return r.Troubles(h.publicURL), r.Facts.Unread
}

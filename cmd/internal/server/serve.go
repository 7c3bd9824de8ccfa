package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"chancery/audit"
	"chancery/ca"
	"chancery/cmd/internal/config"
	"chancery/feature"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/web/console/kit"
	"chancery/web/landing"
)

// Serve runs the production CA that a configuration file describes, until ctx is done.
func Serve(ctx context.Context, file string, o Options) error {
	cfg, err := config.LoadChecked(file)
	if err != nil {
		return err
	}
	if err := removeSuppliedSOPINs(cfg); err != nil {
		return err
	}
	if err := errors.Join(cfg.CheckProduction(), cfg.Signing.CheckNoWorkloads()); err != nil {
		return err
	}
	n, err := newNode(cfg, o)
	if err != nil {
		return err
	}

	l, err := n.listen(nil, nil)
	if err != nil {
		return err
	}
	defer l.close()

	n.sockets = l
	n.settings = []string{file}
	n.reload = func() (*config.Config, error) { return config.LoadChecked(file) }
	if err := checkNoListsPending(cfg); err != nil {
		return err
	}
	opened, err := n.awaitDatabase(ctx, n.openForProduction)
	if err != nil {
		return err
	}

	shell := kit.Shell{HTTP01Port: cfg.ACME.Validation.HTTPPort}
	page := landingPage(opened.authority.Registry, shell.ACMEClient(cfg.PublicURL+"/acme/directory").Certbot())
	return runUntilStopped(ctx, opened.db, func() error {
		err := opened.serve(ctx, l, page, nil, func() {
			n.log.Info("serving", n.servingFacts(page)...)
			notifyReady()
		})
		return errors.Join(err, opened.close())
	})
}

// servingFacts returns the attributes of the log line that says that the server is ready.
func (n *node) servingFacts(page landing.Page) []any {
	facts := []any{"version", n.build}
	if n.on.Has(feature.ACME) {
		facts = append(facts, "acme", n.cfg.PublicURL+"/acme/directory")
	}
	return append(facts, "root_sha256", page.RootFingerprint, "features", n.on.String())
}

// landingPage describes the default issuer and its root.
func landingPage(registry *ca.Registry, certbot string) landing.Page {
	issuers, root := registry.MainChain()
	return landing.Page{CertbotLine: certbot, Issuers: issuers, RootFingerprint: Fingerprint(root), RootPEM: string(certfile.PEM(root))}
}

// journaledSize returns how many entries an intent journal knows, or 0 if it cannot be read.
func journaledSize(path string) uint64 {
	j, err := audit.InspectJournal(path)
	if err != nil {
		return 0
	}
	defer j.Close()
	return j.Base()
}

// openForProduction opens a finished CA that chancery init or a restore has made.
func (n *node) openForProduction(ctx context.Context) (*openCA, error) {
	empty, err := ledgerIsEmpty(ctx, n.cfg)
	if err != nil {
		return nil, err
	}
	if known := journaledSize(n.cfg.Ledger.Journal); empty && known > 0 {
		return nil, exit.Errorf(exit.Config, "the database is empty, but the intent journal records %d entries: the database was lost. "+
			"Recover it with chancery recover (docs/operating/recovery.md)", known)
	}
	if empty {
		return nil, exit.Errorf(exit.Config, "the database holds no audit log yet; create the CA first: chancery init --config FILE. "+
			"If the CA was lost, recover it with chancery recover instead")
	}

	return n.open(ctx, func(s *storage) (*openCA, error) {
		if err := s.checkForProduction(ctx); err != nil {
			return nil, err
		}
		return s.openCA(ctx)
	})
}

// checkForProduction refuses the audit log of a development CA, and an audit log whose genesis was interrupted.
func (s *storage) checkForProduction(ctx context.Context) error {
	leaf, err := s.ledger.Leaf(ctx, 0)
	if err != nil {
		return err
	}
	if !forProduction(leaf) {
		return exit.Errorf(exit.Config, "the audit log was started by chancery dev and is permanently marked as such; use another database")
	}

	whole, err := GenesisFinished(ctx, s.db)
	if err != nil {
		return err
	}
	if whole {
		return nil
	}

	if err := notRestored(leaf); err != nil {
		return err
	}
	return exit.Errorf(exit.Config,
		"chancery init was interrupted, or an older version made this CA; run chancery init once more with the same configuration, "+
			"officers and quorum")
}

// Fingerprint returns the SHA-256 of a certificate, in hex pairs with colons.
func Fingerprint(der []byte) string {
	if der == nil { // the default issuer did not load, or was not restored
		return "none"
	}
	sum := sha256.Sum256(der)
	parts := make([]string, len(sum))
	for i, b := range sum {
		parts[i] = fmt.Sprintf("%02X", b)
	}
	return strings.Join(parts, ":")
}

// forProduction reports whether entry 0 marks its audit log as intended for production.
func forProduction(genesis audit.Leaf) bool {
	mode, _ := genesis.Uint(audit.TagMode)
	return mode == audit.ModeProduction
}

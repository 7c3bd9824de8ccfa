package recovery

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/features"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/feature"
	"chancery/internal/exit"
	"chancery/ops/admintoken"
	"chancery/ops/backup"
	"chancery/ops/requests"
)

// OldManifest is the age at which a manifest probably lacks recent revocations.
const OldManifest = 48 * time.Hour

// RestorePlan is what restoring a manifest into a new installation would do.
type RestorePlan struct {
	Manifest *backup.Manifest
	NotBack  []string

	// Only [Site.Plan] sets these.
	HSM      string // the configured name of the manifest's backup HSM
	Warnings []string
}

// Restored is a CA that was restored from a manifest.
type Restored struct {
	server.Created
	Manifest       *backup.Manifest
	NotBack        []string
	AdminTokenFile string // "": there is an administrator, so the CA accepts no admin token
}

// PlanRestore returns the request to restore a verified manifest.
func PlanRestore(m *backup.Manifest, lifetime time.Duration) (*Plan, error) {
	return restorer{manifest: m}.plan(lifetime)
}

// ApplyRestore restores a verified manifest into the empty installation of a configuration file. It continues as the server's user.
func ApplyRestore(ctx context.Context, env Env, m *backup.Manifest, approval Approval, files Files) (*Restored, error) {
	r := restorer{manifest: m}
	if err := r.checkApproval(approval); err != nil {
		return nil, err
	}
	cfg, err := config.LoadChecked(files.Config)
	if err != nil {
		return nil, err
	}

	token, err := loadAdminToken(files.AdminToken)
	if err != nil {
		return nil, err
	}
	if err := cfg.BecomeOperator(config.UserPIN, config.SOPIN); err != nil {
		return nil, err
	}
	return r.restore(ctx, env, cfg, approval, token)
}

// restorer restores one manifest.
type restorer struct {
	manifest        *backup.Manifest
	lists, warnings []string // see [admin.RestoreParameters]
}

func (r restorer) notBack() []string {
	return append(r.manifest.Lacks(), policies().GoneInRestore()...)
}

// parameters returns what the officers decide on.
func (r restorer) parameters() (parameters []byte, list []string, err error) {
	m := r.manifest
	issuers, _ := m.RestorableIssuers()
	j, err := json.Marshal(admin.RestoreParameters{
		Manifest:    hex.EncodeToString(m.Hash[:]),
		Ledger:      m.Ledger,
		Made:        m.Made.UTC().Format(time.RFC3339),
		Size:        m.Size,
		Recipient:   m.Recipient.Name,
		Serial:      m.Recipient.Serial,
		Keys:        len(m.WrappedKeys),
		Issuers:     len(issuers),
		Revocations: m.Revoked,

		Policies:        len(m.Policies),
		ServiceAccounts: len(m.ServiceAccounts),
		ACMEAccounts:    m.Count(feature.ACME),
		Replaced:        m.Replaced,
		NotBack:         append(shortened(m.Lacks()), policies().GoneInRestore()...),
		Lists:           r.lists,
		Warnings:        r.warnings,
	})
	if err != nil {
		return nil, nil, err
	}

	if parameters, err = quorum.CanonicalParameters(j); err != nil {
		return nil, nil, err
	}

	list, err = requests.Declared(features.All()).Derive(admin.Restore, parameters)
	return parameters, list, err
}

func (r restorer) plan(lifetime time.Duration) (*Plan, error) {
	parameters, _, err := r.parameters()
	if err != nil {
		return nil, err
	}

	w := &requests.SignedApprovalFile{Parameters: parameters}
	if err := propose(w, admin.Restore, r.manifest.LedgerID, r.manifest.UserLists.Current(), lifetime); err != nil {
		return nil, err
	}
	return &Plan{Request: w, Restore: &RestorePlan{Manifest: r.manifest, NotBack: r.notBack()}}, nil
}

// checkApproval checks that the officers signed for restoring exactly this manifest.
func (r restorer) checkApproval(approval Approval) error {
	m := r.manifest
	parameters, want, err := r.parameters()
	if err != nil {
		return err
	}

	signed, _, err := approval.SignedApproval.Check(m.LedgerID, m.UserLists.Current().Digest(), time.Now())
	if err != nil {
		return approval.refuse(exit.Auth, err)
	}
	p, err := quorum.DecodeProposal(approval.SignedApproval.Proposal)
	if err != nil {
		return approval.refuse(exit.Auth, err)
	}
	if !slices.Equal(signed, want) || p.Action != admin.Restore || p.Parameters != quorum.ParametersDigest(parameters) {
		return approval.refuse(exit.Auth, fmt.Errorf("%w: the officers signed %s %s, this restore is %s",
			quorum.ErrNotGranted, audit.Text(p.Action, 64), audit.Text(string(approval.Parameters), 1000), parameters))
	}

	if strings.Contains(m.Recipient.Label, config.DevTokenLabel) && !m.Dev() {
		return exit.Errorf(exit.Config,
			"the recipient's token was made by chancery dev, which stores the PINs next to it; a production CA cannot be restored onto it")
	}
	return nil
}

// adminToken is the admin token of a restored CA.
type adminToken struct {
	file, value string
	isNew       bool // this run has created the file
}

// loadAdminToken reads or creates the token. It must be called before the process leaves root, who owns the file.
func loadAdminToken(file string) (adminToken, error) {
	_, err := os.Lstat(file)
	isNew := errors.Is(err, fs.ErrNotExist)

	value, err := server.LoadAdminToken(file)
	if err != nil {
		return adminToken{}, err
	}
	if value == "" {
		return adminToken{}, exit.Errorf(exit.Usage, "--admin-token %s is empty; remove it, and a new token is made", file)
	}
	return adminToken{file: file, value: value, isNew: isNew}, nil
}

// restore builds the new CA.
func (r restorer) restore(ctx context.Context, env Env, cfg *config.Config, approval Approval, token adminToken) (*Restored, error) {
	env.Progress.Show("restoring and verifying the keys in the backup")
	made, err := server.Restore(ctx, cfg, env.serverOptions(), r.manifest, &approval.SignedApproval, sha256.Sum256([]byte(token.value)))
	env.Progress.End()

	refused := made.Origin == "" && !errors.Is(err, server.ErrHalfRestored)
	if refused && token.isNew {
		if os.Remove(token.file) != nil { // root made it, and this is the server's user by now
			err = fmt.Errorf("%w; the token in %s is not valid until a restore succeeds with it", err, token.file)
		}
	}
	if err != nil {
		return nil, err
	}

	restored := &Restored{Created: made, Manifest: r.manifest, NotBack: r.notBack()}
	switch {
	case !admintoken.IsReplacedBy(r.manifest.UserLists.Current()):
		restored.AdminTokenFile = token.file
	case token.isNew:
		_ = os.Remove(token.file) // if it stays, it is only a token that never worked
	}
	return restored, nil
}

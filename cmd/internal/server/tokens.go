package server

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/hsmconfig"
)

// hsmTokens are the HSM tokens that the configuration names, which is read again each time: that is
// how a running server learns of a new HSM.
type hsmTokens struct {
	reload func() (*config.Config, error)
	dev    bool // tokens that chancery dev made are accepted
	hsm    *hsmstore.Store
	rows   func(context.Context) ([]hsmstore.KeyRecord, []hsmstore.HSMRecord, error)
}

func (s *storage) tokens() hsmTokens {
	return hsmTokens{reload: s.reload, dev: s.dev, hsm: s.hsm, rows: s.hsmRecords}
}

func (t hsmTokens) configured() ([]hsmstore.HSMConfig, error) {
	cfg, err := t.reload()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", hsmstore.ErrStanding, err)
	}
	hsms, err := cfg.HSMs()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", hsmstore.ErrStanding, err)
	}
	return hsms, nil
}

// HSM returns one HSM as the configuration has it now.
func (t hsmTokens) HSM(name string) (m hsmstore.HSMConfig, err error) {
	hsms, err := t.configured()
	if err != nil {
		return m, err
	}
	at := slices.IndexFunc(hsms, func(m hsmstore.HSMConfig) bool { return m.Name == name })
	if at < 0 {
		return m, fmt.Errorf("%w: hsm.members of the server's configuration has no %q", hsmstore.ErrNoHSM, audit.Text(name, 64))
	}
	return hsms[at], nil
}

// Candidates returns the HSMs that are configured and not in the cluster.
func (t hsmTokens) Candidates(context.Context) ([]string, error) {
	hsms, err := t.configured()
	if err != nil {
		return nil, err
	}

	out := []string{}
	for _, m := range hsms {
		if !slices.ContainsFunc(t.hsm.HSMs(), func(has hsmstore.HSMStatus) bool { return has.Name == m.Name }) {
			out = append(out, m.Name)
		}
	}

	return out, nil
}

// inspection is held while a token is examined from outside its worker. Each inspection tries the PIN once, unless one more
// wrong PIN locks the token; many at once would all find that it does not, and lock it.
var inspection = make(chan struct{}, 1)

// beginInspection waits until no other token is examined.
func beginInspection(ctx context.Context) (done func(), err error) {
	select {
	case inspection <- struct{}{}:
		return func() { <-inspection }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: another token is being inspected", hsmstore.ErrBusy)
	}
}

// Doctor does what chancery doctor --hsm does, beside the running worker.
func (t hsmTokens) Doctor(ctx context.Context, name string) (d doctor.Diagnosis, err error) {
	done, err := beginInspection(ctx)
	if err != nil {
		return d, err
	}
	defer done()

	m, err := t.HSM(name)
	if err != nil {
		return d, err
	}

	keys, enrolled, err := t.rows(ctx)
	if err != nil {
		return d, err
	}

	// No signer lets the server examine a token. A child signer's server has the PINs itself, and so can do what chancery doctor does.
	if m.Signer.Folder.IsChild() {
		m.Signer = &hsmconfig.Signer{ServerFolder: m.Signer.ServerFolder}
	}

	return Diagnose(ctx, m,
		doctor.Options{Keys: append([]hsmstore.KeyRecord{}, keys...), Timeout: 10 * time.Second}, enrolled), nil
}

// Diagnose diagnoses one HSM, with what the database knows of it and of the others.
func Diagnose(ctx context.Context, m hsmstore.HSMConfig, o doctor.Options, enrolled []hsmstore.HSMRecord) doctor.Diagnosis {
	for _, e := range enrolled {
		switch {
		case e.Standing == hsmstore.StandingRemoved:
		case e.Name == m.Name:
			m.TokenSerial = e.Serial
		default:
			o.Others = append(o.Others, e.Serial)
		}
	}
	return doctor.Diagnose(ctx, m, o)
}

// Candidate examines the token of an HSM that the configuration names and the cluster does not have. The file is read again: that is how a
// running server learns of a new HSM.
func (t hsmTokens) Candidate(ctx context.Context, name string) (admin.HSMParameters, error) {
	cfg, cand, err := t.Inspect(ctx, name)
	if err != nil {
		return admin.HSMParameters{}, err
	}

	for _, m := range t.hsm.HSMs() {
		if m.Name == cfg.Name && m.State != hsmstore.Out {
			return admin.HSMParameters{}, fmt.Errorf("%w: HSM %s is already in the cluster and is %s",
				hsmstore.ErrStanding, name, m.State)
		}
	}

	if err := t.hsm.Backups.NotRecipient(ctx, cand.Serial); err != nil {
		return admin.HSMParameters{}, err
	}
	if cfg.Role != hsmstore.RoleCheckpoint && cfg.SOPIN == nil && !cfg.SplitSO && !cfg.DeviceSO && !cfg.WeakUnwrap &&
		cfg.Replication != hsmstore.ReplicateNative {
		return admin.HSMParameters{}, fmt.Errorf(
			"%w: hsm.members of %s has no so_pin, which joining needs: give file:PATH, env:NAME, credential:NAME, or device, "+
				"for the duration of the ceremony", hsmstore.ErrStanding, name)
	}

	p := admin.HSMParameters{
		Name:         name,
		Serial:       cand.Serial,
		Label:        cand.Label,
		Manufacturer: cand.Manufacturer,
		Model:        cand.Model,
		Firmware:     cand.Firmware,
		Module:       cfg.Module,
		Replication:  string(cfg.Replication),
		Role:         string(cand.Role),
		WeakUnwrap:   cfg.WeakUnwrap,
	}

	for _, k := range cand.Own {
		if k.Purpose == audit.PurposeProbe {
			p.ProbeKey = k.Name
		} else {
			p.CheckpointKey, p.CheckpointAlgorithm = k.Name, k.Algorithm
		}
	}

	p.Restores, err = t.hsm.Membership.KeysToRestore(ctx, cfg)
	return p, err
}

// Inspect returns the configuration of an HSM and what its token says about itself.
func (t hsmTokens) Inspect(ctx context.Context, name string) (hsmstore.HSMConfig, hsmstore.Candidate, error) {
	done, err := beginInspection(ctx)
	if err != nil {
		return hsmstore.HSMConfig{}, hsmstore.Candidate{}, err
	}
	defer done()

	hsms, err := t.configured()
	if err != nil {
		return hsmstore.HSMConfig{}, hsmstore.Candidate{}, err
	}

	for _, m := range hsms {
		if m.Name == name {
			cand, err := t.hsm.Membership.Inspect(ctx, m)
			if err == nil && !t.dev && strings.Contains(cand.Label, config.DevTokenLabel) {
				err = fmt.Errorf(
					"%w: the token of HSM %s was made by chancery dev, which stores the PINs next to it; create one for production",
					hsmstore.ErrToken, name)
			}
			return m, cand, err
		}
	}

	return hsmstore.HSMConfig{}, hsmstore.Candidate{}, fmt.Errorf(
		"%w: hsm.members of the server's configuration has no %q; add it there (name, module, token, pin, and so_pin for the duration of "+
			"the ceremony), no restart is needed", hsmstore.ErrNoHSM, audit.Text(name, 64))
}

// BackupNames returns the backup HSMs that the configuration has now.
func (t hsmTokens) BackupNames() (names []string, err error) {
	cfg, err := t.reload()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", hsmstore.ErrStanding, err)
	}
	for _, m := range cfg.HSM.Backups {
		names = append(names, m.Name)
	}
	return names, nil
}

// backupToken returns where the token of a recipient is now: the configuration is read again, so that a running server finds
// it.
func (t hsmTokens) backupToken(name string) (hsmstore.HSMConfig, error) {
	cfg, err := t.reload()
	if err != nil {
		return hsmstore.HSMConfig{}, fmt.Errorf("%w: %w", hsmstore.ErrStanding, err)
	}
	list, err := cfg.Backups()
	if err != nil {
		return hsmstore.HSMConfig{}, fmt.Errorf("%w: %w", hsmstore.ErrStanding, err)
	}

	for _, m := range list {
		if m.Name == name {
			return m, nil
		}
	}

	return hsmstore.HSMConfig{}, fmt.Errorf(
		"%w: hsm.backups of the server's configuration has no %q; add it there (name, module, token, pin, so_pin), no restart is needed",
		hsmstore.ErrNoRecipient, audit.Text(name, 64))
}

// RecipientCandidate examines the token that hsm.backups names.
func (t hsmTokens) RecipientCandidate(
	ctx context.Context, name string,
) (cfg hsmstore.HSMConfig, p admin.RecipientParameters, err error) {
	if cfg, err = t.backupToken(name); err != nil {
		return cfg, p, err
	}
	cand, err := t.hsm.Backups.InspectRecipient(ctx, cfg)
	if err == nil && !t.dev && strings.Contains(cand.Label, config.DevTokenLabel) {
		err = fmt.Errorf(
			"%w: the token of backup recipient %s was made by chancery dev, which stores the PINs next to it; create one for production",
			hsmstore.ErrToken, name)
	}
	return cfg, admin.RecipientParameters{Name: name, Serial: cand.Serial}, err
}

func (t hsmTokens) BackupCandidate(ctx context.Context, name string) (admin.RecipientParameters, error) {
	_, p, err := t.RecipientCandidate(ctx, name)
	return p, err
}

// backupHolders names the recipients that have a key in a backup.
func (s *storage) backupHolders(key hsmstore.KeyID) []string {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	names, err := s.db.Cluster().BackupHolders(ctx, key)
	if err != nil {
		s.log.Error("backups of a key could not be read", "err", err)
		return []string{"unknown: " + audit.Text(err.Error(), 100)}
	}
	return names
}

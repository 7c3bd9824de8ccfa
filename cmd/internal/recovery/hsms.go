package recovery

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/dbstore"
	"chancery/dbstore/protection"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/hsmstore/replace"
	"chancery/internal/exit"
	"chancery/ops/backup/sets"
	"chancery/ops/replay"
)

// token is an entry of the configuration, and what it answers.
type token struct {
	name   string
	serial string // "": it does not answer
	err    error
}

// probeTokens asks each HSM and backup HSM of the configuration for its serial number. Offline HSMs are expected to be unavailable.
func probeTokens(ctx context.Context, cfg *config.Config, progress Progress) (all []token, err error) {
	configured, err := cfg.Backups()
	if err != nil {
		return nil, err
	}
	if len(cfg.HSM.Members) > 0 {
		hsms, err := cfg.HSMs()
		if err != nil {
			return nil, err
		}
		configured = append(hsms, configured...)
	}

	for _, m := range configured {
		if m.Role == hsmstore.RoleOffline {
			continue
		}
		progress.Show("looking for token %s", m.Name)
		serial, err := replace.SerialOf(ctx, m)
		all = append(all, token{name: m.Name, serial: serial, err: err})
	}
	return all, ctx.Err()
}

// workingHSMs returns the names of the HSMs that answer and can hold the CA's keys.
func workingHSMs(tokens []token, hsms []hsmstore.HSMRecord) (names []string) {
	for _, m := range hsms {
		holdsKeys := m.Standing != hsmstore.StandingRemoved && m.Role == hsmstore.RoleAll

		// A vendor's cluster keeps its keys when the device behind its name is exchanged.
		answers := func(t token) bool {
			return t.name == m.Name && t.err == nil && (t.serial == m.Serial || m.Replication == hsmstore.ReplicateNative)
		}
		if holdsKeys && slices.ContainsFunc(tokens, answers) {
			names = append(names, m.Name)
		}
	}
	return names
}

// tokenWith returns the name that the configuration has for the first of these tokens that answers, or "".
func tokenWith(tokens []token, serials ...string) string {
	for _, serial := range serials {
		if at := slices.IndexFunc(tokens, func(t token) bool { return t.err == nil && t.serial == serial }); at >= 0 {
			return tokens[at].name
		}
	}
	return ""
}

// unresponsive says which tokens do not answer, and why.
func unresponsive(tokens []token) (lines []string) {
	for _, t := range tokens {
		if t.err != nil {
			lines = append(lines, fmt.Sprintf("%s does not answer: %v", t.name, t.err))
		}
	}
	return lines
}

func errNoToken(what string, tokens []token) error {
	remedy := what + ". Connect the backup HSM, list it in hsm.backups with its PIN, and run this again"
	return exit.Errorf(exit.HSM, "%s", strings.Join(append([]string{remedy}, unresponsive(tokens)...), "; "))
}

// backupSerials returns the serial numbers of a CA's backup HSMs. The HSMs that still get keys come first.
func backupSerials(ctx context.Context, db *tables.Store) (serials []string, err error) {
	all, err := db.Cluster().Recipients(ctx)
	for _, r := range all {
		if r.Removed {
			serials = append(serials, r.Serial)
		} else {
			serials = slices.Insert(serials, 0, r.Serial)
		}
	}
	return serials, err
}

// afterReplay calls read with the database as it will be once the lost entries are back, because those may have brought keys, HSMs and
// officers. The entries are put into a copy.
func (s *Site) afterReplay(
	ctx context.Context, r *session, lost *replay.Lost, entries uint64, read func(*tables.Store) error,
) error {
	if entries == 0 {
		return read(r.db)
	}

	folder, err := s.inputs.NewFolder()
	if err != nil {
		return err
	}
	copied := candidateDatabase{file: filepath.Join(folder, sets.Database)}
	if err := dbstore.Copy(ctx, r.cfg.Database, copied.file); err != nil {
		return err
	}
	cfg := copied.in(r.cfg)
	if err := s.withoutJournals(cfg); err != nil {
		return err
	}

	return withSession(ctx, s.env, cfg, func(trial *session) error {
		if err := trial.openLedger(ctx, false); err != nil {
			return err
		}

		// The copy is a second read, so a writer of the database could have stripped its protection, or shown an older state.
		if !trial.db.Protection().MayFollow(r.db.Protection().Position) {
			return protection.ErrRolledBack
		}

		err := trial.ledger.Replay(func(tx *audit.Replay) error {
			_, err := trial.replayer.Run(ctx, tx, lost)
			return err
		})
		if err != nil {
			return err
		}
		return read(trial.db)
	})
}

// planReplacement proves the keys on a backup HSM that is to follow a recovery. db is the database after its replay.
func (s *Site) planReplacement(ctx context.Context, db *tables.Store, token string, head audit.Head) (*replacer, error) {
	cfg, err := s.cfg.WithTakeover(token, false)
	if err != nil {
		return nil, exit.With(exit.Config, err)
	}

	root := head.Root()
	r := &replacer{env: s.env, cfg: cfg, hsm: token, ledger: s.ledger, withRecovery: true}
	r.size = head.Size
	r.root = fmt.Sprintf("%x", root[:])

	s.env.Progress.Show("verifying the keys on the backup HSM")
	return r, r.makePlan(ctx, db)
}

package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"chancery/cmd/internal/config"
	"chancery/hsmstore"
	"chancery/hsmstore/softhsm"
	"chancery/hsmstore/softhsm/distro"
	"chancery/internal/disks"
	"chancery/ops/backup"
)

// softTokens finds the backup HSMs that would be lost together with the CA, because they are SoftHSM tokens on the CA's own disk. It asks
// a process that has opened the token: the server may not see the token's files, and a token in a safe leaves an empty folder behind.
type softTokens struct {
	mu    sync.Mutex
	disks map[string]tokenDisk // by the token's settings

	// By backup HSM: what this process has last stored. It stores only changes, so nodes that disagree do not add rows in turn.
	stored sync.Map
}

type tokenDisk struct {
	disk  disks.FileSystem // zero: the token is not connected
	asked time.Time
}

// onOwnDisk reports whether a backup HSM shares a disk with the CA's data or its software tokens, unless it is copied elsewhere. That is
// not known of a software token that is absent. Other checks report a configuration that does not load.
func (s *softTokens) onOwnDisk(ctx context.Context, cfg *config.Config, name string) (onOwnDisk, known bool) {
	at := slices.IndexFunc(cfg.HSM.Backups, func(m config.HSMConfig) bool { return m.Name == name })
	if at < 0 {
		return false, false
	}
	if cfg.HSM.Backups[at].CopiedElsewhere {
		return false, true
	}

	backups, err := cfg.Backups()
	if err != nil {
		return false, false
	}
	disk, found := s.diskOf(ctx, backups[at])
	if !found {
		return false, !distro.IsModule(backups[at].Module)
	}
	if disk.LostWith(disks.All(cfg.OwnFolders()...)...) {
		return true, true
	}

	hsms, err := cfg.HSMs()
	if err != nil {
		return false, false
	}
	return slices.ContainsFunc(hsms, func(m hsmstore.HSMConfig) bool {
		theirs, found := s.diskOf(ctx, m)
		return found && disk.LostWith(theirs)
	}), true
}

// diskOf returns the file system of a SoftHSM token that is connected. While the signer does not answer, the last answer stands.
func (s *softTokens) diskOf(ctx context.Context, token hsmstore.HSMConfig) (disk disks.FileSystem, found bool) {
	if !distro.IsModule(token.Module) {
		return disk, false
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	if s.disks == nil {
		s.disks = map[string]tokenDisk{}
	}
	settings := fmt.Sprint(token.Backup, token.Name, token.TokenLabel, token.TokenSerial, token.Env)
	if time.Since(s.disks[settings].asked) >= backup.CheckInterval {
		answer, err := softhsm.DiskOf(ctx, token)
		if err == nil || errors.Is(err, hsmstore.ErrToken) {
			s.disks[settings] = tokenDisk{disk: answer, asked: time.Now()}
		}
	}

	disk = s.disks[settings].disk
	return disk, disk != disks.FileSystem{}
}

// manifestsElsewhere reports whether the server writes its manifests to another disk than the CA's.
func manifestsElsewhere(cfg *config.Config) bool {
	lost, err := disks.LostWith(cfg.HSM.BackupDir, cfg.OwnFolders()...)
	return err == nil && !lost
}

// backupHSMOnOwnDisk is [softTokens.onOwnDisk] with the configuration as it is now. An absent token may be in a safe, or deleted, so it
// counts as being where it was last seen.
func (s *openCA) backupHSMOnOwnDisk(ctx context.Context, name string) bool {
	if s.dev {
		return false
	}

	cfg, err := s.reload()
	if err != nil {
		cfg = s.cfg
	}
	onOwnDisk, known := s.softTokens.onOwnDisk(ctx, cfg, name)
	if last, _ := s.softTokens.stored.Load(name); known && last == onOwnDisk {
		return onOwnDisk
	}

	evidence, err := backup.ReadEvidence(ctx, s.db)
	if !known {
		return err != nil || evidence.OnOwnDisk[name]
	}

	if rows := evidence.SightingRows(name, onOwnDisk); err == nil && rows != nil {
		err = s.ledger.Write(ctx, rows...)
	}
	if err != nil {
		s.log.Warn("the location of a backup HSM is not stored yet", "hsm", name, "err", err)
		return onOwnDisk
	}

	s.softTokens.stored.Store(name, onOwnDisk)
	return onOwnDisk
}

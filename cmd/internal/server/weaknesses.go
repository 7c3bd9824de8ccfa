package server

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"chancery/api"
	"chancery/cmd/internal/config"
	"chancery/internal/safefile"
	"chancery/ops/health"
)

// chancery doctor has no login. So that it names the same weaknesses as chancery status, the server repeats them in a file.

// ReadWeaknesses returns what this node's server has last found. The error wraps fs.ErrNotExist if no server has run.
func ReadWeaknesses(cfg *config.Config) (found []api.Finding, err error) {
	text, err := os.ReadFile(cfg.SecurityFile())
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &found); err != nil {
		return nil, fmt.Errorf("%s: %w", cfg.SecurityFile(), err)
	}
	return found, nil
}

// weaknessWriter returns a function that stores the weaknesses of a report, if they have changed.
func (n *node) weaknessWriter() func(*health.Report) {
	var mu sync.Mutex
	var written []byte

	return func(r *health.Report) {
		// Without the database, a report may lack findings.
		if n.dev || r.Facts.Unread != nil {
			return
		}

		mu.Lock()
		defer mu.Unlock()

		text, err := json.Marshal(r.Weaknesses())
		if err == nil && !bytes.Equal(text, written) {
			err = safefile.Write(n.cfg.SecurityFile(), text, 0o600)
		}
		if err != nil {
			n.log.Warn("the findings about security are not stored for chancery doctor", "err", err)
			return
		}
		written = text
	}
}

// runHealth checks a production CA at once, so that chancery doctor need not wait for the first round.
func (s *servingCA) runHealth(ctx context.Context) error {
	if !s.dev {
		s.health.Recent(ctx)
	}
	return s.health.Run(ctx)
}

func (n *node) exposure() (e health.Exposure) {
	if n.dev {
		return health.Exposure{Dev: true}
	}

	moved := filepath.Join(health.RemovableStorage, filepath.Base(config.SecretsFolder))
	for _, folder := range []string{moved, config.SecretsFolder} {
		if _, err := os.Lstat(folder); err == nil {
			e.Secrets = folder
		}
	}
	if n.cfg.Features == nil {
		e.UnlistedFile = n.settings[0]
	}
	return e
}

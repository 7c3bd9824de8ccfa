package server

import (
	"context"
	"log/slog"
	"time"

	"chancery/api"
	"chancery/cmd/internal/config"
	"chancery/ops/notifications"
)

// service is the running server as the settings page and GET /api/v1/settings show it.
type service struct {
	cfg           *config.Config
	settings      []string // the files that cfg was read from
	build         string
	started       time.Time
	notifications *notifications.Service
	log           *slog.Logger
}

func (s service) Settings() api.Settings {
	values, err := config.Effective(s.cfg, s.settings...)
	if err != nil {
		s.log.Warn("the source of each setting cannot be shown", "err", err) // the file may have changed by now
	}

	out := api.Settings{
		Version: s.build,
		Node:    s.cfg.NodeID,
		Started: s.started.UTC(),
		Values:  append([]api.Setting{}, values...),
		Notices: []string{},
	}
	for _, t := range s.cfg.Notices.Targets {
		out.Notices = append(out.Notices, t.Name)
	}

	return out
}

func (s service) TestNotification(ctx context.Context, target string) (bool, error) {
	return s.notifications.Try(ctx, target)
}

func (s *openCA) service() service {
	return service{
		cfg: s.cfg, settings: s.settings, build: s.build, started: s.started, notifications: s.outbound.notifications, log: s.log,
	}
}

package server

import (
	"context"
	"errors"
	"fmt"

	"chancery/cmd/internal/config"
	"chancery/hsmstore/replace"
)

// Replace records a replacement of lost HSMs, then starts the new member and has it sign a checkpoint.
func Replace(ctx context.Context, cfg *config.Config, o Options, u *replace.Unwrapped) error {
	s := newServer(cfg, o)
	err := s.openLedger(ctx)
	if err == nil {
		err = u.Record(s.ledger)
	}
	if err := errors.Join(err, s.close()); err != nil {
		return err
	}
	if err := errors.Join(signFirstCheckpoint(ctx, s), s.close()); err != nil {
		return fmt.Errorf("the replacement is recorded; fix this, then start the server: %w", err)
	}
	return nil
}

func signFirstCheckpoint(ctx context.Context, s *server) error {
	if err := s.openAndReconcile(ctx); err != nil {
		return err
	}
	if err := s.buildCA(ctx); err != nil {
		return err
	}
	return s.checkpoint.Sign(ctx)
}

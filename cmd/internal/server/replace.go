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
	n, err := newNode(cfg, o)
	if err != nil {
		return err
	}

	s := &storage{node: n}
	err = s.openLedger(ctx)
	if err == nil {
		err = u.Record(s.ledger)
	}
	if err := errors.Join(err, s.close()); err != nil {
		return err
	}

	if err := n.signFirstCheckpoint(ctx); err != nil {
		return fmt.Errorf("the replacement is recorded; fix this, then start the server: %w", err)
	}
	return nil
}

func (n *node) signFirstCheckpoint(ctx context.Context) error {
	opened, err := n.open(ctx, func(s *storage) (*openCA, error) { return s.openCA(ctx) })
	if err != nil {
		return err
	}

	err = opened.checkpoint.Sign(ctx)
	return errors.Join(err, opened.close())
}

package server

import (
	"context"
	"errors"
	"fmt"

	"chancery/cmd/internal/config"
	"chancery/hsmstore/replace"
)

// Replace records a replacement of lost HSMs, then starts the new HSM and has it sign a checkpoint.
func Replace(ctx context.Context, cfg *config.Config, o Options, u *replace.Unwrapped) error {
	n, err := newNode(cfg, o)
	if err != nil {
		return err
	}

	s := &storage{node: n, afterDisaster: true}
	err = s.openLedger(ctx)
	if err == nil {
		err = u.Record(s.ledger)
	}
	if err := errors.Join(err, s.close()); err != nil {
		return err
	}

	if _, err := FinishRecovery(ctx, cfg, o, KeptLists{}); err != nil {
		return fmt.Errorf("the replacement is recorded; fix this, then start the server: %w", err)
	}
	return nil
}

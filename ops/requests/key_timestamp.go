package requests

import (
	"context"
	"fmt"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/ops/keys"
)

// timestampKey is the part of a request for a key that generates [admin.TimestampKey] too. If it is false, its methods add nothing.
type timestampKey bool

func (with timestampKey) acts(own ...string) []string {
	if key := admin.TimestampKey(); with {
		return append(own, quorum.GenerateKeyAct(key.Name, key.Purpose, key.Algorithm, nil))
	}
	return own
}

// effect returns the effect of the whole request.
func (with timestampKey) effect(name, purpose, algorithm string) (request.Effect, error) {
	own, err := keyEffect(name, purpose, algorithm)
	if err != nil {
		return own, err
	}
	if !with {
		return own, nil
	}

	key := admin.TimestampKey()
	more, err := keyEffect(key.Name, key.Purpose, key.Algorithm)
	own.Keys = append(own.Keys, more.Keys...)
	return own, err
}

func (with timestampKey) describe(d *request.Description) {
	if !with {
		return
	}
	d.Rows = append(d.Rows, request.Fact("Also creates", phrase.Of("%s (for timestamps)", admin.TimestampKey().Name)))
	d.Consequences = append(d.Consequences,
		phrase.Of("Signatures then get timestamps by default, and fail while the server's clock is not synchronized."))
}

// addTimestampKey completes an unsigned request for a key, and reports whether that has changed it.
func (a Keys) addTimestampKey(with *bool, name, purpose string) (changed bool) {
	changed = !*with && keys.BringsTimestampKey(name, purpose, a.HSM.Keys())
	*with = *with || changed
	return changed
}

// lacksTimestampKey reports whether a request must generate the key. Another request may have brought it in the meantime.
func (a Keys) lacksTimestampKey(with bool, name, purpose string) bool {
	return with && keys.BringsTimestampKey(name, purpose, a.HSM.Keys())
}

func (a Keys) readyForTimestampKey(ctx context.Context, effort admin.Effort, with bool, name, purpose string) error {
	if !a.lacksTimestampKey(with, name, purpose) {
		return nil
	}
	return a.ReadyToGenerate(ctx, effort, admin.TimestampKey())
}

// generateTimestampKey follows the arrival of a key from elsewhere.
func (a Keys) generateTimestampKey(ctx context.Context, g *admin.Grant, with bool, name, purpose string) error {
	if !a.lacksTimestampKey(with, name, purpose) {
		return nil
	}
	if _, err := a.generateKey(ctx, g, admin.TimestampKey()); err != nil {
		return fmt.Errorf("key %s exists, but the timestamp key could not be generated: %w", name, err)
	}
	return nil
}

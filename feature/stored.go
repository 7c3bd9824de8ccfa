package feature

import (
	"context"
	"time"

	"chancery/audit"
	"chancery/feature/fate"
)

// Stored is what a feature does with its rows. It is bound to a database and needs no server, and it does not depend on whether the
// feature is on. Any of its functions may be nil.
type Stored struct {
	Name Name

	// Replayers returns one for each operation of its [Declaration].Records that returns in a recovery. A recovery goes through the
	// journal several times and calls it for each pass, so they can remember what that pass has written.
	Replayers func() map[audit.Op]fate.Replayer
	// Backup returns the items of its [Declaration].Manifest, for a manifest that is made at a time.
	Backup func(ctx context.Context, made time.Time) (ManifestItems, error)
}

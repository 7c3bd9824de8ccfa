package feature

import (
	"context"
	"io"
	"time"

	"chancery/audit"
	"chancery/feature/recoverypolicy"
	"chancery/internal/plaintext"
)

// Stored holds a feature's operations on its database rows. It is bound to a database and needs no server, and it does not depend on
// whether the feature is on. It leaves out the fields that it has no use for.
type Stored struct {
	Name Name

	// Replayers returns a replayer for each operation of its [Declaration].Records that returns in a recovery. A recovery goes through the
	// journal several times and calls it for each pass, so the replayers can remember what that pass has written.
	Replayers func() map[audit.Op]recoverypolicy.Replayer
	// Backup returns the items of its [Declaration].Manifest, for a manifest that is made at a time.
	Backup func(ctx context.Context, made time.Time) (ManifestItems, error)

	// Export lists its files in chancery export --all, and ExportNote has its lines in their README.txt.
	Export     []ExportFile
	ExportNote string
}

// ExportFile is a file of a full export. It holds no secret, nor the digest of one.
type ExportFile struct {
	Name  string // with slashes
	Write func(ctx context.Context, w io.Writer, now time.Time) error
}

// WriteLines writes one JSON value a line, as the files of an export have them.
func WriteLines[T any](w io.Writer, items []T) error {
	enc := plaintext.NewJSONEncoder(w)
	for _, item := range items {
		if err := enc.Encode(item); err != nil {
			return err
		}
	}
	return nil
}

package witness

import (
	"context"
	"fmt"

	"chancery/audit"
	"chancery/audit/cosign"
)

// Storage has one cosigned note for each witness. Nothing in it is trusted without the cosignatures.
type Storage interface {
	// CosignedNotes returns the notes by [Key.String].
	CosignedNotes(ctx context.Context) (map[string]string, error)
}

// PutCosigned stores a note with its cosignatures as the last note of each of their witnesses. So the last checkpoint that several
// witnesses have in common stays while one of them is unavailable.
type PutCosigned struct {
	Witnesses []string // see [Key.String]
	Note      string
}

// RowChange implements [audit.RowChange].
func (PutCosigned) RowChange() {}

// Cosigned is a checkpoint whose note has cosignatures. Only the cosignatures are verified, and not the audit log's own signatures.
type Cosigned struct {
	audit.Checkpoint
	Cosignatures int
}

// Notes are the stored checkpoints of one audit log that some witnesses have cosigned.
type Notes struct {
	Storage Storage
	Origin  string
	Keys    []*Key
}

// Best returns the checkpoint that most of the keys have cosigned, among the checkpoints with at least a number of entries, and the largest
// checkpoint in case of a tie. It returns the zero value if there is none.
func (n Notes) Best(ctx context.Context, entries uint64) (best Cosigned, err error) {
	if len(n.Keys) == 0 {
		return Cosigned{}, nil
	}

	notes, err := n.Storage.CosignedNotes(ctx)
	if err != nil {
		return Cosigned{}, fmt.Errorf("reading the cosigned checkpoints: %w", err)
	}

	// Only the rows of these witnesses are read, because a false row is then overwritten by the next cosignature.
	tried := map[string]bool{}
	for _, key := range n.Keys {
		signed := notes[key.String()]
		if tried[signed] {
			continue
		}
		tried[signed] = true

		c, opens := open(signed, n.Keys)
		if !opens || c.Origin != n.Origin || c.Size < entries {
			continue
		}

		hasMore := c.Cosignatures > best.Cosignatures
		isLarger := c.Cosignatures == best.Cosignatures && c.Size > best.Size
		if hasMore || isLarger {
			best = c
		}
	}
	return best, nil
}

func open(signed string, keys []*Key) (c Cosigned, opens bool) {
	opened, err := cosign.Open(signed, keys)
	if err != nil {
		return Cosigned{}, false
	}
	checkpoint, err := audit.ParseCheckpoint(opened.Text)
	if err != nil {
		return Cosigned{}, false
	}

	checkpoint.Note = signed
	return Cosigned{Checkpoint: checkpoint, Cosignatures: len(opened.Sigs)}, true
}

// Keys returns the keys of some witnesses.
func Keys(witnesses []Witness) []*Key {
	keys := make([]*Key, len(witnesses))
	for i, w := range witnesses {
		keys[i] = w.Key
	}
	return keys
}

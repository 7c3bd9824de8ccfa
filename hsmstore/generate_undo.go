package hsmstore

import (
	"context"
	"errors"
	"fmt"

	"chancery/audit"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
)

// generators are the ceremony processes that have generated keys, by HSM. They stay open until the keys are recorded, because only the
// process that generated a key may remove it again without an act of its own.
type generators map[*hsm]*process.Ceremony

// end stops the processes. A second call does nothing.
func (gs generators) end() {
	for m, c := range gs {
		c.End()
		delete(gs, m)
	}
}

// undo removes the fresh keys among these from the tokens where they were generated. The audit log must not know them.
func (gs generators) undo(ctx context.Context, unrecorded []*pendingKey) error {
	var failures []error
	for m, c := range gs {
		var objects []protocol.KeyObject
		var ids []protocol.KeyID
		for _, pk := range unrecorded {
			if pk.fresh && pk.origin == m {
				objects = append(objects, pk.object)
				ids = append(ids, pk.object.ID)
			}
		}

		// The error is only quoted, so that the cause of the failure still decides the exit code.
		if err := c.Do(context.WithoutCancel(ctx), protocol.CmdGenerateUndo, ids, &struct{}{}); err != nil && len(ids) > 0 {
			failures = append(failures, errKeysLeft(m, objects, err))
		}
	}

	return errors.Join(failures...)
}

func errKeysLeft(m *hsm, keys []protocol.KeyObject, cause error) error {
	return fmt.Errorf("the unused keys of this attempt could not be removed from HSM %s; "+
		"remove the objects with the CKA_ID %s, and no others: %v", m.cfg.Name, idsOf(keys), cause)
}

// mayHaveCommitted reports whether an entry may be in the audit log although [audit.Ledger.Append] has failed with err.
func mayHaveCommitted(err error) bool {
	return errors.Is(err, audit.ErrDisk) || errors.Is(err, audit.ErrTampered)
}

package ceremony

import (
	"fmt"

	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/worker/internal/keyops"
)

// export wraps one key to the public key that the officers approved. Purpose and name come from the key's label on the token, so the server
// cannot pass off another key as the approved key.
func (c *ceremony) export(q protocol.Export) (out protocol.Exported, err error) {
	if err := c.checkGranted(q.Act()); err != nil {
		return out, err
	}
	if err := c.checkNotOffline(); err != nil {
		return out, err
	}

	if c.setup.Guarded() {
		q.CAKeys = c.setup.Guard.ExportCAKeys
		if err := c.checkNoWitnesses(q.Key.Name); err != nil {
			return out, err
		}
	}
	modulus, err := q.Check()
	if err != nil {
		return out, fmt.Errorf("%w: %w", quorum.ErrNotGranted, err)
	}

	// A key leaves only wrapped by a trusted key. The SO marks the recipient's key as one, and then the user wraps.
	t, err := c.loginAs(pkcs11.CKU_SO)
	if err != nil {
		return out, err
	}

	e, err := keyops.NewExporter(t, modulus, q.Mechanism)
	if err != nil {
		return out, err
	}
	defer e.Close()

	if _, err := c.loginAs(pkcs11.CKU_USER); err != nil {
		return out, err
	}

	hash, err := workingHash(t, q)
	if err != nil {
		return out, err
	}
	key, err := t.FindLabelled(q.Key)
	if err != nil {
		return out, err
	}

	blob, err := e.Wrap(key, hash)
	if err != nil {
		return out, fmt.Errorf("the device does not wrap key %s by %s: %w", q.Key.Name, q.Mechanism, err)
	}

	return protocol.Exported{Blob: blob, Hash: hash.Name}, nil
}

// checkNoWitnesses keeps a key that has witnesses from leaving, since its copy would sign unseen.
func (c *ceremony) checkNoWitnesses(key string) error {
	signingLimits := statelog.SigningLimitsOf(c.setup.Folder)
	defer signingLimits.Close()

	set, _, err := signingLimits.Current()
	if err != nil {
		return err
	}
	if set.Witnesses(key) != nil {
		return fmt.Errorf("%w: key %s signs only what its witnesses have seen, so it cannot leave", quorum.ErrNotGranted, key)
	}
	return nil
}

// workingHash returns the first of the export's hashes with which the module was seen to wrap. A module does not list its hashes, and
// the real blob cannot show which was used, because only the recipient can open it.
func workingHash(t *keyops.Token, q protocol.Export) (hash protocol.OAEPHash, err error) {
	trial, err := keyops.NewWrapTrial(t, q.Mechanism)
	if err != nil {
		return hash, err
	}
	defer trial.Close()

	for _, hash = range q.Hashes() {
		if err = trial.Try(hash); err == nil {
			return hash, nil
		}
	}

	return hash, fmt.Errorf("the device does not wrap key %s by %s with %s (%w); choose another hash, or name none",
		q.Key.Name, q.Mechanism, hash.Name, err)
}

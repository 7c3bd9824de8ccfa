package ceremony

import (
	"fmt"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/keyops"
)

// export wraps one key to the public key that the officers approved. Purpose and name are those of the key's label on the
// token, so the server cannot pass off another key as the approved one.
func (c *ceremony) export(q protocol.Export) (out protocol.Exported, err error) {
	if err := c.checkGranted(q.Act()); err != nil {
		return out, err
	}
	if err := c.checkNotOffline(); err != nil {
		return out, err
	}

	modulus, err := q.Check()
	if err != nil {
		return out, err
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

	key, err := t.FindLabelled(q.Key)
	if err != nil {
		return out, err
	}

	// A module does not list which hashes its OAEP supports, so each is tried.
	for _, hash := range q.Hashes() {
		out.Hash = hash.Name
		if out.Blob, err = e.Wrap(key, hash); err == nil {
			return out, nil
		}
	}

	return protocol.Exported{}, fmt.Errorf("the device does not wrap key %s by %s with %s (%w); choose another hash, or name none",
		q.Key.Name, q.Mechanism, out.Hash, err)
}

package openpgp

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ProtonMail/go-crypto/openpgp/packet"

	"chancery/formats"
)

// KeyIDs returns the IDs of the keys in a keyring, for [formats.Options]; none if it cannot be read.
func KeyIDs(keyring []byte) (ids []uint64) {
	keys, _ := readKeyring(keyring) // without IDs, Embed tells own signatures from the signatures of others
	for _, k := range keys {
		ids = append(ids, k.PrimaryKey.KeyId)
	}
	return ids
}

// issuer returns the ID of the key that a signature names; 0: none.
func (s signature) issuer() uint64 {
	p, err := packet.Read(bytes.NewReader(s.packet))
	if read, ok := p.(*packet.Signature); err == nil && ok && read.IssuerKeyId != nil {
		return *read.IssuerKeyId
	}
	return 0
}

// displaced are the signatures that a new signature replaces. They must be by the same key.
type displaced struct {
	signatures []signature
	why        string // why the signatures cannot stay
	own        []uint64
}

// displace returns what signing removes; found and err are the result of reading it. If the options do not name the signer's
// key, only the new signature does, so Embed makes the same check.
func displace(o formats.Options, found []signature, err error, why string) (displaced, error) {
	if o.Replace {
		return displaced{}, nil
	}
	if err != nil {
		return displaced{}, formats.SignedByOther("", fmt.Sprintf("its signature cannot be read (%v)", err))
	}

	d := displaced{found, why, o.OpenPGPKeyIDs}
	if len(d.own) == 0 {
		return d, nil
	}
	return d, d.checkOwn(d.own)
}

// ownWith returns the IDs of the signer's keys, given a signature that it made.
func (d displaced) ownWith(made signature) []uint64 {
	return append(slices.Clone(d.own), made.issuer())
}

func (d displaced) checkOwn(own []uint64) error {
	for _, s := range d.signatures {
		if !slices.Contains(own, s.issuer()) {
			return formats.SignedByOther(fmt.Sprintf("key %016X", s.issuer()), d.why)
		}
	}
	return nil
}

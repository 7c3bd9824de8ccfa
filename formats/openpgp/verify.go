package openpgp

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/packet"

	"chancery/formats"
	"chancery/internal/pgptrailer"
)

// Signer is who made a signature.
type Signer struct {
	Fingerprint []byte
	UserIDs     []string
	Time        time.Time // as stated in the signature
}

// ErrUnknownKey means that the keyring does not have the key of a signature.
var ErrUnknownKey = errors.New("the signing key is not among the trusted keys")

// maxKeyring bounds a keyring, in bytes.
const maxKeyring = 16 << 20

// Verify checks a signature, as in [formats.Signature], with the keys of a keyring: exported public keys, armored or not.
// The signature must be valid and its key must have been allowed to sign at the time that the signature says, and not be
// revoked. Errors: [ErrUnknownKey], formats.ErrTampered if a key of the keyring is named but did not make the signature, and others.
func Verify(f *formats.OpenPGP, value, keyring []byte) (*Signer, error) {
	found, err := readSignatures(value)
	if err != nil {
		return nil, err
	}
	if len(found) != 1 {
		return nil, fmt.Errorf("%w: %d OpenPGP signatures instead of one", formats.ErrMalformed, len(found))
	}
	if err := found[0].fits(f); err != nil {
		return nil, err
	}

	p, err := packet.Read(bytes.NewReader(found[0].packet))
	if err != nil {
		return nil, fmt.Errorf("%w: OpenPGP signature: %v", formats.ErrMalformed, err)
	}

	s, ok := p.(*packet.Signature)
	if !ok || s.IssuerKeyId == nil {
		return nil, fmt.Errorf("%w: the OpenPGP signature does not name its key", formats.ErrMalformed)
	}

	keys, err := readKeyring(keyring)
	if err != nil {
		return nil, err
	}

	if len(keys.KeysById(*s.IssuerKeyId)) == 0 {
		return nil, fmt.Errorf("%w: it has the id %016X", ErrUnknownKey, *s.IssuerKeyId)
	}

	signingKeys := keys.KeysByIdUsage(*s.IssuerKeyId, packet.KeyFlagSign)
	if len(signingKeys) == 0 {
		return nil, fmt.Errorf("OpenPGP signature: its key %016X is not for signing", *s.IssuerKeyId)
	}

	// Several keys can have one ID, so each is tried.
	for _, k := range signingKeys {
		h, err := pgptrailer.Resume(f.State)
		if err != nil {
			return nil, err
		}
		if k.PublicKey.VerifySignature(h, s) != nil {
			continue
		}
		if err := usable(k, s); err != nil {
			return nil, err
		}

		who := &Signer{Fingerprint: k.PublicKey.Fingerprint, Time: s.CreationTime}
		for name := range k.Entity.Identities {
			who.UserIDs = append(who.UserIDs, name)
		}

		slices.Sort(who.UserIDs)
		return who, nil
	}

	return nil, fmt.Errorf("%w, or the signature is forged: the trusted key %016X did not make it", formats.ErrTampered, *s.IssuerKeyId)
}

func readKeyring(b []byte) (openpgp.EntityList, error) {
	if len(b) > maxKeyring {
		return nil, fmt.Errorf("%w: OpenPGP keyring of %d bytes; at most %d are read", formats.ErrMalformed, len(b), maxKeyring)
	}

	if bytes.HasPrefix(b, []byte(armorBegin)) {
		var err error
		if b, err = unarmored(publicKeyBlock, b); err != nil {
			return nil, err
		}
	}

	keys, err := openpgp.ReadKeyRing(bytes.NewReader(b))
	if err != nil {
		return nil, fmt.Errorf("%w: OpenPGP keyring: %v", formats.ErrMalformed, err)
	}

	return keys, nil
}

// usable checks a key's own times against the times of its signature.
func usable(k openpgp.Key, s *packet.Signature) error {
	at := s.CreationTime
	primary, _ := k.Entity.PrimarySelfSignature()
	switch {
	case at.Before(k.PublicKey.CreationTime):
		return errors.New("OpenPGP signature: older than its key")
	case s.SigExpired(time.Now()):
		return errors.New("OpenPGP signature: it has expired")
	case len(k.Entity.Revocations) > 0 || len(k.Revocations) > 0:
		return errors.New("OpenPGP signature: its key is revoked")
	case primary == nil || k.Entity.PrimaryKey.KeyExpired(primary, at) || k.PublicKey.KeyExpired(k.SelfSignature, at):
		return errors.New("OpenPGP signature: its key had already expired")
	}

	return nil
}

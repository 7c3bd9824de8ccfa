package ceremony

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/cloudflare/circl/group"
	"github.com/cloudflare/circl/secretsharing"

	"chancery/admin/quorum"
	"chancery/hsmstore/protocol"
)

const scalarSize = 32

// encodeShare encodes a share as id u8 ‖ value 32.
func encodeShare(id int, v group.Scalar) ([]byte, error) {
	b, err := v.MarshalBinary()
	if err != nil {
		return nil, fmt.Errorf("encoding a share: %w", err)
	}
	if len(b) != scalarSize {
		return nil, fmt.Errorf("encoding a share: it has %d bytes instead of %d", len(b), scalarSize)
	}
	return append([]byte{byte(id)}, b...), nil
}

//nolint:staticcheck // existing shares have P-256 scalars and Feldman commitments
func decodeShare(b []byte) (s secretsharing.Share, err error) {
	// The ID is the share's x coordinate. The value at 0 is the secret itself, and never a share.
	if len(b) != 1+scalarSize || b[0] == 0 {
		return s, errors.New("that is not a share")
	}
	s.ID = group.P256.NewScalar().SetUint64(uint64(b[0]))
	s.Value = group.P256.NewScalar()
	return s, s.Value.UnmarshalBinary(b[1:])
}

// verifyShare checks a share against the set's Feldman commitments, so that a wrong share costs no attempt at the token's PIN.
//
//nolint:staticcheck // existing shares have P-256 scalars and Feldman commitments
func verifyShare(s protocol.ShareSet, share secretsharing.Share) error {
	commitment := make(secretsharing.SecretCommitment, len(s.Commitments))
	for i, b := range s.Commitments {
		commitment[i] = group.P256.NewElement()
		if err := commitment[i].UnmarshalBinary(b); err != nil {
			return fmt.Errorf("commitment %d is damaged", i)
		}
	}

	// The polynomial has one coefficient for each share that is needed. The library takes its degree, which is one less.
	wellFormed := s.Threshold >= quorum.MinQuorum && len(commitment) == s.Threshold
	if !wellFormed || !secretsharing.Verify(uint(s.Threshold-1), share, commitment) {
		return fmt.Errorf("it is not a share of this %s", s.Of)
	}

	return nil
}

// splitNewPIN generates a secret, splits it among officers, and returns the set of encrypted shares and the PIN that is derived
// from it.
//
//nolint:staticcheck // existing shares have P-256 scalars and Feldman commitments
func splitNewPIN(of protocol.PINOf, hsm, serial string, officers []quorum.Officer, threshold int) (protocol.ShareSet, string, error) {
	validQuorum := threshold >= quorum.MinQuorum && threshold <= quorum.MaxQuorum
	enoughOfficers := len(officers) >= threshold
	idsFitInByte := len(officers) <= 255
	if !validQuorum || !enoughOfficers || !idsFitInByte {
		return protocol.ShareSet{}, "", fmt.Errorf("a PIN cannot be split %d of %d; M is %d to %d and at most the number of officers",
			threshold, len(officers), quorum.MinQuorum, quorum.MaxQuorum)
	}

	secret := group.P256.RandomNonZeroScalar(rand.Reader)
	sharing := secretsharing.New(rand.Reader, uint(threshold-1), secret)
	set := protocol.ShareSet{Of: of, ID: rand.Text(), HSM: hsm, Serial: serial, Threshold: threshold, Boxes: map[string][]byte{}}
	for _, e := range sharing.CommitSecret() {
		b, err := e.MarshalBinaryCompress()
		if err != nil {
			return set, "", fmt.Errorf("encoding a commitment: %w", err)
		}
		set.Commitments = append(set.Commitments, b)
	}

	for i, o := range officers {
		plain, err := encodeShare(i+1, sharing.ShareWithID(group.P256.NewScalar().SetUint64(uint64(i+1))).Value)
		if err != nil {
			return set, "", err
		}
		if set.Boxes[o.Name], err = quorum.SealTo(o.SPKI, set.OfficerInfo(), plain); err != nil {
			return set, "", fmt.Errorf("officer %s: %w", o.Name, err)
		}
		clear(plain)
	}

	pin, err := derivePIN(of, secret)
	return set, pin, err
}

// derivePIN derives a PIN from the secret: 192 bits as 32 characters of base64url, which HSMs accept.
func derivePIN(p protocol.PINOf, secret group.Scalar) (string, error) {
	b, err := secret.MarshalBinary()
	if err != nil {
		return "", fmt.Errorf("encoding the secret of a PIN: %w", err)
	}
	sum := sha256.Sum256(append([]byte("chancery/"+p.Label()+"-pin/v1\n"), b...))
	return base64.RawURLEncoding.EncodeToString(sum[:24]), nil
}

// recoverPIN recovers the PIN from shares that were checked against their commitments.
func recoverPIN(s protocol.ShareSet, shares []secretsharing.Share) (string, error) {
	secret, err := secretsharing.Recover(uint(s.Threshold-1), shares)
	if err != nil {
		return "", fmt.Errorf("combining the shares: %w", err)
	}
	return derivePIN(s.Of, secret)
}

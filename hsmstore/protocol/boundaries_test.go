package protocol_test

import (
	"bytes"
	"crypto/rsa"
	"crypto/x509"
	"encoding/hex"
	"io"
	"math/big"
	"testing"

	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func TestWrappedKeyIsAtLeastOneRSABlock(t *testing.T) {
	expect.Boundary(t, "its length", 256, 255, func(n int) error { return protocol.CheckWrapped(bytes.Repeat([]byte{0xff}, n)) })
}

func TestWrappingKeyOfAnExportHas2048To4096Bits(t *testing.T) {
	check := func(bits int) error {
		spki, err := x509.MarshalPKIXPublicKey(&rsa.PublicKey{N: new(big.Int).SetBit(big.NewInt(1), bits-1, 1), E: 65537})
		expect.ErrorIs(t, "encoding the key", err, nil)

		e := protocol.Export{WrappingKey: spki, Mechanism: protocol.ImportRSAAES}
		e.Key.Purpose = logformat.PurposeDigest
		e.Key.Algorithm = "P-256"
		_, err = e.Check()
		return err
	}

	expect.Boundary(t, "the smallest", 2048, 2047, check)
	expect.Boundary(t, "the largest", 4096, 4097, check)
}

func TestCandidateHasAWellFormedID(t *testing.T) {
	key := protocol.KeyObject{ID: protocol.NewCandidateID(), Name: "probe-alpha", Purpose: logformat.PurposeProbe}

	for suffix, want := range map[string]bool{"": true, "x": false} {
		o := protocol.TokenObject{Class: "private-key", CKAID: hex.EncodeToString(key.ID[:]) + suffix, Label: key.Label()}
		expect.Equal(t, "IsCandidate of "+o.CKAID, o.IsCandidate(), want)
	}
}

type wrongKey struct{}

func (wrongKey) Unseal(string, []byte) ([]byte, error) { return nil, io.ErrUnexpectedEOF }

func TestShareThatDoesNotOpenIsNotPassedOn(t *testing.T) {
	_, err := protocol.ShareSet{Boxes: map[string][]byte{"ada": {1}}}.OpenFor("ada", wrongKey{}, nil)
	expect.ErrorIs(t, "OpenFor", err, io.ErrUnexpectedEOF)
}

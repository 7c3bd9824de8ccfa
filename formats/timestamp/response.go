package timestamp

import (
	"bytes"
	"crypto/rand"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"time"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/formats"
)

// Failure is a PKIFailureInfo, the number of a bit (RFC 3161 §2.4.2).
type Failure int

// The failures.
const (
	BadAlgorithm     Failure = 0
	BadRequest       Failure = 2
	BadDataFormat    Failure = 5
	NoTime           Failure = 14
	OtherPolicy      Failure = 15
	UnknownExtension Failure = 16
	SystemFailure    Failure = 25
)

// Refusal is the rejection of a time-stamp request, with the message for the client.
type Refusal struct {
	Failure Failure
	Detail  string
}

func (r *Refusal) Error() string { return r.Detail }

// Info encodes what a token says (TSTInfo, RFC 3161 §2.4.2), with a serial of its own.
func Info(policy x509.OID, r Request, at time.Time) ([]byte, error) {
	if r.Policy != nil {
		policy = *r.Policy
	}

	oid, err := policy.MarshalBinary()
	if err != nil {
		return nil, fmt.Errorf("encoding the policy: %w", err)
	}

	serial := make([]byte, 16) // unique without coordination
	rand.Read(serial)
	serial[0] = serial[0]&0x7f | 0x40

	var b cryptobyte.Builder
	b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1Int64(1)
		b.AddASN1(tag.OBJECT_IDENTIFIER, func(b *cryptobyte.Builder) { b.AddBytes(oid) })
		r.Imprint.add(b)
		b.AddASN1BigInt(new(big.Int).SetBytes(serial))
		b.AddASN1(tag.GeneralizedTime, func(b *cryptobyte.Builder) { b.AddBytes([]byte(generalized(at))) })
		b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) { b.AddASN1Int64(int64(Accuracy / time.Second)) })
		if r.Nonce != nil {
			b.AddASN1BigInt(r.Nonce)
		}
	})

	return b.Bytes()
}

// generalized writes a time with its fraction, without trailing zeros (RFC 3161 §2.4.2).
func generalized(t time.Time) string { return t.UTC().Format("20060102150405.999999Z") }

// Granted encodes the response that carries a token (RFC 3161 §2.4.2).
func Granted(token []byte) ([]byte, error) {
	var b cryptobyte.Builder
	b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) { b.AddASN1Int64(0) })
		b.AddBytes(token)
	})
	return b.Bytes()
}

// Response encodes the rejection (RFC 3161 §2.4.2).
func (r *Refusal) Response() ([]byte, error) {
	bits := make([]byte, int(r.Failure)/8+1)
	bits[r.Failure/8] = 0x80 >> (r.Failure % 8)
	failure, err := asn1.Marshal(asn1.BitString{Bytes: bits, BitLength: int(r.Failure) + 1})
	if err != nil {
		return nil, err
	}

	var b cryptobyte.Builder
	b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddASN1Int64(2) // rejection
			b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
				b.AddASN1(tag.UTF8String, func(b *cryptobyte.Builder) { b.AddBytes([]byte(r.Detail)) })
			})
			b.AddBytes(failure)
		})
	})

	return b.Bytes()
}

// ReadResponse extracts the token from a TimeStampResp (RFC 3161 §2.4.2) and checks it against the request. It does not check
// that the authority is trusted.
func ReadResponse(der []byte, asked Request) ([]byte, error) {
	in := cryptobyte.String(der)
	var body, status, token cryptobyte.String
	var granted int
	if !in.ReadASN1(&body, tag.SEQUENCE) || !in.Empty() || !body.ReadASN1(&status, tag.SEQUENCE) || !status.ReadASN1Integer(&granted) {
		return nil, errors.New("the response is not a TimeStampResp")
	}
	if granted > 1 || !body.ReadASN1Element(&token, tag.SEQUENCE) {
		return nil, fmt.Errorf("the request is refused, with status %d", granted)
	}

	t, err := Read(token)
	if err != nil {
		return nil, err
	}
	if t.Imprint.Hash != asked.Imprint.Hash || !bytes.Equal(t.Imprint.Digest, asked.Imprint.Digest) ||
		asked.Nonce != nil && (t.Nonce == nil || t.Nonce.Cmp(asked.Nonce) != 0) {
		return nil, fmt.Errorf("%w: the time-stamp is for another request", formats.ErrTampered)
	}

	return token, nil
}

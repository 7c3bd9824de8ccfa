package signlimit

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"time"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"
)

// Of CRLs, OCSP responses and timestamps, signing limits bound only a time. What they say about a certificate, only the server knows.

// nextUpdateOfCRL reads a TBSCertList (RFC 5280 §5.1).
func nextUpdateOfCRL(tbs []byte) (next time.Time, err error) {
	var this time.Time
	s, ok := only(tbs, tag.SEQUENCE)
	if !ok || !skip(&s, tag.INTEGER, tag.SEQUENCE, tag.SEQUENCE) || !readTime(&s, &this) || !readTime(&s, &next) {
		return next, errors.New("the TBSCertList is malformed, or has no nextUpdate")
	}

	// Of two CRLs, clients keep the CRL with the later thisUpdate, so thisUpdate is bounded too.
	return later(this, next), nil
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (a *CA) evaluateCRL(next time.Time, clock Clock) misfit {
	switch {
	case a == nil:
		return misfit{part: partKind}
	case clock.isTooLate(next, a.CRLValidity):
		return misfit{part: partEnd}
	}
	return fits
}

// nextUpdateOfOCSP returns the latest time in the responses of a ResponseData (RFC 6960 §4.2.1). Each must have a nextUpdate, because some
// clients accept a response without it for ever.
func nextUpdateOfOCSP(data []byte) (latest time.Time, err error) {
	malformed := errors.New("the ResponseData is malformed, or has a response without a nextUpdate")

	var responder, responses cryptobyte.String
	var choice tag.Tag
	s, ok := only(data, tag.SEQUENCE)
	hasResponder := ok && s.SkipOptionalASN1(explicit(0)) && s.ReadAnyASN1(&responder, &choice)
	if !hasResponder || !s.SkipASN1(tag.GeneralizedTime) || !s.ReadASN1(&responses, tag.SEQUENCE) {
		return latest, malformed
	}

	for !responses.Empty() {
		var single, status, field cryptobyte.String
		var this, next time.Time
		hasStatus := responses.ReadASN1(&single, tag.SEQUENCE) && single.SkipASN1(tag.SEQUENCE) && single.ReadAnyASN1(&status, &choice)
		hasTimes := single.ReadASN1GeneralizedTime(&this) && single.ReadASN1(&field, explicit(0)) && field.ReadASN1GeneralizedTime(&next)
		if !hasStatus || !hasTimes {
			return latest, malformed
		}
		latest = later(latest, later(this, next))
	}
	return latest, nil
}

func (a *OCSP) evaluate(next time.Time, clock Clock) misfit {
	switch {
	case a == nil:
		return misfit{part: partKind}
	case clock.isTooLate(next, a.Validity):
		return misfit{part: partEnd}
	}
	return fits
}

// timeOfStamp returns the genTime of a TSTInfo (RFC 3161 §2.4.2), if that is the content which the signed attributes name.
func timeOfStamp(attributes, info []byte) (time.Time, error) {
	if !isDigestOf(MessageDigest(attributes), info) {
		return time.Time{}, errors.New("a timestamp must come with its TSTInfo")
	}

	// The time follows the version, the policy, the imprint and the serial. Unlike the time in a certificate, it may have a fraction.
	var text cryptobyte.String
	s, ok := only(info, tag.SEQUENCE)
	if !ok || !skip(&s, tag.INTEGER, tag.OBJECT_IDENTIFIER, tag.SEQUENCE, tag.INTEGER) || !s.ReadASN1(&text, tag.GeneralizedTime) {
		return time.Time{}, errors.New("the TSTInfo is malformed")
	}
	at, err := time.Parse("20060102150405Z", string(text))
	if err != nil {
		return at, errors.New("the time of the TSTInfo is malformed")
	}
	return at, nil
}

var oidMessageDigest = mustOID("1.2.840.113549.1.9.4")

// MessageDigest returns the message digest of CMS signed attributes (RFC 5652 §11.2), or nil.
func MessageDigest(attributes []byte) []byte {
	set, _ := only(attributes, tag.SET)
	for {
		var one cryptobyte.String
		var id oid
		if !set.ReadASN1(&one, tag.SEQUENCE) || !readOID(&one, &id) {
			return nil
		}

		if values, ok := only(one, tag.SET); ok && id == oidMessageDigest {
			digest, _ := only(values, tag.OCTET_STRING)
			return digest
		}
	}
}

func isDigestOf(digest, content []byte) bool {
	short := sha256.Sum256(content)
	middle := sha512.Sum384(content)
	long := sha512.Sum512(content)
	return bytes.Equal(digest, short[:]) || bytes.Equal(digest, middle[:]) || bytes.Equal(digest, long[:])
}

func (a *Timestamps) evaluate(at time.Time, clock Clock) misfit {
	switch {
	case a == nil:
		return misfit{part: partKind}
	case clock.isTooEarly(at, a.Distance) || clock.isTooLate(at, a.Distance):
		return misfit{part: partStart}
	}
	return fits
}

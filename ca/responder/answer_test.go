package responder

import (
	"bytes"
	"crypto/mldsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"

	"chancery/ca"
	"chancery/internal/crlentry"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// ecdsaWithSHA256 is an AlgorithmIdentifier (RFC 5758 §3.2).
var ecdsaWithSHA256 = []byte("\x30\x0a\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x02")

func newIssuer(t *testing.T) *issuer {
	cert := csrtest.NewExternalCA(signedAt).Cert
	hashed, err := issuerHashes(cert)
	if err != nil {
		t.Fatal(err)
	}
	return &issuer{ca.OCSPIssuer{Certificate: cert}, &issuerState{hashed: hashed}}
}

// unsignedResponse encodes the status of a serial, and reads it as a client does that verifies nothing.
func unsignedResponse(t *testing.T, serial []byte, state ca.SerialState) *ocsp.Response {
	t.Helper()
	is := newIssuer(t)
	d := ocspData{
		certs: []certID{is.certID(serial)}, states: []ca.SerialState{state}, responder: is.Certificate,
		produced: signedAt, this: signedAt, next: signedAt.Add(time.Hour), cutoff: signedAt.AddDate(-5, 0, 0),
	}

	tbs, err := d.tbs()
	expect.ErrorIs(t, "encoding", err, nil)
	der, err := assembleOCSP(tbs, ecdsaWithSHA256, []byte{0}, nil)
	expect.ErrorIs(t, "assembling", err, nil)
	response, err := ocsp.ParseResponse(der, nil)
	if err != nil {
		t.Fatal(err)
	}
	return response
}

func TestResponseHasTheArchiveCutoffAndTheDateOfACompromise(t *testing.T) {
	cutoff := pkix.Extension{Id: oidArchiveCutoff, Value: []byte("\x18\x0f20210101000000Z")}
	invalidity := pkix.Extension{Id: crlentry.OIDInvalidityDate, Value: []byte("\x18\x0f20251231000000Z")}
	compromise := &ca.Revocation{Reason: ca.KeyCompromise, At: signedAt, Since: signedAt.AddDate(0, 0, -1)}
	expired := signedAt.Add(-time.Second)

	for name, c := range map[string]struct {
		state ca.SerialState
		want  []pkix.Extension
	}{
		"a valid certificate":    {ca.SerialState{Issued: true, Ends: signedAt}, nil},
		"an expired certificate": {ca.SerialState{Issued: true, Ends: expired}, []pkix.Extension{cutoff}},
		"a compromise":           {ca.SerialState{Issued: true, Ends: signedAt, Revoked: compromise}, []pkix.Extension{invalidity}},
		"both":                   {ca.SerialState{Issued: true, Ends: expired, Revoked: compromise}, []pkix.Extension{cutoff, invalidity}},
	} {
		expect.Equal(t, "the extensions of "+name, unsignedResponse(t, []byte{1}, c.state).Extensions, c.want)
	}
}

func TestSerialOfAPresignedResponseIsPositive(t *testing.T) {
	for _, serial := range []byte{0x7f, 0x80} {
		expect.Equal(t, "the serial", unsignedResponse(t, []byte{serial}, ca.SerialState{}).SerialNumber.Int64(), int64(serial))
	}
}

func TestCertificateWithAMalformedKeyNamesNoResponderOrIssuer(t *testing.T) {
	malformed := &x509.Certificate{RawSubjectPublicKeyInfo: []byte{1}}

	_, err := ocspData{responder: malformed}.tbs()
	expect.Error(t, "tbs", err, "no SubjectPublicKeyInfo")
	_, err = issuerHashes(malformed)
	expect.Error(t, "issuerHashes", err, "no SubjectPublicKeyInfo")
}

func TestResponderCertificateIsVerifiedOnce(t *testing.T) {
	is := newIssuer(t)
	_, err := is.checkResponder(newIssuer(t).Certificate.Raw)
	expect.Error(t, "a certificate of another CA", err, "verification failure")

	first, err := is.checkResponder(is.Certificate.Raw)
	expect.ErrorIs(t, "a certificate of the issuer", err, nil)
	second, _ := is.checkResponder(is.Certificate.Raw)
	expect.Equal(t, "whether it is remembered", first == second, true)
}

func TestLongResponseWithAnUnreadableCertificateIsRefused(t *testing.T) {
	sequence := []byte{0x30, 0}
	der, err := assembleOCSP(sequence, ecdsaWithSHA256, make([]byte, 2*mldsa.MLDSA44SignatureSize), sequence)
	expect.ErrorIs(t, "assembling", err, nil)

	_, err = ocspData{certs: []certID{{serial: []byte{1}}}}.readBack(der, nil)
	expect.Error(t, "readBack", err, "reading it back: asn1")
}

func TestCacheEvictsOnlyAboveItsSize(t *testing.T) {
	var cache ocspCache
	half := &cachedAnswer{answer: &Answer{DER: make([]byte, ocspCacheSize/2-1)}}

	for _, key := range []string{"a", "a", "b"} {
		cache.put(key, half)
	}
	expect.Equal(t, "the entries and bytes of a full cache", []int{len(cache.entries), cache.size}, []int{2, ocspCacheSize})

	cache.put("c", half)
	expect.Equal(t, "the entries and bytes after one more", []int{len(cache.entries), cache.size}, []int{2, ocspCacheSize})
	expect.Equal(t, "whether the newest is kept", cache.get("c") == half, true)
}

func TestWarningIsRepeatedAfterAMinute(t *testing.T) {
	var log strings.Builder
	var now time.Time
	r := New(Config{Log: slog.New(slog.NewTextHandler(&log, nil)), Now: func() time.Time { return now }})

	for _, step := range []struct {
		after time.Duration
		want  int
	}{{0, 1}, {time.Minute - 1, 1}, {time.Minute, 2}} {
		now = signedAt.Add(step.after)
		r.warn("no HSM")
		expect.Equal(t, fmt.Sprint("the warnings after ", step.after), strings.Count(log.String(), "no HSM"), step.want)
	}
}

// singleRequest is a Request, and tbsRequest a TBSRequest (RFC 6960 §4.1.1).
type (
	singleRequest struct {
		CertID     asn1.RawValue
		Extensions []pkix.Extension `asn1:"explicit,tag:0,optional"`
	}
	tbsRequest struct {
		List       []singleRequest
		Extensions []pkix.Extension `asn1:"explicit,tag:2,optional"`
	}
)

func TestRequestIsAcceptedUpToEachLimit(t *testing.T) {
	is := newIssuer(t)
	encode := func(serial []byte, ofCertificate, ofRequest []pkix.Extension) []byte {
		one := singleRequest{asn1.RawValue{FullBytes: is.certID(serial).raw}, ofCertificate}
		der, err := asn1.Marshal([]tbsRequest{{[]singleRequest{one}, ofRequest}})
		expect.ErrorIs(t, "encoding", err, nil)
		return der
	}
	parse := func(der []byte) error {
		_, err := parseOCSPRequest(der)
		return err
	}
	withExtension := func(id asn1.ObjectIdentifier, size int) []byte {
		return encode([]byte{1}, nil, []pkix.Extension{{Id: id, Value: make([]byte, size)}})
	}
	withNonce := func(size int) error { return parse(withExtension([]int{1, 3, 6, 1, 5, 5, 7, 48, 1, 2}, size)) }
	unknown := asn1.ObjectIdentifier{1, 2, 3}

	expect.Boundary(t, "the shortest nonce", 1, 0, withNonce)
	expect.Boundary(t, "the longest nonce", maxOCSPNonce, maxOCSPNonce+1, withNonce)
	expect.Boundary(t, "the length of a serial", 20, 21, func(n int) error { return parse(encode(bytes.Repeat([]byte{1}, n), nil, nil)) })
	expect.Boundary(t, "a critical extension of one certificate", false, true, func(critical bool) error {
		return parse(encode([]byte{1}, []pkix.Extension{{Id: unknown, Critical: critical}}, nil))
	})

	overhead := len(withExtension(unknown, 1000)) - 1000
	expect.Boundary(t, "the size", MaxRequest, MaxRequest+1, func(n int) error { return parse(withExtension(unknown, n-overhead)) })
}

func TestPresignedCertIDIsTheOneThatClientsSend(t *testing.T) {
	is := newIssuer(t)
	request, err := ocsp.CreateRequest(is.Certificate, is.Certificate, nil)
	expect.ErrorIs(t, "CreateRequest", err, nil)

	expect.Contains(t, "the request", string(request), string(is.certID(is.Certificate.SerialNumber.Bytes()).raw))
}

func TestEndOfATurnWakesThoseWhoWait(t *testing.T) {
	var cache ocspCache
	first, isMine := cache.takeTurn("a")
	awaited, isMineToo := cache.takeTurn("a")
	expect.Equal(t, "who has the turn", []bool{isMine, isMineToo}, []bool{true, false})

	cache.endTurn("a", first)
	select {
	case <-awaited.done:
	default:
		t.Error("the second caller still waits")
	}
}

package check

import (
	"bytes"
	"crypto/x509"
	"errors"
	"strconv"
	"strings"
	"time"
)

// Certificates and CRLs are parsed by hand, and only as far as needed: there may be a million of them, or as many entries in
// one, and crypto/x509 would allocate objects for all of them.

var errDER = errors.New("it is not DER of the expected kind")

// The tags of X.690 §8 that occur here.
const (
	tagBoolean     = 0x01
	tagInteger     = 0x02
	tagBitString   = 0x03
	tagOctets      = 0x04
	tagOID         = 0x06
	tagSequence    = 0x30
	tagSet         = 0x31
	tagUTCTime     = 0x17
	tagGeneralized = 0x18
)

// element takes the first DER element off b: its tag, its contents, and all of its bytes.
func element(b []byte) (tag byte, inner, whole, rest []byte, err error) {
	if len(b) < 2 || b[0]&0x1f == 0x1f {
		return 0, nil, nil, nil, errDER
	}

	head, n := 2, int(b[1])
	if n >= 0x80 { // long form
		octets := n & 0x7f
		if octets == 0 || octets > 4 || len(b) < 2+octets {
			return 0, nil, nil, nil, errDER
		}
		n = 0
		for _, c := range b[2 : 2+octets] {
			n = n<<8 | int(c)
		}
		head += octets
	}

	if n > len(b)-head {
		return 0, nil, nil, nil, errDER
	}

	return b[0], b[head : head+n], b[:head+n], b[head+n:], nil
}

// reader goes through the elements of a sequence; the first error is sticky.
type reader struct {
	b   []byte
	err error
}

// next returns the next element, which must have the given tag.
func (r *reader) next(want byte) (inner, whole []byte) {
	if r.err != nil {
		return nil, nil
	}
	tag, inner, whole, rest, err := element(r.b)
	if err != nil || tag != want {
		r.err = errDER
		return nil, nil
	}
	r.b = rest
	return inner, whole
}

// nextIs reports whether an element with the given tag comes next.
func (r *reader) nextIs(tag byte) bool { return r.err == nil && len(r.b) > 0 && r.b[0] == tag }

// time reads UTCTime or GeneralizedTime (RFC 5280 §4.1.2.5), in seconds since 1970.
func (r *reader) time() int64 {
	tag, layout := byte(tagUTCTime), "060102150405Z"
	if r.nextIs(tagGeneralized) {
		tag, layout = tagGeneralized, "20060102150405Z"
	}

	inner, _ := r.next(tag)
	if r.err != nil || len(inner) != len(layout) || inner[len(inner)-1] != 'Z' {
		r.err = errDER
		return 0
	}

	var v [7]int // century and year, or year; then the rest
	digits := inner[:len(inner)-1]
	for i := 0; i < len(digits); i += 2 {
		a, b := digits[i]-'0', digits[i+1]-'0'
		if a > 9 || b > 9 {
			r.err = errDER
			return 0
		}
		v[i/2] = int(a)*10 + int(b)
	}

	year, f := v[0]*100+v[1], v[2:]
	if tag == tagUTCTime {
		year, f = v[0]+1900, v[1:]
		if v[0] < 50 {
			year += 100
		}
	}

	return time.Date(year, time.Month(f[0]), f[1], f[2], f[3], f[4], 0, time.UTC).Unix()
}

// serialOf drops the zero that keeps an INTEGER positive.
func serialOf(v []byte) []byte {
	if len(v) > 1 && v[0] == 0 {
		return v[1:]
	}
	return v
}

// signed is SEQUENCE { tbs, algorithm, signature }: RFC 5280 §4.1.1, §5.1.1.
type signed struct{ tbs, inner, algorithm, signature []byte }

func readSigned(der []byte) (s signed, err error) {
	outer := reader{b: der}
	body, _ := outer.next(tagSequence)
	if outer.err != nil || len(outer.b) > 0 {
		return s, errDER
	}

	r := reader{b: body}
	s.inner, s.tbs = r.next(tagSequence)
	_, s.algorithm = r.next(tagSequence)
	s.signature, _ = r.next(tagBitString)
	if r.err != nil || len(r.b) > 0 || len(s.signature) < 1 || s.signature[0] != 0 {
		return s, errDER
	}

	s.signature = s.signature[1:]
	return s, nil
}

// certificate holds the certificate fields that are checked (RFC 5280 §4.1).
type certificate struct {
	signed
	serial, issuer, subject, spki []byte
	starts, ends                  int64  // notBefore and notAfter, seconds since 1970
	ca                            bool   // RFC 5280 §4.2.1.9
	lastCA                        bool   // its path length is 0
	constrained                   bool   // RFC 5280 §4.2.1.10
	names                         int    // subject alternative names, RFC 5280 §4.2.1.6
	altNames                      []byte // their elements
	shard                         uint64 // the shard that its CRL distribution points name, RFC 5280 §4.2.1.13
}

// isBriefCA reports whether the certificate is all that the standing approval of a PKI mount can give.
func (c certificate) isBriefCA() bool {
	return c.lastCA && c.constrained && c.ends-c.starts <= 31*24*60*60
}

func readCertificate(der []byte) (c certificate, err error) {
	if c.signed, err = readSigned(der); err != nil {
		return c, err
	}

	r := reader{b: c.inner}
	if r.nextIs(0xa0) { // version
		r.next(0xa0)
	}

	serial, _ := r.next(tagInteger)
	r.next(tagSequence) // signature
	_, c.issuer = r.next(tagSequence)
	validity, _ := r.next(tagSequence)
	_, c.subject = r.next(tagSequence)
	_, c.spki = r.next(tagSequence)
	v := reader{b: validity, err: r.err}
	c.starts = v.time()
	c.ends, c.serial = v.time(), serialOf(serial)

	for _, unique := range []byte{0x81, 0x82} { // issuerUniqueID, subjectUniqueID
		if r.nextIs(unique) {
			r.next(unique)
		}
	}

	if r.nextIs(0xa3) {
		inner, _ := r.next(0xa3)
		r.err = extensions(inner, func(id, value []byte) {
			ext := reader{b: value}
			switch string(id) {
			case "\x55\x1d\x1f": // id-ce-cRLDistributionPoints
				points, _ := ext.next(tagSequence)
				for p := (reader{b: points, err: ext.err}); len(p.b) > 0 && p.err == nil; {
					point, _ := p.next(tagSequence)
					if n, ok := shardOf(point); ok && c.shard == 0 {
						c.shard = n
					}
				}
			case "\x55\x1d\x13": // id-ce-basicConstraints
				b, _ := ext.next(tagSequence)
				c.ca = bytes.HasPrefix(b, []byte{tagBoolean, 1}) && len(b) > 2 && b[2] != 0
				c.lastCA = c.ca && bytes.Equal(b[3:], []byte{tagInteger, 1, 0})
			case "\x55\x1d\x1e": // id-ce-nameConstraints
				c.constrained = true
			case "\x55\x1d\x11": // id-ce-subjectAltName
				names, _ := ext.next(tagSequence)
				c.altNames = names
				for len(names) > 0 && ext.err == nil {
					_, _, _, names, ext.err = element(names)
					c.names++
				}
			}
		})
	}

	if r.err != nil || len(r.b) > 0 || v.err != nil || len(v.b) > 0 {
		return c, errDER
	}

	return c, nil
}

// shardOf reads the shard that the URL of a DistributionPoint or issuingDistributionPoint
// names: …/crl/ISSUER.crl is 0, …/crl/ISSUER/N.crl is N.
func shardOf(point []byte) (shard uint64, ok bool) {
	r := reader{b: point}
	name, _ := r.next(0xa0)
	r = reader{b: name, err: r.err}
	full, _ := r.next(0xa0)
	for names := (reader{b: full, err: r.err}); len(names.b) > 0 && names.err == nil; {
		if !names.nextIs(0x86) { // uniformResourceIdentifier
			_, _, _, names.b, names.err = element(names.b)
			continue
		}

		url, _ := names.next(0x86)
		_, path, found := strings.Cut(string(url), "/crl/")
		path, crl := strings.CutSuffix(path, ".crl")
		_, number, sharded := strings.Cut(path, "/")
		if found && crl && !sharded {
			return 0, true
		}
		if n, err := strconv.ParseUint(number, 10, 63); found && crl && err == nil && strconv.FormatUint(n, 10) == number {
			return n, true
		}
	}

	return 0, false
}

// extensions calls fn for each extension in a list: OID and value (RFC 5280 §4.1.2.9).
func extensions(b []byte, fn func(id, value []byte)) error {
	outer := reader{b: b}
	list, _ := outer.next(tagSequence)
	for l := (reader{b: list, err: outer.err}); len(l.b) > 0; {
		ext, _ := l.next(tagSequence)
		e := reader{b: ext, err: l.err}
		id, _ := e.next(tagOID)
		if e.nextIs(tagBoolean) {
			e.next(tagBoolean)
		}

		value, _ := e.next(tagOctets)
		if e.err != nil {
			return errDER
		}
		fn(id, value)
	}

	return outer.err
}

// crl holds the CRL fields that are checked (RFC 5280 §5.1).
type crl struct {
	signed
	issuer []byte
	this   int64
	number []byte // RFC 5280 §5.2.3; nil if there is none
	base   []byte // of a delta CRL, RFC 5280 §5.2.4
	shard  uint64 // the shard that the CRL says it is for, RFC 5280 §5.2.5
	named  bool   // the CRL names a shard
	list   []byte // the entries
}

func readCRL(der []byte) (c crl, err error) {
	if c.signed, err = readSigned(der); err != nil {
		return c, err
	}

	r := reader{b: c.inner}
	r.next(tagInteger) // version
	r.next(tagSequence)
	_, c.issuer = r.next(tagSequence)
	c.this = r.time()

	if r.nextIs(tagUTCTime) || r.nextIs(tagGeneralized) {
		r.time()
	}
	if r.nextIs(tagSequence) {
		c.list, _ = r.next(tagSequence)
	}

	if r.nextIs(0xa0) {
		inner, _ := r.next(0xa0)
		r.err = extensions(inner, func(id, value []byte) {
			v := reader{b: value}
			switch string(id) {
			case "\x55\x1d\x14": // id-ce-cRLNumber
				number, _ := v.next(tagInteger)
				c.number = serialOf(number)
			case "\x55\x1d\x1b": // id-ce-deltaCRLIndicator
				number, _ := v.next(tagInteger)
				c.base = serialOf(number)
			case "\x55\x1d\x1c": // id-ce-issuingDistributionPoint
				point, _ := v.next(tagSequence)
				c.shard, c.named = shardOf(point)
			}
		})
	}

	if r.err != nil || len(r.b) > 0 {
		return c, errDER
	}

	return c, nil
}

// entries calls fn for each entry of the CRL.
func (c crl) entries(fn func(crlEntry)) error {
	for list := (reader{b: c.list}); len(list.b) > 0; {
		entry, _ := list.next(tagSequence)
		e := reader{b: entry, err: list.err}
		serial, _ := e.next(tagInteger)
		out := crlEntry{serial: serialOf(serial), date: e.time()}

		var invalidity reader
		if e.nextIs(tagSequence) {
			_, all := e.next(tagSequence)
			e.err = extensions(all, func(id, value []byte) {
				switch string(id) {
				case "\x55\x1d\x15": // id-ce-cRLReasons
					out.free = out.free || string(value) == "\x0a\x01\x08"
				case "\x55\x1d\x18": // id-ce-invalidityDate
					invalidity.b = value
					out.invalid = invalidity.time()
				}
			})
		}

		if e.err != nil || invalidity.err != nil {
			return errDER
		}
		fn(out)
	}

	return nil
}

// crlEntry is an entry of a CRL. Its times are in seconds since 1970.
type crlEntry struct {
	serial  []byte
	free    bool // the entry ends a hold, as on a delta CRL
	date    int64
	invalid int64 // the invalidity date (RFC 5280 §5.3.2), or 0
}

// algorithms are the algorithms that issuers sign with, by the OID (RFC 5758, RFC 4055, RFC 8410, RFC 9881).
var algorithms = []struct {
	oid string
	alg x509.SignatureAlgorithm
}{
	{"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x02", x509.ECDSAWithSHA256},
	{"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x03", x509.ECDSAWithSHA384},
	{"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x04", x509.ECDSAWithSHA512},
	{"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0b", x509.SHA256WithRSA},
	{"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0c", x509.SHA384WithRSA},
	{"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0d", x509.SHA512WithRSA},
	{"\x06\x03\x2b\x65\x70", x509.PureEd25519},
	{"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x03\x11", x509.MLDSA44},
	{"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x03\x12", x509.MLDSA65},
	{"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x03\x13", x509.MLDSA87},
}

// pss are the hashes that appear in the parameters of RSASSA-PSS.
var pss = []struct {
	oid string
	alg x509.SignatureAlgorithm
}{
	{"\x60\x86\x48\x01\x65\x03\x04\x02\x01", x509.SHA256WithRSAPSS},
	{"\x60\x86\x48\x01\x65\x03\x04\x02\x02", x509.SHA384WithRSAPSS},
	{"\x60\x86\x48\x01\x65\x03\x04\x02\x03", x509.SHA512WithRSAPSS},
}

// verifiedBy reports whether the key of a certificate made the signature.
func (s signed) verifiedBy(c *x509.Certificate) bool {
	alg := x509.UnknownSignatureAlgorithm
	inner, _ := (&reader{b: s.algorithm}).next(tagSequence)
	for _, a := range algorithms {
		if bytes.HasPrefix(inner, []byte(a.oid)) {
			alg = a.alg
		}
	}

	if bytes.HasPrefix(inner, []byte("\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a")) {
		for _, a := range pss {
			if bytes.Contains(inner, []byte(a.oid)) {
				alg = a.alg
			}
		}
	}

	return c.CheckSignature(alg, s.tbs, s.signature) == nil
}

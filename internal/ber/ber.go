// Package ber turns BER, which programs write when they stream CMS, into DER.
package ber

import (
	"errors"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"
)

// maxDepth bounds how deeply BER may be nested. SignedData with its certificates needs about 16.
const maxDepth = 40

var errBER = errors.New("not valid BER")

// Indefinite reports whether an encoding begins with an indefinite length (X.690 §8.1.3.6). Programs that write a signature
// as a stream do so; DER never does.
func Indefinite(b []byte) bool { return len(b) > 1 && b[1] == 0x80 }

// ToDER returns the first element of BER in DER, and what follows it: lengths become definite, and constructed strings are
// joined.
func ToDER(in []byte) (der, rest []byte, err error) { return toDER(in, maxDepth) }

func toDER(in []byte, depth int) (der, rest []byte, err error) {
	if depth == 0 || len(in) < 2 || in[0]&0x1f == 0x1f { // tags above 30 do not occur in CMS
		return nil, nil, errBER
	}

	t, constructed := tag.Tag(in[0]), in[0]&0x20 != 0
	open := Indefinite(in)
	var body []byte
	if open {
		body = in[2:]
	} else if body, rest, err = definite(in); err != nil {
		return nil, nil, err
	}

	if !constructed {
		if open {
			return nil, nil, errBER
		}
		der, err = Element(t, body)
		return der, rest, err
	}

	var content []byte
	for {
		if open && len(body) >= 2 && body[0] == 0 && body[1] == 0 { // end-of-contents
			rest = body[2:]
			break
		}
		if !open && len(body) == 0 {
			break
		}

		var part []byte
		if part, body, err = toDER(body, depth-1); err != nil {
			return nil, nil, err
		}

		if t == tag.OCTET_STRING.Constructed() {
			s := cryptobyte.String(part)
			if !s.ReadASN1((*cryptobyte.String)(&part), tag.OCTET_STRING) {
				return nil, nil, errBER
			}
		}

		content = append(content, part...)
	}

	if t == tag.OCTET_STRING.Constructed() {
		t = tag.OCTET_STRING
	}

	der, err = Element(t, content)
	return der, rest, err
}

// definite splits an element of known length from what follows it.
func definite(in []byte) (body, rest []byte, err error) {
	length, head := int(in[1]), 2
	if length > 0x80 {
		n := length & 0x7f
		if n > 4 || len(in) < 2+n {
			return nil, nil, errBER
		}
		length, head = 0, 2+n
		for _, b := range in[2 : 2+n] {
			length = length<<8 | int(b)
		}
	}

	if length < 0 || length > len(in)-head {
		return nil, nil, errBER
	}

	return in[head : head+length], in[head+length:], nil
}

// Element encodes one element in DER.
func Element(t tag.Tag, content []byte) ([]byte, error) {
	var b cryptobyte.Builder
	b.AddASN1(t, func(b *cryptobyte.Builder) { b.AddBytes(content) })
	return b.Bytes()
}

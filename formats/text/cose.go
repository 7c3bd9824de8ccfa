package text

import (
	"bytes"
	"fmt"
	"os"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"chancery/formats"
	"chancery/internal/signedtext"
)

// COSE signs small files as a COSE_Sign1 (RFC 9052 §4.2), with the file in it, or without if the signature must be detached.
// Its option "contentType" is the file's media type; the default is application/octet-stream.
type COSE struct{}

// Name returns "cose".
func (COSE) Name() string { return "cose" }

// Detect recognizes signed files by their usual ending.
func (COSE) Detect(_ []byte, name string) bool { return strings.HasSuffix(name, ".cose") }

const (
	fieldAlgorithm   = "algorithm"
	fieldContentType = "contentType"
)

// Labels of headers (RFC 9052 §3.1, RFC 9360 §2).
const (
	labelAlgorithm = 1
	labelCritical  = 2
	labelChain     = 33
)

const tagSign1 = 18

// sign1 is a COSE_Sign1.
type sign1 struct {
	_           struct{} `cbor:",toarray"`
	Protected   []byte
	Unprotected map[int]cbor.RawMessage
	Payload     []byte // nil: detached
	Signature   []byte
}

// reader accepts only unambiguous CBOR, and no more of it than such a signature needs.
var reader = func() cbor.DecMode {
	m, err := cbor.DecOptions{
		DupMapKey: cbor.DupMapKeyEnforcedAPF, IndefLength: cbor.IndefLengthForbidden,
		MaxNestedLevels: 8, MaxArrayElements: 64, MaxMapPairs: 64,
	}.DecMode()
	if err != nil {
		panic(err) // the options are fixed
	}
	return m
}()

// Prepare reads the file.
func (c COSE) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	a, err := checkOptions(o, c.Name(), fieldContentType)
	if err != nil {
		return nil, err
	}

	payload, err := readAll(f, MaxPayload)
	if err != nil {
		return nil, err
	}

	contentType := o.Fields[fieldContentType]
	if contentType == "" {
		contentType = "application/octet-stream"
	}

	protected, err := signedtext.COSEProtected(a.cose, contentType)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", formats.ErrUnsupported, err)
	}

	statement, err := payloadStatement(c.Name(), o, payload, map[string]string{fieldAlgorithm: a.jws, fieldContentType: contentType})
	if err != nil {
		return nil, err
	}
	text, err := c.text(statement)
	if err != nil {
		return nil, err
	}

	return &prepared{statement, text, o.Signer.PublicKey, ".cose", func(signature []byte) ([]byte, error) {
		value, err := toFixedSize(signature, o.Signer.PublicKey)
		if err != nil {
			return nil, err
		}

		chain, err := cbor.Marshal(o.Signer.Raw)
		if err != nil {
			return nil, err
		}

		s := sign1{Protected: protected, Unprotected: map[int]cbor.RawMessage{labelChain: chain}, Signature: value}
		if !o.Detached {
			s.Payload = append([]byte{}, payload...) // empty, and not nil
		}

		return cbor.Marshal(cbor.Tag{Number: tagSign1, Content: s})
	}}, nil
}

// coseAlgorithms maps the names in statements to COSE numbers.
var coseAlgorithms = map[string]int{"RS256": signedtext.COSERS256, "ES256": signedtext.COSEES256, "ES384": signedtext.COSEES384}

// Frame returns the Sig_structure.
func (c COSE) Frame(s formats.Statement) (formats.Frame, error) { return c.text(s) }

func (c COSE) text(s formats.Statement) (*formats.Text, error) {
	payload, err := payloadOf(s, c.Name(), fieldAlgorithm, fieldContentType)
	if err != nil {
		return nil, err
	}
	protected, err := signedtext.COSEProtected(coseAlgorithms[s.Fields[fieldAlgorithm]], s.Fields[fieldContentType])
	if err != nil {
		return nil, fmt.Errorf("%w: %v", formats.ErrStatement, err)
	}
	return &formats.Text{Kind: formats.COSE, Message: signedtext.COSE(protected, payload)}, nil
}

// Signatures reads a signed file, or a signature and the file beside it.
func (c COSE) Signatures(f *os.File, detached []byte) ([]formats.Signature, error) {
	text, payload, err := open(f, detached)
	if err != nil {
		return nil, err
	}

	var s sign1
	body, ok := bytes.CutPrefix(text, []byte{6<<5 | tagSign1})
	if !ok {
		return nil, fmt.Errorf("%w: not a tagged COSE_Sign1", formats.ErrUnsigned)
	}
	if err := reader.Unmarshal(body, &s); err != nil {
		return nil, fmt.Errorf("%w: COSE_Sign1: %v", formats.ErrMalformed, err)
	}

	algorithm, err := s.algorithm()
	if err != nil {
		return nil, err
	}

	ders, err := s.chain()
	if err != nil {
		return nil, err
	}

	chain, key, err := chainOf(ders...)
	if err != nil {
		return nil, err
	}
	if a, err := algorithmOf(key); key != nil && (err != nil || a.cose != algorithm) {
		return nil, fmt.Errorf("%w: COSE algorithm %d is not that of the signer's key", formats.ErrMalformed, algorithm)
	}

	value, err := fromFixedSize(s.Signature, algorithm != signedtext.COSERS256)
	if err != nil {
		return nil, err
	}

	over := s.Payload
	if over == nil {
		if payload == nil {
			return nil, fmt.Errorf("%w: the COSE signature is detached: give it together with the file that it signs", formats.ErrUnsigned)
		}
		over = payload
	}

	one := checkedSignature(&formats.Text{Kind: formats.COSE, Message: signedtext.COSE(s.Protected, over)}, value, key, chain...)
	if one.Err == nil {
		one.Err = checkSameContent(payload, over)
	}

	return []formats.Signature{one}, nil
}

// algorithm reads the protected header. Critical headers are not supported.
func (s sign1) algorithm() (int, error) {
	var header map[int]cbor.RawMessage
	if err := reader.Unmarshal(s.Protected, &header); err != nil {
		return 0, fmt.Errorf("%w: protected header: %v", formats.ErrMalformed, err)
	}

	var a int
	if err := reader.Unmarshal(header[labelAlgorithm], &a); err != nil || header[labelCritical] != nil {
		return 0, fmt.Errorf("%w: the protected header needs an algorithm, and no critical headers are supported", formats.ErrUnsupported)
	}

	for _, known := range coseAlgorithms {
		if a == known {
			return a, nil
		}
	}

	return 0, fmt.Errorf("%w: COSE algorithm %d; ES256, ES384 and RS256 are supported", formats.ErrUnsupported, a)
}

// chain reads x5chain: one certificate or an array of them.
func (s sign1) chain() ([][]byte, error) {
	raw := s.Unprotected[labelChain]
	if raw == nil {
		return nil, nil
	}

	var one []byte
	if reader.Unmarshal(raw, &one) == nil {
		return [][]byte{one}, nil
	}

	var all [][]byte
	if err := reader.Unmarshal(raw, &all); err != nil {
		return nil, fmt.Errorf("%w: COSE x5chain: %v", formats.ErrMalformed, err)
	}

	return all, nil
}

package text

import (
	"bytes"
	"encoding/json/v2"
	"fmt"
	"os"

	"chancery/formats"
	"chancery/internal/signedtext"
)

// DSSE puts a payload into an envelope with its signature (DSSE v1 of secure-systems-lab). The payload
// is one of two:
//
//   - the file itself, if it is small: a statement of in-toto, or what the option "payloadType" says;
//   - with the option "predicateType", a new statement of in-toto about the file, which may have any
//     size. The option "predicate" is what it says, a JSON object; the default is empty.
//
// The kind of payload is never guessed from the file: its supplier would then control what we attest.
type DSSE struct{}

// Sigstore makes the same signature, in a bundle that has the signer's certificate too and that
// cosign reads (version 0.3).
type Sigstore struct{}

const (
	fieldPayloadType = "payloadType"
	inToto           = "application/vnd.in-toto+json"
	bundleType       = "application/vnd.dev.sigstore.bundle.v0.3+json"
)

// Name returns "dsse".
func (DSSE) Name() string { return "dsse" }

// Name returns "sigstore".
func (Sigstore) Name() string { return "sigstore" }

// Detect recognizes in-toto statements, and envelopes.
func (DSSE) Detect(head []byte, _ string) bool {
	return bytes.HasPrefix(bytes.TrimSpace(head), []byte("{")) && !(Sigstore{}).Detect(head, "") &&
		(bytes.Contains(head, []byte(`"https://in-toto.io/Statement/`)) || bytes.Contains(head, []byte(`"payloadType"`)))
}

// Detect recognizes bundles by the type that they begin with.
func (Sigstore) Detect(head []byte, _ string) bool {
	return bytes.Contains(head, []byte(`"application/vnd.dev.sigstore.bundle`))
}

// envelope is the JSON of DSSE. bytes appear in base64.
type envelope struct {
	Payload     []byte              `json:"payload"`
	PayloadType string              `json:"payloadType"`
	Signatures  []envelopeSignature `json:"signatures"`
}

// envelopeSignature has no keyid: cosign skips signatures whose keyid is not the keyid that it expects, and programs do not agree on how to
// compute a keyid.
type envelopeSignature struct {
	Sig []byte `json:"sig"`
}

// bundle is the JSON of sigstore's Bundle message, as far as it is used here.
type bundle struct {
	MediaType string   `json:"mediaType"`
	Material  material `json:"verificationMaterial"`
	Envelope  envelope `json:"dsseEnvelope"`
}

type material struct {
	Certificate struct {
		Raw []byte `json:"rawBytes"`
	} `json:"certificate"`
}

// Prepare reads the file.
func (d DSSE) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	return prepareDSSE(d.Name(), f, o, ".dsse.json", func(e envelope) any { return e })
}

// Prepare reads the file.
func (s Sigstore) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	return prepareDSSE(s.Name(), f, o, ".sigstore.json", func(e envelope) any {
		b := bundle{MediaType: bundleType, Envelope: e}
		b.Material.Certificate.Raw = o.Signer.Raw
		return b
	})
}

func prepareDSSE(format string, f *os.File, o formats.Options, ending string, wrap func(envelope) any) (formats.Prepared, error) {
	if _, err := checkOptions(o, format, fieldPayloadType, fieldPredicateType, fieldPredicate); err != nil {
		return nil, err
	}

	statement, err := describe(format, f, o)
	if err != nil {
		return nil, err
	}

	payloadType, payload, err := content(statement, format)
	if err != nil {
		return nil, err
	}
	text, err := textDSSE(payloadType, payload)
	if err != nil {
		return nil, err
	}

	return &prepared{statement, text, o.Signer.PublicKey, ending, func(signature []byte) ([]byte, error) {
		return json.Marshal(wrap(envelope{payload, payloadType, []envelopeSignature{{signature}}}))
	}}, nil
}

// Frame returns the pre-authentication encoding.
func (d DSSE) Frame(s formats.Statement) (formats.Frame, error) { return frameDSSE(s, d.Name()) }

// Frame returns the pre-authentication encoding.
func (s Sigstore) Frame(st formats.Statement) (formats.Frame, error) {
	return frameDSSE(st, s.Name())
}

func frameDSSE(s formats.Statement, format string) (formats.Frame, error) {
	payloadType, payload, err := content(s, format)
	if err != nil {
		return nil, err
	}
	return textDSSE(payloadType, payload)
}

func textDSSE(payloadType string, payload []byte) (*formats.Text, error) {
	message, err := signedtext.DSSE(payloadType, payload)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", formats.ErrStatement, err)
	}
	return &formats.Text{Kind: formats.DSSE, Message: message}, nil
}

// Signatures reads an envelope. An envelope does not identify its signers: use [Verify] with a key.
func (DSSE) Signatures(f *os.File, detached []byte) ([]formats.Signature, error) {
	text, err := envelopeOf(f, detached)
	if err != nil {
		return nil, err
	}
	var e envelope
	if err := json.Unmarshal(text, &e); err != nil {
		return nil, fmt.Errorf("%w: DSSE envelope: %v", formats.ErrMalformed, err)
	}
	return e.signatures(f, len(detached) > 0)
}

// Signatures reads a bundle.
func (Sigstore) Signatures(f *os.File, detached []byte) ([]formats.Signature, error) {
	text, err := envelopeOf(f, detached)
	if err != nil {
		return nil, err
	}

	var b bundle
	if err := json.Unmarshal(text, &b); err != nil {
		return nil, fmt.Errorf("%w: sigstore bundle: %v", formats.ErrMalformed, err)
	}
	if b.MediaType != bundleType || len(b.Material.Certificate.Raw) == 0 || len(b.Envelope.Signatures) != 1 {
		return nil, fmt.Errorf("%w: a sigstore bundle of version 0.3 with a certificate and one DSSE signature is expected",
			formats.ErrUnsupported)
	}

	return b.Envelope.signatures(f, len(detached) > 0, b.Material.Certificate.Raw)
}

// maxSignatures bounds the work that an envelope can cause.
const maxSignatures = 16

// signatures returns the signatures of an envelope, which accompanies the file or is the file.
func (e envelope) signatures(f *os.File, beside bool, certificates ...[]byte) ([]formats.Signature, error) {
	if len(e.Signatures) == 0 {
		return nil, fmt.Errorf("%w: there is no signature in the envelope", formats.ErrUnsigned)
	}
	if len(e.Signatures) > maxSignatures {
		return nil, fmt.Errorf("%w: the envelope has %d signatures; at most %d are read",
			formats.ErrMalformed, len(e.Signatures), maxSignatures)
	}

	message, err := signedtext.DSSE(e.PayloadType, e.Payload)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", formats.ErrMalformed, err)
	}

	chain, key, err := chainOf(certificates...)
	if err != nil {
		return nil, err
	}

	notes, other := []string{"payload type " + e.PayloadType}, error(nil)
	if beside {
		var about string
		if about, other = e.describes(f); about != "" {
			notes = append(notes, about)
		}
	}

	var all []formats.Signature
	for _, s := range e.Signatures {
		one := checkedSignature(&formats.Text{Kind: formats.DSSE, Message: message}, s.Sig, key, chain...)
		if one.Err == nil {
			one.Err = other
		}
		one.Notes = notes
		all = append(all, one)
	}

	return all, nil
}

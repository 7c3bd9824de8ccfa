package text

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"chancery/formats"
)

// Fields of statements from which the payload is made.
const (
	fieldPredicateType = "predicateType"
	fieldPredicate     = "predicate"
	fieldSubject       = "subject"
)

// inTotoStatement is a statement about files (in-toto Attestation Framework, Statement v1).
type inTotoStatement struct {
	Type          string          `json:"_type"`
	Subject       []inTotoSubject `json:"subject"`
	PredicateType string          `json:"predicateType"`
	Predicate     jsontext.Value  `json:"predicate"`
}

type inTotoSubject struct {
	Name   string            `json:"name"`
	Digest map[string]string `json:"digest"`
}

const inTotoV1 = "https://in-toto.io/Statement/v1"

// describe returns the statement that goes to the server: with the file in it, or about the file.
func describe(format string, f *os.File, o formats.Options) (formats.Statement, error) {
	predicateType, about := o.Fields[fieldPredicateType]
	payloadType := o.Fields[fieldPayloadType]
	switch {
	case about && payloadType != "", !about && o.Fields[fieldPredicate] != "":
		return formats.Statement{}, fmt.Errorf(
			"%w: predicateType and predicate make a statement about the file, payloadType signs the file itself; give one of the two",
			formats.ErrUnsupported)

	case !about:
		payload, err := readAll(f, MaxPayload)
		if err != nil {
			return formats.Statement{}, err
		}
		if payloadType == "" {
			payloadType = inToto
		}
		if _, err := readInToto(payload); payloadType == inToto && err != nil {
			return formats.Statement{}, fmt.Errorf(
				"%w: the file is %v; give its payloadType, or make a statement about it with predicateType", formats.ErrUnsupported, err)
		}
		return payloadStatement(format, o, payload, map[string]string{fieldPayloadType: payloadType})

	case o.Hash != 0 && o.Hash != crypto.SHA256:
		return formats.Statement{}, fmt.Errorf("%w: statements name files by their SHA-256", formats.ErrUnsupported)
	}

	digest, size, err := digestOf(f)
	if err != nil {
		return formats.Statement{}, err
	}

	fields := map[string]string{fieldPredicateType: predicateType, fieldSubject: filepath.Base(f.Name())}
	if p := o.Fields[fieldPredicate]; p != "" {
		fields[fieldPredicate] = p
	}

	return formats.Statement{Format: format, Hash: "sha256", Digest: digest, Fields: fields, Artefact: digest, Size: size}, nil
}

func digestOf(f *os.File) ([]byte, int64, error) {
	h := sha256.New()
	size, err := io.Copy(h, io.NewSectionReader(f, 0, 1<<62))
	return h.Sum(nil), size, err
}

// content returns the payload of a statement and its type.
func content(s formats.Statement, format string) (payloadType string, payload []byte, err error) {
	if _, ok := s.Fields[fieldPredicateType]; ok {
		payload, err = contentAbout(s, format)
		return inToto, payload, err
	}
	if payload, err = payloadOf(s, format, fieldPayloadType); err != nil {
		return "", nil, err
	}

	payloadType = s.Fields[fieldPayloadType]
	if _, err := readInToto(payload); payloadType == inToto && err != nil {
		return "", nil, fmt.Errorf("%w: payload is %v", formats.ErrStatement, err)
	}

	return payloadType, payload, nil
}

// contentAbout writes the statement of in-toto on the server, from the file's digest.
func contentAbout(s formats.Statement, format string) ([]byte, error) {
	if _, err := s.Check(format, fieldPredicateType, fieldPredicate, fieldSubject); err != nil {
		return nil, err
	}

	predicate := jsontext.Value(s.Fields[fieldPredicate])
	if len(predicate) == 0 {
		predicate = jsontext.Value("{}")
	}

	if !predicate.IsValid() || predicate.Kind() != '{' || s.Fields[fieldPredicateType] == "" || s.Fields[fieldSubject] == "" {
		return nil, fmt.Errorf("%w: predicateType and subject must be given, and predicate must be a JSON object", formats.ErrStatement)
	}
	if s.Hash != "sha256" || !bytes.Equal(s.Digest, s.Artefact) {
		return nil, fmt.Errorf("%w: digest and artefact must both be the SHA-256 of the whole file", formats.ErrStatement)
	}

	return json.Marshal(inTotoStatement{
		inTotoV1, []inTotoSubject{{s.Fields[fieldSubject], map[string]string{"sha256": hex.EncodeToString(s.Digest)}}},
		s.Fields[fieldPredicateType], predicate,
	})
}

func readInToto(payload []byte) (*inTotoStatement, error) {
	var s inTotoStatement
	if err := json.Unmarshal(payload, &s); err != nil {
		return nil, fmt.Errorf("not an in-toto statement: %w", err)
	}
	if s.PredicateType == "" || len(s.Subject) == 0 {
		return nil, errors.New("not an in-toto statement, which has a subject and a predicateType")
	}
	return &s, nil
}

// describes reports whether an envelope is about a file: the file is its payload, or a subject of the
// statement in it.
func (e envelope) describes(f *os.File) (note string, err error) {
	digest, _, err := digestOf(f)
	if err != nil {
		return "", err
	}
	if sum := sha256.Sum256(e.Payload); bytes.Equal(sum[:], digest) {
		return "", nil
	}

	if e.PayloadType == inToto {
		s, err := readInToto(e.Payload)
		if err != nil {
			return "", fmt.Errorf("%w: %v", formats.ErrMalformed, err)
		}
		for _, subject := range s.Subject {
			if subject.Digest["sha256"] == hex.EncodeToString(digest) {
				return "subject of a statement of type " + s.PredicateType, nil
			}
		}
	}

	return "", fmt.Errorf("%w: the signature is about another file", formats.ErrTampered)
}

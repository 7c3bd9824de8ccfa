package signedtext

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// SignedInfo is what an XML signature covers (XML Signature 1.1 §4.4), in the one form that is made here: one reference, to
// all of the document that the signature appears in, or to a file beside it.
type SignedInfo struct {
	Algorithm string // of the key: "rsa-sha256", "ecdsa-sha256" or "ecdsa-sha384"
	Hash      string // "sha256", "sha384" or "sha512"
	Digest    []byte
	// File is the name of the file beside the signature, as a relative URI; "": the document around it.
	File string
}

// The names of algorithms (RFC 9231 §2).
var (
	xmlMethods = map[string]string{
		"rsa-sha256":   "http://www.w3.org/2001/04/xmldsig-more#rsa-sha256",
		"ecdsa-sha256": "http://www.w3.org/2001/04/xmldsig-more#ecdsa-sha256",
		"ecdsa-sha384": "http://www.w3.org/2001/04/xmldsig-more#ecdsa-sha384",
	}
	xmlHashes = map[string]string{"sha256": "http://www.w3.org/2001/04/xmlenc#sha256",
		"sha384": "http://www.w3.org/2001/04/xmldsig-more#sha384", "sha512": "http://www.w3.org/2001/04/xmlenc#sha512"}
	xmlSizes = map[string]int{"sha256": 32, "sha384": 48, "sha512": 64}
)

// XMLNamespace is the namespace of all elements of a signature.
const XMLNamespace = "http://www.w3.org/2000/09/xmldsig#"

// The fixed parts of the text. The document is canonicalized inclusively: exclusive canonicalization would omit the binding
// of a prefix that appears only in a value, such as xsi:type="p:price", and anyone could change that. SignedInfo itself is
// canonicalized exclusively, so that it is the same wherever the signature appears.
const (
	xmlBegin = `<ds:SignedInfo xmlns:ds="` + XMLNamespace +
		`"><ds:CanonicalizationMethod Algorithm="http://www.w3.org/2001/10/xml-exc-c14n#"></ds:CanonicalizationMethod>` +
		`<ds:SignatureMethod Algorithm="`
	xmlReference  = `"></ds:SignatureMethod><ds:Reference URI="`
	xmlTransforms = `<ds:Transforms><ds:Transform Algorithm="` + XMLNamespace + `enveloped-signature"></ds:Transform>` +
		`<ds:Transform Algorithm="http://www.w3.org/TR/2001/REC-xml-c14n-20010315"></ds:Transform></ds:Transforms>`
	xmlHash   = `<ds:DigestMethod Algorithm="`
	xmlDigest = `"></ds:DigestMethod><ds:DigestValue>`
	xmlEnd    = `</ds:DigestValue></ds:Reference></ds:SignedInfo>`
)

// XML returns a SignedInfo in its canonical form, which is what a key signs.
func XML(s SignedInfo) ([]byte, error) {
	method, hash := xmlMethods[s.Algorithm], xmlHashes[s.Hash]
	switch {
	case method == "":
		return nil, fmt.Errorf("algorithm %.20q; rsa-sha256, ecdsa-sha256 and ecdsa-sha384 are allowed", s.Algorithm)
	case hash == "" || len(s.Digest) != xmlSizes[s.Hash]:
		return nil, fmt.Errorf("%.20q with %d bytes; XML signatures are over SHA-256, SHA-384 or SHA-512", s.Hash, len(s.Digest))
	case s.File != "" && !isSiblingURI(s.File):
		return nil, fmt.Errorf("file %.40q: a name without folders is expected, with all but letters, digits and - . _ ~ as %%XX", s.File)
	}

	b := []byte(xmlBegin + method + xmlReference + s.File + `">`)
	if s.File == "" {
		b = append(b, xmlTransforms...)
	}
	b = append(b, xmlHash+hash+xmlDigest...)
	return append(base64.StdEncoding.AppendEncode(b, s.Digest), xmlEnd...), nil
}

// isSiblingURI reports whether a text is a URI that names a file in the same folder and nothing else (RFC 3986 §4.2).
func isSiblingURI(s string) bool {
	for _, c := range []byte(s) {
		letter := 'a' <= c|0x20 && c|0x20 <= 'z'
		if !letter && (c < '0' || c > '9') && bytes.IndexByte([]byte("-._~%"), c) < 0 {
			return false
		}
	}
	name, err := url.PathUnescape(s) // as a program that opens the file would
	return err == nil && len(name) <= 255 && name != "." && name != ".." && !strings.ContainsAny(name, "/\\\x00")
}

// ReadXML reads a SignedInfo that [XML] wrote, and no other: anything more powerful, such as transforms that run a program,
// identifiers that two elements can share, or references to other machines, cannot be expressed in it.
func ReadXML(message []byte) (s SignedInfo, err error) {
	rest, ok := bytes.CutPrefix(message, []byte(xmlBegin))
	method, rest, ok1 := bytes.Cut(rest, []byte(xmlReference))
	file, rest, ok2 := bytes.Cut(rest, []byte(`">`))
	rest = bytes.TrimPrefix(rest, []byte(xmlTransforms))
	rest, ok3 := bytes.CutPrefix(rest, []byte(xmlHash))
	hash, rest, ok4 := bytes.Cut(rest, []byte(xmlDigest))
	digest, ok5 := bytes.CutSuffix(rest, []byte(xmlEnd))
	if !ok || !ok1 || !ok2 || !ok3 || !ok4 || !ok5 {
		return s, errors.New("it is not a SignedInfo as this program writes it: one reference, to the whole document or a file beside it")
	}

	s.File = string(file)
	s.Algorithm, s.Hash = named(xmlMethods, method), named(xmlHashes, hash)
	if s.Digest, err = base64.StdEncoding.Strict().DecodeString(string(digest)); err != nil {
		return s, fmt.Errorf("DigestValue: %w", err)
	}

	again, err := XML(s)
	if err == nil && !bytes.Equal(again, message) {
		err = errors.New("its transforms do not match its reference")
	}

	return s, err
}

func named(all map[string]string, uri []byte) string {
	for name, u := range all {
		if u == string(uri) {
			return name
		}
	}
	return ""
}

func checkXML(message []byte) error {
	_, err := ReadXML(message)
	return err
}

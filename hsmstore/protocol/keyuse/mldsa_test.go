package keyuse

import (
	"bytes"
	"crypto"
	"encoding/asn1"
	"fmt"
	"testing"
	"time"

	"chancery/audit"
	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/timestamp"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/signedtext"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// An ML-DSA key signs the attributes that package cms writes for it, and no others.
func TestMLDSAAttributes(t *testing.T) {
	draft := func(algorithm string, hash crypto.Hash, content asn1.ObjectIdentifier) []byte {
		frame := &formats.CMS{ContentType: content, Digest: make([]byte, hash.Size())}
		d, err := cms.New(frame, hash, softsigner.New(t, algorithm).Chain, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return d.Message()
	}

	binding := func(algorithm string, purpose audit.Purpose) *Binding {
		a, err := keyalg.ByName(algorithm)
		if err != nil {
			t.Fatal(err)
		}
		return &Binding{Purpose: purpose, Identifier: a.Identifier}
	}

	for algorithm, hash := range map[string]crypto.Hash{
		keyalg.MLDSA44: crypto.SHA256, keyalg.MLDSA65: crypto.SHA384, keyalg.MLDSA87: crypto.SHA512,
	} {
		for purpose, content := range map[audit.Purpose]asn1.ObjectIdentifier{
			audit.PurposeCode: cms.OIDData, audit.PurposeDocument: cms.OIDData, audit.PurposeTimestamp: timestamp.ContentType,
		} {
			if _, err := binding(algorithm, purpose).Parse(draft(algorithm, hash, content)); err != nil {
				t.Errorf("%s for %s: %v", algorithm, purpose, err)
			}
		}
	}

	info, err := signedtext.XML(signedtext.SignedInfo{Algorithm: "ecdsa-sha256", Hash: "sha256", Digest: make([]byte, 32)})
	if err != nil {
		t.Fatal(err)
	}

	small, own := binding(keyalg.MLDSA44, 0).Identifier[1:], binding(keyalg.MLDSA65, 0).Identifier[1:]
	for name, c := range map[string]struct {
		message []byte
		reason  string
	}{
		"a text": {info, "CMS signed attributes are expected"},
		"Authenticode": {
			draft(keyalg.MLDSA65, crypto.SHA512, asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 311, 2, 1, 4}), "contentType is not one",
		},
		"no protection":         {draft("P-256", crypto.SHA512, cms.OIDData), "CMSAlgorithmProtection must name"},
		"another parameter set": {draft(keyalg.MLDSA44, crypto.SHA512, cms.OIDData), "CMSAlgorithmProtection must name"},
		"a weak digest":         {bytes.Replace(draft(keyalg.MLDSA44, crypto.SHA256, cms.OIDData), small, own, 1), "Digest of at least"},
	} {
		for _, purpose := range []audit.Purpose{audit.PurposeCode, audit.PurposeDocument} {
			_, err := binding(keyalg.MLDSA65, purpose).Parse(c.message)
			expect.Error(t, fmt.Sprintf("a key for %s and %s", purpose, name), err, c.reason)
		}
	}
}

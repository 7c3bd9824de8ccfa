package ca

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"slices"

	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/ca/internal/tosign"
	"chancery/hsmstore"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// externallyCertifiable lists the purposes of keys for which another CA may be asked for a certificate.
var externallyCertifiable = []audit.Purpose{audit.PurposeIssuer, audit.PurposeCode, audit.PurposeDocument, audit.PurposeTimestamp}

// CreateCSR creates a CSR (PKCS #10, RFC 2986) with which another CA can certify a key of the cluster. It is DER, and asks only
// for a subject. An issuer's key is bound to one subject, so for such a key the argument is ignored.
func (a *Authority) CreateCSR(ctx context.Context, keyName string, subject dn.Name, requester string) ([]byte, error) {
	key, err := a.cfg.Keys.Key(keyName)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(externallyCertifiable, key.Purpose()) {
		return nil, refusal.New(refusal.BadProfile, "key", "key %s is for %s; other CAs certify keys for %v",
			key.Name(), key.Purpose(), externallyCertifiable)
	}

	name := key.Subject()
	if key.Purpose() != audit.PurposeIssuer {
		if subject.CommonName() == "" {
			return nil, refusal.New(refusal.BadName, "subject",
				"the CSR for key %s needs a subject with a common name, like O=Corp,CN=Corp Releases", key.Name())
		}
		if name, err = certprofile.SubjectDER(subject); err != nil {
			return nil, refusal.New(refusal.BadName, "subject", "%v", err)
		}
	}

	alg, hash, err := tosign.Algorithm(key)
	if err != nil {
		return nil, err
	}

	info, err := tosign.Capture(key.Public(), func(s crypto.Signer) error {
		_, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{RawSubject: name, SignatureAlgorithm: alg}, s)
		return err
	})
	if err != nil {
		return nil, err
	}

	// Like every signature, this one is made under an intent, and is released only after its done entry has committed.
	op, err := key.Begin(ctx, hsmstore.SignRequest{Op: audit.OpRequest, Message: info, Requester: requester, Class: hsmstore.ClassAPI})
	if err != nil {
		return nil, err
	}
	defer op.Close()

	sig, err := op.SignMessage(rand.Reader, info, hash)
	if err != nil {
		return nil, fmt.Errorf("signing the CSR for key %s: %w", key.Name(), err)
	}

	der, err := asn1.Marshal(struct {
		Info, Algorithm asn1.RawValue
		Signature       asn1.BitString
	}{
		Info:      asn1.RawValue{FullBytes: info},
		Algorithm: asn1.RawValue{FullBytes: key.AlgorithmIdentifier()},
		Signature: asn1.BitString{Bytes: sig, BitLength: 8 * len(sig)},
	})
	if err != nil {
		return nil, fmt.Errorf("encoding the request: %w", err)
	}

	made, err := x509.ParseCertificateRequest(der)
	if err == nil {
		err = made.CheckSignature()
	}
	if err != nil {
		return nil, fmt.Errorf("reading the request back: %w", err)
	}

	if _, err := op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(der)}); err != nil {
		return nil, fmt.Errorf("recording the CSR for key %s: %w", key.Name(), err)
	}

	return der, nil
}

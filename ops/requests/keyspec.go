package requests

import (
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/phrase"
)

// KeyAlgorithms are all that a key can be requested with.
var KeyAlgorithms = keyalg.EveryName()

func readKey(parameters []byte) (p admin.KeyParameters, err error) {
	if err := json.Unmarshal(parameters, &p, json.RejectUnknownMembers(true)); err != nil {
		return p, errors.New("a key needs name, purpose and algorithm as strings, and optionally \"members\", a list of the names of HSMs")
	}
	return p, nil
}

// keySpec checks the parameters of a key that is to be generated, as far as that needs no server.
func keySpec(purposes feature.Purposes, p admin.KeyParameters) (spec hsmstore.KeySpec, err error) {
	purpose := purposes.Named(p.Purpose)
	if purpose.ID == audit.PurposeIssuer && len(p.Subject) > 0 {
		return issuerKey(p)
	}
	if purpose.Listed == 0 || len(p.Subject) > 0 {
		return spec, phrase.Errorf("purpose: keys for %q cannot be generated this way; allowed: %s",
			audit.Text(p.Purpose, 64), strings.Join(purposes.Listed(), ", "))
	}

	if _, err := keyalg.ByName(p.Algorithm); err != nil {
		return spec, err
	}
	for _, name := range append([]string{p.Name}, p.HSMs...) {
		if err := hsmconfig.CheckName("key or HSM", name); err != nil {
			return spec, err
		}
	}
	if err := purposes.CheckAlgorithm(p.Purpose, p.Algorithm); err != nil {
		return spec, err
	}
	if purpose.ID == audit.PurposeCheckpoint && len(p.HSMs) != 1 {
		return spec, errors.New("a checkpoint key never leaves its HSM; name the one that should hold it")
	}
	return hsmstore.KeySpec{Name: p.Name, Purpose: purpose.ID, Algorithm: p.Algorithm, HSMs: p.HSMs}, nil
}

// issuerKey returns the key of an issuer whose certificate another CA is to sign. It is bound to its subject when generated.
func issuerKey(p admin.KeyParameters) (spec hsmstore.KeySpec, err error) {
	if !keyalg.Among(issuerAlgorithms, p.Algorithm) {
		return spec, phrase.Errorf("algorithm %q cannot be used for issuers; allowed: %s",
			audit.Text(p.Algorithm, 64), strings.Join(issuerAlgorithms, ", "))
	}

	for _, name := range append([]string{p.Name}, p.HSMs...) {
		if err := hsmconfig.CheckName("key or HSM", name); err != nil {
			return spec, err
		}
	}

	subject, err := certprofile.SubjectDER(p.Subject)
	return hsmstore.KeySpec{Name: p.Name, Purpose: audit.PurposeIssuer, Algorithm: p.Algorithm, Subject: subject, HSMs: p.HSMs}, err
}

func adoptSpec(purposes feature.Purposes, p admin.AdoptParameters) (spec hsmstore.AdoptSpec, err error) {
	purpose, err := audit.ParsePurpose(p.Purpose)
	if err != nil {
		return spec, fmt.Errorf("purpose: %w", err)
	}

	id, err := hex.DecodeString(p.CKAID)
	if err != nil {
		return spec, errors.New("cka_id must be hex digits")
	}

	spec = hsmstore.AdoptSpec{
		Name:        p.Name,
		Purpose:     purpose,
		Algorithm:   p.Algorithm,
		Subject:     p.Subject,
		HSM:         p.HSM,
		CKAID:       id,
		Label:       p.Label,
		AcceptWeak:  p.AcceptWeak,
		Attestation: p.Attestation,
	}

	return spec, purposes.CheckAlgorithm(purpose.String(), p.Algorithm)
}

func importSpec(purposes feature.Purposes, p admin.ImportParameters) (spec hsmstore.ImportSpec, err error) {
	purpose, err := audit.ParsePurpose(p.Purpose)
	if err != nil {
		return spec, fmt.Errorf("purpose: %w", err)
	}

	spec = hsmstore.ImportSpec{
		Name:      p.Name,
		Purpose:   purpose,
		Algorithm: p.Algorithm,
		Subject:   p.Subject,
		SPKI:      p.SPKI,
		Mechanism: p.Mechanism,
		Blob:      p.Blob,
		HSMs:      p.HSMs,
	}

	return spec, purposes.CheckAlgorithm(purpose.String(), p.Algorithm)
}

package requests

import (
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/hsmstore"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/signing"
)

// The kinds of keys that officers can request. Issuer keys are bound to a subject when generated; probe and checkpoint keys
// come with a member and with genesis. A member that joined before members had their own checkpoint keys may get one this
// way.
var (
	KeyPurposes = []audit.Purpose{
		audit.PurposeDocument, audit.PurposeCode, audit.PurposeOpenPGP, audit.PurposeDigest, audit.PurposeOCSP, audit.PurposeTimestamp,
		audit.PurposeSecret, audit.PurposeSealing, audit.PurposeDecrypt, audit.PurposeEnvelope, audit.PurposeSSHUser,
		audit.PurposeSSHHost, audit.PurposeCheckpoint,
	}
	KeyAlgorithms = keyalg.EveryName()
)

// keySpec reads the parameters of admin.GenerateKey. The command line uses it too, so
// that an officer sees the acts that follow from the parameters, not those the
// server claims.
func keySpec(parameters []byte) (spec hsmstore.KeySpec, err error) {
	var p admin.KeyParameters
	if err := json.Unmarshal(parameters, &p, json.RejectUnknownMembers(true)); err != nil {
		return spec, errors.New("a key needs name, purpose and algorithm as strings, and optionally members as a list of strings")
	}
	purpose, err := audit.ParsePurpose(p.Purpose)
	if err == nil && purpose == audit.PurposeIssuer && len(p.Subject) > 0 {
		return issuerKey(p)
	}
	if err != nil || !slices.Contains(KeyPurposes, purpose) || len(p.Subject) > 0 {
		return spec, fmt.Errorf("purpose: keys for %q cannot be generated this way; allowed: %s",
			audit.Text(p.Purpose, 64), joinPurposes(KeyPurposes))
	}
	if _, err := keyalg.ByName(p.Algorithm); err != nil {
		return spec, err
	}
	for _, name := range append([]string{p.Name}, p.Members...) {
		if err := hsmconfig.CheckName("key or member", name); err != nil {
			return spec, err
		}
	}
	if err := signing.CanSign(purpose, p.Algorithm); err != nil {
		return spec, err
	}
	if purpose == audit.PurposeCheckpoint && len(p.Members) != 1 {
		return spec, errors.New("members: a checkpoint key never leaves its member; name the one that should hold it")
	}
	return hsmstore.KeySpec{Name: p.Name, Purpose: purpose, Algorithm: p.Algorithm, Members: p.Members}, nil
}

// issuerKey returns the key of an issuer whose certificate another CA is to sign. It is bound to its subject when generated.
func issuerKey(p admin.KeyParameters) (spec hsmstore.KeySpec, err error) {
	if !keyalg.Among(issuerAlgorithms, p.Algorithm) {
		return spec, fmt.Errorf("algorithm %q cannot be used for issuers; allowed: %s",
			audit.Text(p.Algorithm, 64), strings.Join(issuerAlgorithms, ", "))
	}
	for _, name := range append([]string{p.Name}, p.Members...) {
		if err := hsmconfig.CheckName("key or member", name); err != nil {
			return spec, err
		}
	}
	subject, err := certprofile.SubjectDER(p.Subject)
	return hsmstore.KeySpec{Name: p.Name, Purpose: audit.PurposeIssuer, Algorithm: p.Algorithm, Subject: subject, Members: p.Members}, err
}

func joinPurposes(purposes []audit.Purpose) string {
	var s []string
	for _, p := range purposes {
		s = append(s, p.String())
	}
	return strings.Join(s, ", ")
}

// adoptSpec reads the parameters of admin.AdoptKey.
func adoptSpec(parameters []byte) (spec hsmstore.AdoptSpec, p admin.AdoptParameters, err error) {
	if p, err = DecodeParameters[admin.AdoptParameters](parameters); err != nil {
		return spec, p, err
	}
	purpose, err := audit.ParsePurpose(p.Purpose)
	if err != nil {
		return spec, p, fmt.Errorf("purpose: %w", err)
	}
	id, err := hex.DecodeString(p.CKAID)
	if err != nil {
		return spec, p, errors.New("cka_id must be hex digits")
	}
	spec = hsmstore.AdoptSpec{
		Name:        p.Name,
		Purpose:     purpose,
		Algorithm:   p.Algorithm,
		Subject:     p.Subject,
		Member:      p.Member,
		CKAID:       id,
		Label:       p.Label,
		AcceptWeak:  p.AcceptWeak,
		Attestation: p.Attestation,
	}
	return spec, p, signing.CanSign(purpose, p.Algorithm)
}

// importSpec reads the parameters of admin.ImportKey.
func importSpec(parameters []byte) (spec hsmstore.ImportSpec, session string, err error) {
	p, err := DecodeParameters[admin.ImportParameters](parameters)
	if err != nil {
		return spec, "", err
	}
	purpose, err := audit.ParsePurpose(p.Purpose)
	if err != nil {
		return spec, "", fmt.Errorf("purpose: %w", err)
	}
	spec = hsmstore.ImportSpec{
		Name:      p.Name,
		Purpose:   purpose,
		Algorithm: p.Algorithm,
		Subject:   p.Subject,
		SPKI:      p.SPKI,
		Mechanism: p.Mechanism,
		Blob:      p.Blob,
		Members:   p.Members,
	}
	return spec, p.Session, signing.CanSign(purpose, p.Algorithm)
}

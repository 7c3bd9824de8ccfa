package acme

import (
	"context"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"chancery/acme/attest"
	"chancery/acme/validation"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/phrase"
)

// permanentIdentifier is the type that ACME has for a name of the kind [san.Device].
const permanentIdentifier = "permanent-identifier"

// parseDevice reads an identifier at a provisioner for devices.
func parseDevice(req *request, id Identifier) (san.Name, *Problem) {
	if id.Type != permanentIdentifier {
		return san.Name{}, &Problem{
			Type:   UnsupportedIdentifier,
			Detail: "this provisioner certifies only devices; order one permanent-identifier and nothing else",
		}
	}

	n, p := parseValue(san.Device, id.Value)
	if p != nil {
		return n, p
	}

	// The first case decides. The others only choose the words of the refusal.
	switch a := req.dir.Attestation; {
	case req.dir.permits(req.account, n):
		return n, nil
	case a.denies(n.Value):
		return n, rejected("the device " + n.Value + " is denied; it is listed in the provisioner's attestation.deny")
	case !a.lists(n.Value):
		return n, rejected("the provisioner does not let the device " + n.Value + " enrol; officers can add it to attestation.devices")
	}

	return n, rejected("the group of this account does not include the device " + n.Value + "; officers can add it to the group's devices")
}

// attestationResponse is the answer to device-attest-01. Error is not in the draft; step-ca (acme/challenge.go) reads it from
// devices that could not get an attestation.
type attestationResponse struct {
	Object string `json:"attObj"`
	Error  string `json:"error"`
}

// answerAttestation decides a pending device-attest-01. The proof is in the request, so the challenge's start and result are
// one commit, and a crash leaves nothing to resume.
func (s *Server) answerAttestation(ctx context.Context, req *request, a Authz, c Challenge) (*reply, error) {
	var in attestationResponse
	if err := req.env.decodeObject(&in); err != nil {
		return nil, err
	}

	// verify shows that the device is genuine, and checkDevice that it is the device that was ordered. If either fails, so does the
	// challenge.
	now := s.cfg.Now()
	attested, err := in.verify(req, c, now)
	if err == nil {
		err = req.dir.Attestation.checkDevice(attested, a.Name.Value)
	}

	steps := attestationSteps(attested, err)
	var result audit.RowChange = ChallengeValid{
		ID:        c.ID,
		Authz:     a.ID,
		Steps:     steps,
		Attested:  attested,
		Validated: now,
		Expires:   a.Expires,
	}
	if err != nil {
		p := problem(http.StatusBadRequest, BadAttestationStatement, "%s", stripMarkup(err.Error()))
		cost := s.failureCost(ctx, PendingValidation{Account: a.Account, Provisioner: req.dir.name})
		result = ChallengeInvalid{ID: c.ID, Authz: a.ID, Steps: steps, Error: p, Cost: cost}
	}

	err = s.cfg.Ledger.Write(ctx, ChallengeProcessing{ID: c.ID, Authz: a.ID, Now: now}, result)
	if err != nil && !errors.Is(err, audit.ErrConflict) { // after a conflict, the client sees the result that was stored first
		return nil, fmt.Errorf("storing the result of an attestation: %w", err)
	}
	if _, c, err = s.ownChallenge(ctx, req); err != nil {
		return nil, err
	}

	return challengeReply(req.dir, c), nil
}

// verify checks the attestation against the provisioner's roots. Its errors are worded for the client.
func (in attestationResponse) verify(req *request, c Challenge, now time.Time) (*attest.Result, error) {
	switch {
	case req.dir.Attestation == nil:
		return nil, errors.New("this provisioner no longer accepts attestations; ask an administrator for another directory")
	case in.Error != "":
		return nil, phrase.Errorf("the device could not get an attestation, and reports %s", quote(in.Error))
	case in.Object == "":
		return nil, errors.New("the response has no attObj; on Apple devices set Attest and HardwareBound to true")
	}

	object, err := decode64("attObj", in.Object)
	if err != nil {
		return nil, errors.New("attObj is not base64url without padding; update the client")
	}

	asked := attest.Challenge{
		Token: c.Token, KeyAuthorization: c.Token + "." + req.account.Thumbprint, AllowSHA1: req.dir.Attestation.AllowSHA1,
	}
	return attest.Verify(object, req.dir.Attestation.Roots, asked, now)
}

// checkDevice returns why a genuine device does not get the identifier of its order.
func (a *Attestation) checkDevice(r *attest.Result, ordered string) error {
	if !slices.Contains(r.Identifiers, ordered) {
		if r.Format != attest.Apple {
			return phrase.Errorf("the order is for %s, but the attestation is of %s; order the permanentIdentifier of the AK certificate",
				ordered, r.Identifiers[0])
		}
		return phrase.Errorf(
			"the order is for %s, but the attestation is of %s; on Apple devices set ClientIdentifier to the serial number",
			ordered, r.Identifiers[0])
	}

	if !a.accepts(r, ordered) {
		return errors.New("the device is listed in the provisioner's attestation.deny under another of its identifiers")
	}

	return nil
}

// attestationSteps shows an administrator what was attested, even if it was not enough.
func attestationSteps(r *attest.Result, err error) []validation.Step {
	if r == nil {
		return nil
	}

	verdict := "accepted"
	if err != nil {
		verdict = "refused"
	}

	steps := []validation.Step{
		{What: "root", Target: string(r.Format), Result: "SHA-256 " + r.Root},
		{What: "key", Target: "SPKI", Result: "SHA-256 " + r.Key},
	}
	if r.OS != "" {
		steps = append(steps, validation.Step{What: "os", Target: "version", Result: r.OS})
	}

	return append(steps, validation.Step{What: "device", Target: strings.Join(r.Identifiers, " "), Result: verdict})
}

// attestedFact is the evidence of an attestation. number is the position of the name in the order, from 1.
func attestedFact(number int, n san.Name, r *attest.Result) audit.Fact {
	text := fmt.Sprintf("name %d attested: device %s, format %s, root SHA-256 %s, key SHA-256 %s", number, n.Value, r.Format, r.Root, r.Key)
	if r.OS != "" {
		text += ", OS " + r.OS
	}
	return audit.Fact{Name: "proof", Value: text}
}

// attested returns what the device attested for an authorization, or nil.
func (a Authz) attested() *attest.Result {
	for _, c := range a.Challenges {
		if c.Status == Valid {
			return c.Attested
		}
	}
	return nil
}

// Attributes of a subject that relying parties take for the device's name (RFC 4043 §2).
var (
	oidCommonName   = asn1.ObjectIdentifier{2, 5, 4, 3}
	oidSerialNumber = asn1.ObjectIdentifier{2, 5, 4, 5}
)

// checkDeviceCSR checks that a CSR is for the attested key, and names nothing but the device. It need not name the device: the
// draft allows that, and Apple's ACME payload has no way to ask for a permanent identifier.
func (s *Server) checkDeviceCSR(ctx context.Context, o Order, r *x509.CertificateRequest) error {
	authzs, err := s.cfg.Storage.Orders.ACMEAuthzs(ctx, o.Authzs...)
	if err != nil {
		return fmt.Errorf("reading authorizations: %w", err)
	}

	// Without this comparison, a genuine device could get the certificate for a key that is kept outside of it.
	key, err := attest.KeyHash(r.PublicKey)
	if err != nil {
		return badCSR("%v", err)
	}
	if attested := authzs[0].attested(); attested == nil || attested.Key != key {
		return badCSR("the key of the CSR is not the one that the device attested; sign the CSR with that key")
	}

	device := o.Names[0]
	asked := certprofile.CSR{CertificateRequest: r}
	if err := asked.ReadNames(); err != nil {
		return err
	}
	if slices.ContainsFunc(asked.Names, func(n san.Name) bool { return n != device }) {
		return badCSR("the CSR asks for names that the attestation does not prove; leave subjectAltName out")
	}

	for _, a := range r.Subject.Names {
		namesDevice := a.Type.Equal(oidCommonName) || a.Type.Equal(oidSerialNumber)
		if namesDevice && a.Value != device.Value {
			return badCSR("commonName and serialNumber in the subject of the CSR must be %s, or left out", device.Value)
		}
	}

	return nil
}

// withDevice adds the order's device to a badCSR, as a subproblem (RFC 8555 §6.7.1), so that an administrator is shown the remedy
// for devices. It returns other errors unchanged.
func withDevice(err error, o Order) error {
	p, _ := problemFor(err)
	if p.Type != BadCSR || o.Names[0].Kind != san.Device {
		return err
	}
	named := *p
	named.Subproblems = []*Problem{
		{Type: BadCSR, Detail: p.Detail, Identifier: &Identifier{Type: permanentIdentifier, Value: o.Names[0].Value}},
	}
	return &named
}

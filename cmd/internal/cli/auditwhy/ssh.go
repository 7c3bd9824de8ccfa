package auditwhy

import (
	"bytes"
	"crypto/sha256"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/cmd/internal/provenance/record"
	"chancery/sshca"
)

// sshReport is the history of an SSH certificate.
type sshReport struct {
	Kind        string    `json:"kind"`
	Type        string    `json:"type"` // user or host
	Serial      string    `json:"serial"`
	KeyID       string    `json:"key_id"`
	Fingerprint string    `json:"fingerprint"` // of the certified key
	Principals  []string  `json:"principals"`
	NotBefore   time.Time `json:"not_before"`
	NotAfter    time.Time `json:"not_after"`
	caller
	Evidence string         `json:"evidence,omitempty"`
	Rests    []string       `json:"rests_on,omitempty"`
	Policy   *policyInForce `json:"policy,omitempty"`
	keyUse
}

func explainSSH(q whyapi.Question, stored whyapi.SSHCertificate, u *provedUse) (Report, error) {
	cert, signed, err := record.ParseSSHCertificate(stored.Wire)
	if err != nil {
		return nil, tampered("the answer has no SSH certificate: %v", err)
	}

	askedSerial, err := sshca.ParseSerial(q.Serial)
	hasAskedSerial := err == nil && uint64(askedSerial) == cert.Serial
	if !hasAskedSerial && !bytes.Equal(q.SSHCertificate, stored.Wire) {
		return nil, tampered("the answer is about another certificate")
	}
	if message, _ := u.intent.Hash(audit.TagTBSHash); message != sha256.Sum256(signed) {
		return nil, u.notRecording("SSH certificate")
	}

	r := &sshReport{
		Kind:        "ssh-certificate",
		Type:        string(sshca.TypeOf(cert)),
		Serial:      sshca.Serial(cert.Serial).String(),
		KeyID:       cert.KeyId,
		Fingerprint: ssh.FingerprintSHA256(cert.Key),
		Principals:  cert.ValidPrincipals,
		Evidence:    hexOf(u.intent, audit.TagEvidence),
		keyUse:      u.keyUse(stored.Revoked),
	}
	r.NotBefore, r.NotAfter = sshca.Validity(cert)

	facts, err := u.evidence()
	if err != nil {
		return nil, err
	}
	for _, f := range facts {
		r.Rests = append(r.Rests, f.Name+" "+f.Value)
	}

	if r.caller, err = u.caller(); err != nil {
		return nil, err
	}
	if r.Policy, err = u.policy(); err != nil {
		return nil, err
	}

	return r, nil
}

func (r *sshReport) rows(t *table) {
	t.row("certificate", "SSH %s certificate, serial %s, for the key %s", r.Type, r.Serial, r.Fingerprint)
	t.row("principals", "%s", strings.Join(r.Principals, " "))
	t.row("key ID", "%s", r.KeyID)
	t.row("valid", "from %s to %s", r.NotBefore.Format(time.RFC3339), r.NotAfter.Format(time.RFC3339))
	r.caller.rows(t)
	evidenceRows(t, r.Evidence, r.Rests)

	// An SSH CA is a policy, so a policy was in force even if its entry is in an earlier audit log.
	if r.Policy != nil {
		r.Policy.rows(t)
	}
	r.keyUse.rows(t)
}

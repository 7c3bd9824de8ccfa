package provenance

import (
	"context"
	"crypto/sha256"
	"errors"

	"golang.org/x/crypto/ssh"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/cmd/internal/provenance/record"
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/sshca"
)

func (r *Records) sshCertificate(ctx context.Context, wire []byte) (whyapi.Answer, error) {
	cert, signed, err := record.ParseSSHCertificate(wire)
	if err != nil {
		return whyapi.Answer{}, refusal.New(refusal.Invalid, "ssh_certificate", "it is not an SSH certificate: %v", err)
	}

	signer, _ := sshca.SPKIHash(cert.SignatureKey) // a key of another type is none of ours
	key, err := r.keyWithHash(ctx, signer)
	if errors.Is(err, audit.ErrNotFound) {
		return whyapi.Answer{}, unknown("no SSH CA of this audit log signed it; its CA has the key %s",
			ssh.FingerprintSHA256(cert.SignatureKey))
	}
	if err != nil {
		return whyapi.Answer{}, err
	}
	if cert.SignatureKey.Verify(signed, cert.Signature) != nil {
		return whyapi.Answer{}, unknown("it names key %s as its CA, but the signature is not that key's: it was changed or forged",
			key.Name)
	}

	intent, evidence, err := r.intentOfSSH(ctx, key, cert, sha256.Sum256(signed))
	if errors.Is(err, audit.ErrNotFound) {
		return whyapi.Answer{}, r.noEntry(ctx, key, "signed it")
	}
	if err != nil {
		return whyapi.Answer{}, err
	}

	done, closing, err := r.closing(ctx, intent)
	if err != nil {
		return whyapi.Answer{}, err
	}
	if closing.Kind != audit.KindDone {
		return whyapi.Answer{}, unrecorded("key %s signed it under entry %d, but no entry records that it was released", key.Name, intent)
	}

	use, leaf, err := r.use(ctx, intent, done)
	if err != nil {
		return whyapi.Answer{}, err
	}
	use.Key = key.Name
	use.Evidence = evidence

	digest, _ := leaf.Hash(audit.TagProfile)
	if use.Policy, err = r.policyWithDigest(ctx, intent, digest); err != nil {
		return whyapi.Answer{}, err
	}

	revoked, err := sshca.RevocationsIn(r.db.SSHCertificates().Revocations).Of(ctx, cert)
	if err != nil {
		return whyapi.Answer{}, err
	}

	stored := &whyapi.SSHCertificate{Wire: wire}
	if revoked != nil {
		stored.Revoked = &whyapi.Revocation{At: revoked.At, Reason: revoked.Reason}
	}

	return whyapi.Answer{SSHCertificate: stored, Use: use}, nil
}

// intentOfSSH finds the intent to sign a certificate, and its evidence if that is still kept. Errors: audit.ErrNotFound.
func (r *Records) intentOfSSH(
	ctx context.Context, key hsmstore.KeyRecord, cert *ssh.Certificate, message [32]byte,
) (intent uint64, evidence []byte, err error) {
	isItsIntent := func(l audit.Leaf) bool {
		hash, _ := l.Hash(audit.TagTBSHash)
		return l.Kind == audit.KindIntent && hash == message
	}

	row, err := r.db.SSHCertificates().BySerial(ctx, sshca.Serial(cert.Serial))
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return 0, nil, err
	}
	if err == nil {
		_, leaf, err := r.Entry(ctx, row.Entry)
		if err != nil {
			return 0, nil, err
		}
		if isItsIntent(leaf) {
			return row.Entry, []byte(row.Evidence), nil
		}
	}

	// The row of a certificate is removed some time after its end.
	intent, err = r.search(ctx, key, [][]byte{message[:]}, isItsIntent)
	return intent, nil, err
}

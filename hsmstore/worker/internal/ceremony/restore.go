package ceremony

import (
	"encoding/hex"
	"slices"
	"strings"

	"github.com/miekg/pkcs11"

	"chancery/admin/quorum"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
	"chancery/internal/plaintext"
)

// restoredLabel is the label of the data objects in which a token records which signed approvals it has served: hex of the approval's
// nonce, a space, hex of the ledger ID.
const restoredLabel = "chancery:restored"

// noDataObjects are the return codes with which a module without data objects answers a search for them.
var noDataObjects = []pkcs11.Error{
	pkcs11.CKR_ATTRIBUTE_VALUE_INVALID, pkcs11.CKR_ATTRIBUTE_TYPE_INVALID, pkcs11.CKR_TEMPLATE_INCONSISTENT,
	pkcs11.CKR_FUNCTION_NOT_SUPPORTED,
}

// mayRestore checks the grant for restoring the backup whose manifest has this SHA-256, in hex.
func (c *ceremony) mayRestore(manifestHash string) error {
	manifest, ok := quorum.ParseHash(manifestHash)
	if !ok {
		return protocol.Faultf(protocol.ExitProtocol, "restore is malformed")
	}
	return c.checkGranted(quorum.RestoreAct(manifest))
}

// restoreKeys unwraps the keys of a backup into the token. It can be repeated after an interruption.
func (wr *wrapper) restoreKeys(q protocol.RestoreKeys) ([]protocol.CreatedKey, error) {
	if err := wr.ceremony.mayRestore(q.Manifest); err != nil {
		return nil, err
	}

	t, err := wr.ceremony.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return nil, err
	}

	for _, w := range q.Keys {
		if w.KEK == nil {
			return nil, protocol.Faultf(protocol.ExitProtocol, "the backup of key %s names no KEK", w.Key.Name)
		}
	}

	// A restore may run on a new machine, whose state log is empty and cannot detect a replay. So the token itself keeps that record.
	if err := wr.checkSignedApprovalUnused(t); err != nil {
		return nil, err
	}

	return wr.storeCopies(t, q.Keys)
}

// signedApprovalNonce returns the nonce of the ceremony's signed approval, in hex.
func (wr *wrapper) signedApprovalNonce() (string, error) {
	if wr.ceremony.open.SignedApproval == nil {
		return "", protocol.Faultf(protocol.ExitGrant, "%w: a restore needs the officers' signed approval", quorum.ErrNotGranted)
	}
	p, err := quorum.DecodeProposal(wr.ceremony.open.SignedApproval.Proposal)
	return hex.EncodeToString(p.Nonce[:]), err
}

// checkSignedApprovalUnused refuses a signed approval that has already restored an audit log from this token. An interrupted restore leaves
// no mark, and so can be repeated.
func (wr *wrapper) checkSignedApprovalUnused(t *keyops.Token) error {
	nonce, err := wr.signedApprovalNonce()
	if err != nil {
		return err
	}

	hs, err := t.FindAll([]*pkcs11.Attribute{token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_DATA), token.Attr(pkcs11.CKA_LABEL, restoredLabel)})
	if rv, fromModule := token.ReturnCode(err); fromModule && slices.Contains(noDataObjects, rv) {
		// Such a module cannot keep marks, and the restore is allowed without this check.
		return nil
	}
	if err != nil {
		return err
	}

	for _, h := range hs {
		v, err := t.Attributes(h, pkcs11.CKA_VALUE)
		if err != nil {
			return err
		}
		if was, ledger, _ := strings.Cut(string(v[pkcs11.CKA_VALUE]), " "); was == nonce {
			return protocol.Faultf(protocol.ExitGrant,
				"%w: this signed approval has already restored audit log %s; ask the officers for another",
				quorum.ErrNotGranted, plaintext.Normalize(ledger, 64))
		}
	}

	return nil
}

// markRestored records on the token that the signed approval was used.
func (wr *wrapper) markRestored(q protocol.RestoreMark) (none struct{}, err error) {
	if err := wr.ceremony.mayRestore(q.Manifest); err != nil {
		return none, err
	}

	nonce, err := wr.signedApprovalNonce()
	if err != nil {
		return none, err
	}

	t, err := wr.ceremony.loginAs(pkcs11.CKU_USER)
	if err != nil {
		return none, err
	}

	_, err = t.Module.CreateObject(t.Session, []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_DATA), token.Attr(pkcs11.CKA_TOKEN, true), token.Attr(pkcs11.CKA_PRIVATE, true),
		token.Attr(pkcs11.CKA_APPLICATION, "chancery"),
		token.Attr(pkcs11.CKA_LABEL, restoredLabel), token.Attr(pkcs11.CKA_VALUE, nonce+" "+q.Ledger),
		token.Attr(pkcs11.CKA_MODIFIABLE, false),
	})
	if err != nil {
		return none, token.Classify("recording that the signed approval was used", err)
	}

	return none, nil
}

package keyops

import (
	"bytes"
	"crypto/rand"
	"fmt"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/internal/token"
)

// BackupKEKLabel returns the CKA_LABEL of the backup KEK for a key type.
func BackupKEKLabel(keyType uint) string {
	switch keyType {
	case pkcs11.CKK_RSA:
		return protocol.BackupLabel + "RSA"
	case pkcs11.CKK_AES:
		return protocol.BackupLabel + "AES"
	case pkcs11.CKK_GENERIC_SECRET:
		return protocol.BackupLabel + "HMAC"
	case keyalg.KeyTypeMLDSA:
		return protocol.BackupLabel + "ML-DSA"
	}

	return protocol.BackupLabel + "EC"
}

// backupKEKTemplate is [KEKTemplate] for a token object, which outlasts the session.
func backupKEKTemplate(keyType uint, id []byte) (t []*pkcs11.Attribute, free func()) {
	base, free := KEKTemplate(keyType)
	t = []*pkcs11.Attribute{
		token.Attr(pkcs11.CKA_TOKEN, true), token.Attr(pkcs11.CKA_LABEL, BackupKEKLabel(keyType)), token.Attr(pkcs11.CKA_ID, id),
		token.Attr(pkcs11.CKA_DERIVE, false),
	}
	for _, a := range base {
		if a.Type != pkcs11.CKA_TOKEN {
			t = append(t, a)
		}
	}

	return t, free
}

// NewBackupKEK generates a KEK and checks its attributes; the user is logged in. If the key was generated, h is set even with an
// error.
func (t *Token) NewBackupKEK(keyType uint) (k protocol.BackupKEK, h pkcs11.ObjectHandle, err error) {
	k = protocol.BackupKEK{KeyType: keyType, CKAID: make([]byte, len(protocol.KeyID{}))}
	rand.Read(k.CKAID)
	template, free := backupKEKTemplate(keyType, k.CKAID)
	defer free()

	if h, err = t.Module.GenerateKey(t.Session, token.Mechanism(pkcs11.CKM_AES_KEY_GEN, nil), template); err != nil {
		return k, 0, token.Classify("generating the KEK for a backup", err)
	}

	v, err := t.Attributes(h, pkcs11.CKA_CHECK_VALUE)
	if err != nil {
		return k, h, err
	}
	k.KCV = bytes.Clone(v[pkcs11.CKA_CHECK_VALUE])
	return k, h, checkKEK(t, h, k)
}

// FindKEK finds the KEK of a backup, and checks that it has not been replaced.
func (t *Token) FindKEK(k protocol.BackupKEK) (pkcs11.ObjectHandle, error) {
	h, err := t.FindOne([]*pkcs11.Attribute{token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_SECRET_KEY), token.Attr(pkcs11.CKA_ID, k.CKAID)},
		fmt.Sprintf("CKA_ID %x, the KEK of a backup", k.CKAID))
	if err != nil {
		return 0, err
	}
	if err := checkKEK(t, h, k); err != nil {
		return 0, fmt.Errorf("KEK with CKA_ID %x does not belong to the backup: %w; somebody with the PIN has replaced it", k.CKAID, err)
	}
	return h, nil
}

// checkKEK checks a KEK's label and check value, and the attributes that keep it from being read or used to decrypt. Its unwrap
// template is not read; [Token.UnenforcedAttributes] tests that by what it refuses.
func checkKEK(t *Token, h pkcs11.ObjectHandle, k protocol.BackupKEK) error {
	v, err := t.Attributes(h, pkcs11.CKA_LABEL, pkcs11.CKA_CHECK_VALUE, pkcs11.CKA_TOKEN, pkcs11.CKA_PRIVATE, pkcs11.CKA_SENSITIVE,
		pkcs11.CKA_ALWAYS_SENSITIVE, pkcs11.CKA_LOCAL,
		pkcs11.CKA_WRAP_WITH_TRUSTED, pkcs11.CKA_UNWRAP, pkcs11.CKA_WRAP, pkcs11.CKA_DECRYPT, pkcs11.CKA_ENCRYPT, pkcs11.CKA_DERIVE,
		pkcs11.CKA_MODIFIABLE)
	if err != nil {
		return err
	}
	if label := string(v[pkcs11.CKA_LABEL]); label != BackupKEKLabel(k.KeyType) {
		return fmt.Errorf("its label is %q", label)
	}
	if !bytes.Equal(v[pkcs11.CKA_CHECK_VALUE], k.KCV) {
		return fmt.Errorf("its check value is %x, not %x", v[pkcs11.CKA_CHECK_VALUE], k.KCV)
	}

	// LOCAL and ALWAYS_SENSITIVE show that the token generated the key, so that nobody knows its value.
	for what, want := range map[string][]uint{
		"true": {pkcs11.CKA_TOKEN, pkcs11.CKA_PRIVATE, pkcs11.CKA_SENSITIVE, pkcs11.CKA_ALWAYS_SENSITIVE, pkcs11.CKA_LOCAL,
			pkcs11.CKA_WRAP_WITH_TRUSTED, pkcs11.CKA_UNWRAP},
		"false": {pkcs11.CKA_WRAP, pkcs11.CKA_DECRYPT, pkcs11.CKA_ENCRYPT, pkcs11.CKA_DERIVE, pkcs11.CKA_MODIFIABLE},
	} {
		for _, a := range want {
			if got := token.SnapshotLine("", v[a]); got != "="+what {
				return fmt.Errorf("attribute %#x is not %s", a, what)
			}
		}
	}

	return nil
}

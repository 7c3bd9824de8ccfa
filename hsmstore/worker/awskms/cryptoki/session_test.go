package cryptoki_test

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/miekg/pkcs11"

	"chancery/hsmstore/awskms"
	"chancery/hsmstore/worker/internal/token"
	"chancery/test/fake/fakekms"
	"chancery/test/kit/expect"
)

func errorOf[T any](_ T, err error) error { return err }

func TestLogoutEndsEveryOperation(t *testing.T) {
	s := newSession(t)
	_, private := s.generate(p256)
	s.expect("C_SignInit", s.SignInit(pkcs11.CKM_ECDSA, nil, private), pkcs11.CKR_OK)
	s.expect("C_Logout", s.Logout(), pkcs11.CKR_OK)

	s.expect("C_Sign", errorOf(s.Sign(t.Context(), make([]byte, 32))), pkcs11.CKR_USER_NOT_LOGGED_IN)
	s.expect("C_FindObjectsInit", s.FindObjectsInit(t.Context(), nil), pkcs11.CKR_USER_NOT_LOGGED_IN)
	s.expect("C_GetAttributeValue", errorOf(s.Attribute(private, pkcs11.CKA_LABEL)), pkcs11.CKR_USER_NOT_LOGGED_IN)
	s.expect("C_Logout again", s.Logout(), pkcs11.CKR_USER_NOT_LOGGED_IN)
}

func TestClosedSessionsAreGone(t *testing.T) {
	s := newSession(t)
	closed := s.token.OpenSession()
	other := s.token.OpenSession()

	s.expect("C_CloseSession", s.token.CloseSession(closed), pkcs11.CKR_OK)
	s.expect("the closed session", errorOf(s.token.Session(closed)), pkcs11.CKR_SESSION_HANDLE_INVALID)
	s.expect("another session", errorOf(s.token.Session(other)), pkcs11.CKR_OK)

	s.token.CloseAllSessions()
	s.expect("that session after C_CloseAllSessions", errorOf(s.token.Session(other)), pkcs11.CKR_SESSION_HANDLE_INVALID)
}

func TestPublicTemplateMustMatchTheKeyToo(t *testing.T) {
	s := newSession(t)
	stored := token.Attr(pkcs11.CKA_TOKEN, true)
	public := []*pkcs11.Attribute{stored, token.Attr(pkcs11.CKA_EC_PARAMS, p256.ECParams()), token.Attr(pkcs11.CKA_WRAP, true)}

	_, _, err := s.GenerateKeyPair(t.Context(), pkcs11.CKM_EC_KEY_PAIR_GEN, public, []*pkcs11.Attribute{stored})
	s.expect("a public key that wraps", err, pkcs11.CKR_TEMPLATE_INCONSISTENT)
}

func TestDeniedChangesAreReported(t *testing.T) {
	s := newSession(t)
	_, private := s.generate(p256)
	s.service.Set(func(c *fakekms.Conditions) { c.Policy = awskms.Policy{} })

	_, _, err := s.generateWith(p256)
	s.expect("C_GenerateKeyPair", err, pkcs11.CKR_ACTION_PROHIBITED)
	s.expect("C_DestroyObject", s.DestroyObject(t.Context(), private), pkcs11.CKR_ACTION_PROHIBITED)
}

func TestDestroyedKeyHasNoHandle(t *testing.T) {
	s := newSession(t)
	_, private := s.generate(p256)

	s.expect("C_DestroyObject", s.DestroyObject(t.Context(), private), pkcs11.CKR_OK)
	s.expect("C_GetAttributeValue", errorOf(s.Attribute(private, pkcs11.CKA_LABEL)), pkcs11.CKR_OBJECT_HANDLE_INVALID)
}

func TestSearchFindsWhatAnotherProcessHasChanged(t *testing.T) {
	s := newSession(t)
	s.generate(p256)
	for id := range s.service.Living() {
		edit := &kms.UpdateKeyDescriptionInput{KeyId: &id, Description: aws.String("edited")}
		must(s.admin.UpdateKeyDescription(t.Context(), edit))
	}

	expect.Equal(t, "the objects with the former label", len(s.find(token.Attr(pkcs11.CKA_LABEL, "chancery:issuer:root"))), 0)
}

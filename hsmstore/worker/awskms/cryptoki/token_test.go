package cryptoki_test

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"encoding/asn1"
	"math/big"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/miekg/pkcs11"

	"chancery/audit/logformat"
	"chancery/hsmstore/awskms"
	"chancery/hsmstore/device"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/worker/awskms/cryptoki"
	"chancery/hsmstore/worker/awskms/keystore"
	"chancery/hsmstore/worker/internal/keyops"
	"chancery/hsmstore/worker/internal/token"
	"chancery/test/fake/fakekms"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

const region = "eu-west-1"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// session is a session in which the user is logged in.
type session struct {
	*cryptoki.Session
	t       *testing.T
	token   *cryptoki.Token
	service *fakekms.Service
	admin   *kms.Client
}

func newSession(t *testing.T) *session {
	t.Parallel()
	service, url, variables := fakekms.Start(t, region)
	service.Set(func(c *fakekms.Conditions) { clear(c.Quotas) })

	timing := keystore.Timing{Sign: await.Patience, Call: await.Patience, Write: await.Patience, Consistency: await.Patience}
	tok := cryptoki.New(must(awskms.Parse(variables)), timing)
	s := &session{must(tok.Session(tok.OpenSession())), t, tok, service, fakekms.Admin(url, region)}
	s.expect("C_Login", s.Login(t.Context(), pkcs11.CKU_USER, fakekms.SignerPIN), pkcs11.CKR_OK)
	return s
}

func (s *session) expect(what string, err error, want pkcs11.Error) {
	s.t.Helper()
	if got := cryptoki.ReturnCode(err); got != want {
		s.t.Errorf("%s = %v (%v), want %v", what, got, err, want)
	}
}

// generateWith uses the templates of a ceremony, with some attributes of the private key replaced.
func (s *session) generateWith(alg *keyalg.Algorithm, changed ...*pkcs11.Attribute) (public, private pkcs11.ObjectHandle, err error) {
	o := protocol.KeyObject{ID: protocol.NewKeyID("root"), Name: "root", Purpose: logformat.PurposeIssuer, Subject: []byte{0x30, 0}}
	templates := keyops.StrictTemplates(o, alg)
	mechanism, parameters := (&keyops.Token{}).GenerationMechanism(alg)
	templates.Public = slices.Concat(parameters[0], templates.Public)
	return s.GenerateKeyPair(s.t.Context(), mechanism, templates.Public, append(templates.Private, changed...))
}

func (s *session) generate(alg *keyalg.Algorithm) (public, private pkcs11.ObjectHandle) {
	s.t.Helper()
	public, private, err := s.generateWith(alg)
	if err != nil {
		s.t.Fatal(err)
	}
	return public, private
}

func (s *session) find(template ...*pkcs11.Attribute) []pkcs11.ObjectHandle {
	s.t.Helper()
	s.expect("C_FindObjectsInit", s.FindObjectsInit(s.t.Context(), template), pkcs11.CKR_OK)
	defer func() { s.expect("C_FindObjectsFinal", s.FindObjectsFinal(), pkcs11.CKR_OK) }()
	return must(s.FindObjects(10))
}

func (s *session) sign(h pkcs11.ObjectHandle, alg *keyalg.Algorithm, input []byte) ([]byte, error) {
	m := (&token.Token{}).SignMechanism(alg)[0]
	if err := s.SignInit(m.Mechanism, m.Parameter, h); err != nil {
		return nil, err
	}
	return s.Sign(s.t.Context(), input)
}

func (s *session) publicKey(h pkcs11.ObjectHandle, alg *keyalg.Algorithm) crypto.PublicKey {
	if alg.Curve == nil {
		return &rsa.PublicKey{N: new(big.Int).SetBytes(must(s.Attribute(h, pkcs11.CKA_MODULUS))), E: 65537}
	}

	var point []byte
	must(asn1.Unmarshal(must(s.Attribute(h, pkcs11.CKA_EC_POINT)), &point))
	return must(ecdsa.ParseUncompressedPublicKey(alg.Curve, point))
}

var p256 = must(keyalg.ByName("P-256"))

func TestSignaturesVerify(t *testing.T) {
	s := newSession(t)
	for _, name := range []string{"P-256", "P-384", "P-521", "RSA-2048", "RSA-2048-SHA512", "RSA-PSS-2048", "RSA-PSS-2048-SHA384"} {
		alg := must(keyalg.ByName(name))
		public, private := s.generate(alg)

		digest := alg.Digest([]byte("text"))
		raw, err := s.sign(private, alg, alg.SignInput(digest))
		s.expect("C_Sign with "+name, err, pkcs11.CKR_OK)
		expect.Equal(t, name+" verifies", alg.Verify(s.publicKey(public, alg), digest, must(alg.EncodeSignature(raw))), true)
	}
}

func TestTheProfileIsThatOfTheModule(t *testing.T) {
	expect.Equal(t, "the kind", device.VendorOf("renamed.so", cryptoki.Manufacturer, cryptoki.Model).Hints.Kind, "AWS KMS")
}

func TestATemplateThatTheKeyWouldNotMatchIsRefused(t *testing.T) {
	s := newSession(t)
	for name, c := range map[string]struct {
		attribute *pkcs11.Attribute
		want      pkcs11.Error
	}{
		"a session object":   {token.Attr(pkcs11.CKA_TOKEN, false), pkcs11.CKR_TEMPLATE_INCONSISTENT},
		"extractable":        {token.Attr(pkcs11.CKA_EXTRACTABLE, true), pkcs11.CKR_TEMPLATE_INCONSISTENT},
		"for unwrapping":     {token.Attr(pkcs11.CKA_UNWRAP, true), pkcs11.CKR_TEMPLATE_INCONSISTENT},
		"with an end date":   {token.Attr(pkcs11.CKA_END_DATE, "20300101"), pkcs11.CKR_ATTRIBUTE_TYPE_INVALID},
		"for raw RSA":        {token.Attr(pkcs11.CKA_ALLOWED_MECHANISMS, pkcs11.CKM_RSA_X_509), pkcs11.CKR_MECHANISM_INVALID},
		"half of a CK_ULONG": {token.Attr(pkcs11.CKA_ALLOWED_MECHANISMS, []byte{1, 0, 0, 0}), pkcs11.CKR_ATTRIBUTE_VALUE_INVALID},
	} {
		_, _, err := s.generateWith(p256, c.attribute)
		s.expect("a key that is "+name, err, c.want)
	}

	for _, name := range []string{"RSA-2560", keyalg.Ed25519} {
		_, _, err := s.generateWith(must(keyalg.ByName(name)))
		s.expect("a key of "+name, err, pkcs11.CKR_MECHANISM_INVALID)
	}
	expect.Equal(t, "the keys in KMS", s.service.Living(), map[string][]string{})
}

func TestAKeySignsOnlyInItsOwnWay(t *testing.T) {
	s := newSession(t)
	pkcs1, pss := must(keyalg.ByName("RSA-2048")), must(keyalg.ByName("RSA-PSS-2048"))
	digest := make([]byte, 32)
	public, private := s.generate(pkcs1)
	_, ec := s.generate(p256)

	_, err := s.sign(private, pss, digest)
	s.expect("PSS with a key for PKCS #1", err, pkcs11.CKR_MECHANISM_INVALID)
	_, err = s.sign(private, pkcs1, make([]byte, 51))
	s.expect("PKCS #1 without a DigestInfo", err, pkcs11.CKR_DATA_INVALID)
	_, err = s.sign(ec, p256, make([]byte, 48))
	s.expect("P-256 with a digest of SHA-384", err, pkcs11.CKR_DATA_INVALID)
	_, err = s.sign(public, pkcs1, pkcs1.SignInput(digest))
	s.expect("a public key", err, pkcs11.CKR_KEY_FUNCTION_NOT_PERMITTED)

	expect.Equal(t, "signatures by KMS", s.service.Calls()[fakekms.Call{Operation: "Sign", Region: region}], 0)
}

func TestCodesThatTheWorkerActsOn(t *testing.T) {
	s := newSession(t)
	_, private := s.generate(p256)
	sign := func() error {
		_, err := s.sign(private, p256, make([]byte, 32))
		return err
	}

	s.service.Set(func(c *fakekms.Conditions) { c.Quotas["Sign"] = 0 })
	expect.Equal(t, "the worker retries after throttling", token.Throttled(cryptoki.ReturnCode(sign())), true)

	s.service.Set(func(c *fakekms.Conditions) {
		clear(c.Quotas)
		c.Policy = awskms.Policy{}
	})
	s.expect("C_Sign without permission", sign(), pkcs11.CKR_KEY_FUNCTION_NOT_PERMITTED)

	s.service.Set(func(c *fakekms.Conditions) { c.Revoked = true })
	s.expect("C_Sign with revoked credentials", sign(), pkcs11.CKR_USER_NOT_LOGGED_IN)
	s.expect("C_Logout", s.Logout(), pkcs11.CKR_OK)
	s.expect("C_Login with revoked credentials", s.Login(t.Context(), pkcs11.CKU_USER, fakekms.SignerPIN), pkcs11.CKR_PIN_INCORRECT)

	s.service.SetOutage(region, fakekms.Errors)
	s.expect("C_Login during an outage", s.Login(t.Context(), pkcs11.CKU_USER, fakekms.SignerPIN), pkcs11.CKR_DEVICE_ERROR)
}

func TestNothingWorksWithoutALogin(t *testing.T) {
	s := newSession(t)
	_, private := s.generate(p256)
	s.token.CloseAllSessions()
	s.Session = must(s.token.Session(s.token.OpenSession()))

	_, err := s.sign(private, p256, make([]byte, 32))
	s.expect("C_Sign", err, pkcs11.CKR_USER_NOT_LOGGED_IN)
	_, _, err = s.generateWith(p256)
	s.expect("C_GenerateKeyPair", err, pkcs11.CKR_USER_NOT_LOGGED_IN)
	s.expect("C_DestroyObject", s.DestroyObject(t.Context(), private), pkcs11.CKR_USER_NOT_LOGGED_IN)
	s.expect("C_Login of the SO", s.Login(t.Context(), pkcs11.CKU_SO, fakekms.SignerPIN), pkcs11.CKR_USER_TYPE_INVALID)
}

func TestImportedMaterialIsNotLocal(t *testing.T) {
	s := newSession(t)
	created := must(s.admin.CreateKey(t.Context(), &kms.CreateKeyInput{
		KeySpec: types.KeySpecEccNistP256, KeyUsage: types.KeyUsageTypeSignVerify, Origin: types.OriginTypeExternal,
		Tags: []types.Tag{{TagKey: aws.String(awskms.TagKey), TagValue: aws.String("test")}},
	}))
	alias := aws.String("alias/chancery/test/old")
	must(s.admin.CreateAlias(t.Context(), &kms.CreateAliasInput{AliasName: alias, TargetKeyId: created.KeyMetadata.KeyId}))
	_, generated := s.generate(p256)

	found := s.find(token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_PRIVATE_KEY), token.Attr(pkcs11.CKA_LABEL, "old"))
	for _, attribute := range []uint{pkcs11.CKA_LOCAL, pkcs11.CKA_ALWAYS_SENSITIVE, pkcs11.CKA_NEVER_EXTRACTABLE} {
		expect.Equal(t, "the attribute of the imported key", must(s.Attribute(found[0], attribute)), []byte{0})
		expect.Equal(t, "the attribute of the generated key", must(s.Attribute(generated, attribute)), []byte{1})
	}
}

func TestThePublicHalfGoesWithThePrivateHalf(t *testing.T) {
	s := newSession(t)
	public, private := s.generate(p256)
	expect.Equal(t, "the objects", s.find(), []pkcs11.ObjectHandle{private, public})

	s.expect("destroying the public half", s.DestroyObject(t.Context(), public), pkcs11.CKR_ACTION_PROHIBITED)
	s.expect("destroying the private half", s.DestroyObject(t.Context(), private), pkcs11.CKR_OK)
	s.expect("destroying the public half then", s.DestroyObject(t.Context(), public), pkcs11.CKR_OBJECT_HANDLE_INVALID)
	expect.Equal(t, "the objects then", len(s.find()), 0)
}

func TestTheLastErrorIsADataObject(t *testing.T) {
	s := newSession(t)
	s.token.NoteError("permission denied")

	data := token.Attr(pkcs11.CKA_CLASS, pkcs11.CKO_DATA)
	lastError := s.find(data, token.Attr(pkcs11.CKA_LABEL, device.LastErrorLabel))[0]
	warnings := s.find(data, token.Attr(pkcs11.CKA_LABEL, device.WarningsLabel))[0]
	expect.Equal(t, "the last error", string(must(s.Attribute(lastError, pkcs11.CKA_VALUE))), "permission denied")
	expect.Equal(t, "the warnings", string(must(s.Attribute(warnings, pkcs11.CKA_VALUE))), "[]")
}

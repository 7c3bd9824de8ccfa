package aws_test

import (
	"crypto/ed25519"
	"crypto/x509"
	"testing"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/kms"
	"chancery/test/kit/kmstest"
)

func newFamily(t *testing.T) *client {
	c := newClient(t, kmstest.EncryptionKey("customers"))
	c.SetPolicies(kmstest.Policy("customers", `{"vendor_backup": true, "openers": ["machine:*"], "wait_days": 10, "aliases": ["prod/All"],
		"family": {"names": ["prod/*"], "creators": ["machine:app"]}}`))
	return c
}

// The calls are those of Terraform's aws_kms_key and aws_kms_alias, in their order.
func TestTheLifeOfAKeyAndItsAlias(t *testing.T) {
	c := newFamily(t)
	id := c.call("CreateKey", `{"Description": "Orders", "CustomerMasterKeySpec": "SYMMETRIC_DEFAULT", "KeyUsage": "ENCRYPT_DECRYPT",
		"BypassPolicyLockoutSafetyCheck": false, "Tags": [{"TagKey": "team", "TagValue": "shop"}]}`).Text("KeyMetadata.KeyId")
	on := func(operation, more string) kmstest.Answer { return c.call(operation, `{"KeyId": %q`+more+`}`, id) }
	on("EnableKeyRotation", "").Is(200, `{}`)
	on("GetKeyRotationStatus", "").Is(200, `{"KeyId": "*", "KeyRotationEnabled": true, "RotationPeriodInDays": 365}`)
	on("GetKeyPolicy", `, "PolicyName": "default"`).Is(200, `{"PolicyName": "default", "Policy": "*"}`)
	on("TagResource", `, "Tags": [{"TagKey": "stage", "TagValue": "prod"}]`).Is(200, `{}`)
	on("UntagResource", `, "TagKeys": ["team"]`).Is(200, `{}`)
	on("ListResourceTags", "").Is(200, `{"Tags": [{"TagKey": "stage", "TagValue": "prod"}], "Truncated": false}`)
	on("DescribeKey", "").Has(200, "KeyMetadata.Description", "Orders")

	const alias = `{"AliasName": %q, "TargetKeyId": %q}`
	c.call("CreateAlias", alias, "alias/prod/Orders", id).Is(200, `{}`)
	c.call("CreateAlias", alias, "alias/prod/Orders", id).Is(400, failure, "AlreadyExists")
	c.call("CreateAlias", alias, "alias/prod/All", id).Is(400, failure, "AlreadyExists")
	c.call("CreateAlias", alias, "alias/test/Orders", id).Is(400, failure, "AccessDenied")
	c.call("CreateAlias", alias, "alias/prod/Other", "alias/customers").Is(400, failure, "AccessDenied")
	c.call("ListAliases", `{"Limit": 2}`).Has(200, "NextMarker", "prod/Orders")
	c.call("ListAliases", `{"Marker": "prod/Orders"}`).Has(200, "Aliases.0.TargetKeyId", id)
	c.call("DescribeKey", `{"KeyId": "alias/prod/All"}`).Has(200, "KeyMetadata.Arn", arn("customers"))
	sealed := c.call("Encrypt", `{"KeyId": "alias/prod/Orders", "Plaintext": "aGk="}`).Text("CiphertextBlob")
	decrypt := func() kmstest.Answer { return c.call("Decrypt", `{"CiphertextBlob": %q}`, sealed) }
	on("RotateKeyOnDemand", "").Is(200, `{"KeyId": "*"}`)

	next := c.call("CreateKey", `{}`).Text("KeyMetadata.KeyId")
	c.call("UpdateAlias", alias, "alias/prod/Orders", next).Is(200, `{}`)
	c.call("DescribeKey", `{"KeyId": "alias/prod/Orders"}`).Has(200, "KeyMetadata.KeyId", next)
	c.call("DeleteAlias", `{"AliasName": "alias/prod/Orders"}`).Is(200, `{}`)
	c.call("DescribeKey", `{"KeyId": "alias/prod/Orders"}`).Is(400, failure, "NotFound")
	decrypt().Has(200, "KeyId", "arn:aws:kms:eu-west-1:000000000000:key/"+id)

	on("ScheduleKeyDeletion", `, "PendingWindowInDays": 7`).
		Is(200, `{"KeyId": "*", "DeletionDate": "*", "KeyState": "PendingDeletion", "PendingWindowInDays": 10}`)
	decrypt().Is(400, failure, "KMSInvalidState")
	on("EnableKey", "").Is(400, failure, "KMSInvalidState")
	on("CancelKeyDeletion", "").Is(200, `{"KeyId": "*"}`)
	decrypt().Is(400, failure, "Disabled")
	on("EnableKey", "").Is(200, `{}`)
	decrypt().Has(200, "Plaintext", "aGk=")
	on("ScheduleKeyDeletion", "").Has(200, "PendingWindowInDays", 30.0)
	on("DescribeKey", "").Has(200, "KeyMetadata.KeyState", "PendingDeletion")
	c.Ahead = 31 * 24 * time.Hour
	on("DescribeKey", "").Is(400, failure, "NotFound")

	c.call("CreateKey", `{"Policy": "{}"}`).Is(400, failure, "Validation")
	c.call("CreateKey", `{"KeySpec": "RSA_2048"}`).Is(400, failure, "AccessDenied")
	c.call("CreateKey", `{"Tags": [{"TagKey": "chancery:family", "TagValue": "other"}]}`).Is(400, failure, "AccessDenied")
}

func TestARecoveredKeyDecryptsUnderItsAlias(t *testing.T) {
	c := newFamily(t)
	create := func() string {
		id := c.call("CreateKey", `{}`).Text("KeyMetadata.KeyId")
		c.call("CreateAlias", `{"AliasName": "alias/prod/Orders", "TargetKeyId": %q}`, id).Is(200, `{}`)
		return id
	}

	create()
	sealed := c.call("Encrypt", `{"KeyId": "alias/prod/Orders", "Plaintext": "aGk="}`)
	kmstest.Exec(t, c.Fixture, "DELETE FROM tenant_name", "DELETE FROM tenant_key")
	meanwhile := create()
	officer := admin.Principal{Kind: admin.ByOfficer, Name: "ada", Assignments: []rbac.Assignment{{Role: rbac.CryptoOfficer}}}
	lost := kms.LostTenant{Family: "customers", Name: "prod/Orders", Ciphertext: sealed.Bytes("CiphertextBlob")}
	if _, err := c.Tenants.Recover(t.Context(), kms.Caller{Principal: officer}, lost); err != nil {
		t.Fatal(err)
	}

	const request = `{"KeyId": %q, "CiphertextBlob": %q}`
	c.call("Decrypt", request, "alias/prod/Orders", sealed.Text("CiphertextBlob")).Has(200, "Plaintext", "aGk=")
	c.call("Decrypt", request, meanwhile, sealed.Text("CiphertextBlob")).Is(400, failure, "IncorrectKey")
}

func TestGenerateAndVerifyMac(t *testing.T) {
	c := newFamily(t)
	id := c.call("CreateKey", `{"KeySpec": "HMAC_256", "KeyUsage": "GENERATE_VERIFY_MAC"}`).Text("KeyMetadata.KeyId")
	const request = `{"KeyId": %q, "MacAlgorithm": "HMAC_SHA_256", "Message": %q, "Mac": %q}`
	mac := c.call("GenerateMac", request, id, "aGk=", "").Text("Mac")
	c.call("VerifyMac", request, id, "aGk=", mac).Has(200, "MacValid", true)
	c.call("VerifyMac", request, id, "aG8=", mac).Is(400, failure, "KMSInvalidMac")
	c.call("GenerateMac", request, "alias/customers", "aGk=", "").Is(400, failure, "InvalidKeyUsage")
	c.call("Encrypt", `{"KeyId": %q, "Plaintext": "aGk="}`, id).Is(400, failure, "InvalidKeyUsage")
}

func TestEd25519SignsTheMessageItself(t *testing.T) {
	key := kmstest.DigestKey("tokens")
	key.Algorithm = "Ed25519"
	c := newClient(t, key)
	const request = `{"KeyId": "tokens", "SigningAlgorithm": "ED25519_SHA_512", "Message": "aGk=", "MessageType": %q}`
	public, err := x509.ParsePKIXPublicKey(c.call("GetPublicKey", `{"KeyId": "tokens"}`).Bytes("PublicKey"))
	if err != nil {
		t.Fatal(err)
	}
	if !ed25519.Verify(public.(ed25519.PublicKey), []byte("hi"), c.call("Sign", request, "RAW").Bytes("Signature")) {
		t.Error("the signature does not verify")
	}
	c.call("Sign", request, "DIGEST").Is(400, failure, "Validation")
}

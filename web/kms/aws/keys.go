package aws

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"uuid"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/web/kms/gateway"
)

// account is in every ARN, because clients match ARNs against patterns.
const account = "000000000000"

// key finds a key by its ID, alias or the ARN of either. A key's alias is its name. Region and account do not matter.
func (c *call) key(ctx context.Context, reference string) (*kms.Key, error) {
	if reference == "" {
		return nil, kms.Refuse(kms.Invalid, "the key is missing; give alias/NAME, a key ID or an ARN")
	}
	resource := reference[strings.LastIndexByte(reference, ':')+1:]
	if id, err := uuid.Parse(strings.TrimPrefix(resource, "key/")); err == nil {
		return c.Sealing.KeyByID(ctx, c.caller.Principal, blob.KeyID(id))
	}
	return c.Sealing.Key(ctx, c.caller.Principal, strings.TrimPrefix(resource, "alias/"))
}

// arn returns a key's ARN. If the client gave one it gets the same back, which the Encryption SDK insists on.
func (c *call) arn(reference string, id blob.KeyID) string {
	if strings.HasPrefix(reference, "arn:") {
		return reference[:strings.LastIndexByte(reference, ':')] + ":key/" + id.String()
	}
	return "arn:aws:kms:" + c.region + ":" + account + ":key/" + id.String()
}

func signingAlgorithm(a *keyalg.Algorithm) string {
	scheme := map[keyalg.Scheme]string{keyalg.SchemeECDSA: "ECDSA", keyalg.SchemePKCS1: "RSASSA_PKCS1_V1_5", keyalg.SchemePSS: "RSASSA_PSS"}
	return scheme[a.Scheme] + "_" + strings.ReplaceAll(a.Hash.String(), "-", "_")
}

// capabilities returns the members that DescribeKey and GetPublicKey share.
func capabilities(k *kms.Key) (output, error) {
	a, err := keyalg.ByName(k.Newest().Algorithm())
	if err != nil {
		return nil, err
	}
	spec, algorithms := symmetric, []string{symmetric}
	switch {
	case a.Name == keyalg.Secp256k1:
		spec = "ECC_SECG_P256K1"
	case a.Curve != nil:
		spec = "ECC_NIST_P" + strconv.Itoa(a.Curve.Params().BitSize)
	case a.Bits > 0:
		spec, algorithms = "RSA_"+strconv.Itoa(a.Bits), slices.Sorted(maps.Keys(oaepHashes))
	}
	out := output{"KeySpec": spec, "CustomerMasterKeySpec": spec}
	if k.Purpose == audit.PurposeDigest {
		out["KeyUsage"], out["SigningAlgorithms"] = "SIGN_VERIFY", []string{signingAlgorithm(a)}
	} else {
		out["KeyUsage"], out["EncryptionAlgorithms"] = "ENCRYPT_DECRYPT", algorithms
	}
	return out, nil
}

func (c *call) describeKey(ctx context.Context) (output, error) {
	k, err := c.key(ctx, c.Key)
	if err != nil {
		return nil, err
	}
	out, err := capabilities(k)
	if err != nil {
		return nil, err
	}
	created, err := c.Sealing.Created(ctx, k.Versions()[0])
	maps.Copy(out, output{
		"KeyId": k.ID.String(), "Arn": c.arn(c.Key, k.ID), "AWSAccountId": account, "CreationDate": created.Unix(),
		"Enabled": k.Enabled(), "KeyState": map[bool]string{true: "Enabled", false: "Disabled"}[k.Enabled()],
		"Description": k.Versions()[0].Description(), "Origin": "AWS_KMS", "KeyManager": "CUSTOMER", "MultiRegion": false,
	})
	return output{"KeyMetadata": out}, err
}

func (c *call) publicKey(ctx context.Context) (output, error) {
	k, err := c.key(ctx, c.Key)
	if err != nil {
		return nil, err
	}
	if k.Purpose == audit.PurposeSealing {
		return nil, kms.Refuse(gateway.Unsupported, "key %s is symmetric", k.Name)
	}
	out, err := capabilities(k)
	if err == nil {
		out["KeyId"], out["PublicKey"] = c.arn(c.Key, k.ID), k.Newest().SPKI()
	}
	return out, err
}

func (c *call) list(ctx context.Context) (output, error) {
	keys, err := c.Sealing.Keys(ctx, c.caller.Principal)
	if c.Key != "" && err == nil {
		keys = make([]*kms.Key, 1)
		keys[0], err = c.key(ctx, c.Key)
	}
	if err != nil {
		return nil, err
	}
	if c.Limit < 0 || c.Limit > 1000 {
		return nil, kms.Refuse(kms.Invalid, "Limit must be 1 to 1000")
	}
	keys = slices.DeleteFunc(keys, func(k *kms.Key) bool { return k.Name < c.Marker })
	out, items := output{"Truncated": false}, []output{}
	if limit := cmp.Or(c.Limit, 100); len(keys) > limit {
		out["Truncated"], out["NextMarker"], keys = true, keys[limit].Name, keys[:limit]
	}
	for _, k := range keys {
		item := output{"KeyId": k.ID.String(), "KeyArn": c.arn("", k.ID)}
		if alias := "alias/" + k.Name; c.operation == "ListAliases" {
			item = output{
				"AliasName":   alias,
				"AliasArn":    "arn:aws:kms:" + c.region + ":" + account + ":" + alias,
				"TargetKeyId": k.ID.String(),
			}
		}
		items = append(items, item)
	}
	out[strings.TrimPrefix(c.operation, "List")] = items
	return out, nil
}

func (c *call) signOrVerify(ctx context.Context) (output, error) {
	k, err := c.key(ctx, c.Key)
	if err = cmp.Or(err, checkLength("Message", c.Message, maxMessage)); err != nil {
		return nil, err
	}
	alg, digest, err := gateway.Digest(k, c.Message, c.MessageType == "DIGEST")
	out := output{"KeyId": c.arn(c.Key, k.ID), "SigningAlgorithm": c.SigningAlgorithm}
	switch {
	case err != nil:
	case !slices.Contains([]string{"", "RAW", "DIGEST"}, c.MessageType):
		err = kms.Refuse(kms.Invalid, "MessageType must be RAW or DIGEST")
	case c.SigningAlgorithm != signingAlgorithm(alg):
		err = kms.Refuse(kms.WrongUsage, "the SigningAlgorithm of key %s is %s", k.Name, signingAlgorithm(alg))
	case c.operation == "Sign":
		out["Signature"], err = c.Sign(ctx, c.caller, k, digest)
	case c.DryRun:
		err = kms.ErrDryRun
	case alg.Verify(k.Newest().Public(), digest, c.Signature):
		out["SignatureValid"] = true
	default:
		err = kms.Refuse(badSignature, "the signature is not valid for this message and key")
	}
	return out, err
}

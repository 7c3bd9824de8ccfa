package aws

import (
	"context"
	"crypto/rsa"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"uuid"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/kms/tenant"
	"chancery/web/compat/gateway"
)

// account is in every ARN, because clients match ARNs against patterns.
const account = "000000000000"

var arnPattern = regexp.MustCompile(`^arn:[^:]+:kms:[^:]*:[^:]*:(key|alias)/[^:]+$`)

// key finds a key by its ID, alias or the ARN of either. A key's aliases are its names. Region and account do not matter.
func (c *call) key(ctx context.Context, reference string) (*kms.Key, error) {
	if reference == "" {
		return nil, kms.Refuse(refusal.Invalid, "the key is missing; give alias/NAME, a key ID or an ARN")
	}
	if strings.Contains(reference, ":") && !arnPattern.MatchString(reference) {
		return nil, kms.Refuse(refusal.NoSuchItem, "the ARN is not that of a key; write arn:aws:kms:REGION:ACCOUNT:key/ID, or alias/NAME")
	}

	resource := reference[strings.LastIndexByte(reference, ':')+1:]
	if id, err := uuid.Parse(strings.TrimPrefix(resource, "key/")); err == nil {
		return c.keyByID(ctx, blob.KeyID(id))
	}

	return c.Encryption.Key(ctx, c.caller.Principal, strings.TrimPrefix(resource, "alias/"))
}

// keyByID does not find a destroyed tenant key, as AWS does not.
func (c *call) keyByID(ctx context.Context, id blob.KeyID) (*kms.Key, error) {
	k, err := c.Encryption.KeyByID(ctx, c.caller.Principal, id)
	if err != nil {
		return nil, err
	}
	if k.Tenant != nil && k.TenantState() == tenant.Destroyed {
		return nil, kms.Refuse(refusal.NoSuchItem, "key %s was destroyed", id)
	}
	return k, nil
}

// symmetricKey finds the key of a request that names no RSA algorithm.
func (c *call) symmetricKey(ctx context.Context, reference string) (*kms.Key, error) {
	k, err := c.key(ctx, reference)
	if err != nil {
		return nil, err
	}
	if _, isRSA := k.Newest().Public().(*rsa.PublicKey); isRSA && k.Purpose == audit.PurposeDecrypt {
		return nil, kms.Refuse(refusal.WrongUsage,
			"key %s is an RSA key, which Encrypt and Decrypt use with the EncryptionAlgorithm RSAES_OAEP_SHA_256 or _SHA_1", k.Name)
	}
	return k, nil
}

// arn returns a key's ARN. If the client gave one it gets the same back, which the Encryption SDK insists on.
func (c *call) arn(reference string, id blob.KeyID) string {
	if strings.HasPrefix(reference, "arn:") {
		return reference[:strings.LastIndexByte(reference, ':')] + ":key/" + id.String()
	}
	return c.ownARN("key/" + id.String())
}

func (c *call) ownARN(resource string) string {
	return "arn:aws:kms:" + c.region + ":" + account + ":" + resource
}

// capabilities are the members that the answers of DescribeKey and GetPublicKey share.
type capabilities struct {
	Spec                 string   `json:"KeySpec"`
	DeprecatedSpec       string   `json:"CustomerMasterKeySpec"`
	Usage                string   `json:"KeyUsage"`
	SigningAlgorithms    []string `json:"SigningAlgorithms,omitzero"`
	EncryptionAlgorithms []string `json:"EncryptionAlgorithms,omitzero"`
	MACAlgorithms        []string `json:"MacAlgorithms,omitzero"`
}

func keySpec(a *keyalg.Algorithm) string {
	switch {
	case a.Name == keyalg.Secp256k1:
		return "ECC_SECG_P256K1"
	case a.Name == keyalg.Ed25519:
		return "ECC_NIST_EDWARDS25519"
	case a.Curve != nil:
		return "ECC_NIST_P" + strconv.Itoa(a.Curve.Params().BitSize)
	case a.Bits > 0:
		return "RSA_" + strconv.Itoa(a.Bits)
	}

	return symmetric
}

func capabilitiesOf(k *kms.Key) (capabilities, error) {
	a, err := keyalg.ByName(k.Newest().Algorithm())
	if err != nil {
		return capabilities{}, err
	}

	out := capabilities{Spec: keySpec(a), DeprecatedSpec: keySpec(a), Usage: "ENCRYPT_DECRYPT"}
	switch {
	case k.Tenant != nil && k.Tenant.MACOnly:
		out = capabilities{Spec: macSpec, DeprecatedSpec: macSpec, Usage: macUsage, MACAlgorithms: []string{macAlgorithm}}
	case k.Purpose == audit.PurposeDigest:
		out.Usage = "SIGN_VERIFY"
		out.SigningAlgorithms = []string{signingAlgorithm(a)}
	case strings.HasPrefix(out.Spec, "RSA_"):
		out.EncryptionAlgorithms = slices.Sorted(maps.Keys(oaepHashes))
	default:
		out.EncryptionAlgorithms = []string{symmetric}
	}

	return out, nil
}

// keyRequest is the request of the operations that only read a key.
type keyRequest struct {
	common
	Key string `json:"KeyId"`
}

type describeKeyAnswer struct {
	Metadata keyMetadata `json:"KeyMetadata"`
}

type keyMetadata struct {
	capabilities
	ID          string `json:"KeyId"`
	ARN         string `json:"Arn"`
	Account     string `json:"AWSAccountId"`
	Created     int64  `json:"CreationDate"`
	Enabled     bool   `json:"Enabled"`
	State       string `json:"KeyState"`
	Description string `json:"Description"`
	Origin      string `json:"Origin"`
	Manager     string `json:"KeyManager"`
	MultiRegion bool   `json:"MultiRegion"`
	Material    string `json:"CurrentKeyMaterialId,omitzero"`
	Deletion    int64  `json:"DeletionDate,omitzero"`
}

func (c *call) describeKey(ctx context.Context, in keyRequest) (*describeKeyAnswer, error) {
	k, err := c.key(ctx, in.Key)
	if err != nil {
		return nil, err
	}
	return c.describe(ctx, in.Key, k)
}

const pendingDeletion = "PendingDeletion"

func (c *call) describe(ctx context.Context, reference string, k *kms.Key) (*describeKeyAnswer, error) {
	can, err := capabilitiesOf(k)
	if err != nil {
		return nil, err
	}

	first := k.Versions()[0]
	created, err := c.Encryption.Created(ctx, first)
	if err != nil {
		return nil, err
	}

	metadata := keyMetadata{
		capabilities: can, ID: k.ID.String(), ARN: c.arn(reference, k.ID), Account: account, Created: created.Unix(),
		Enabled: k.Enabled(), State: "Disabled", Description: first.Description(), Origin: "AWS_KMS", Manager: "CUSTOMER",
	}
	if metadata.Enabled {
		metadata.State = "Enabled"
	}

	if t := k.Tenant; t != nil {
		metadata.Created = t.Created(1).Unix()
		metadata.Description = t.Description
		metadata.Material = materialID(k.TenantMaterial(t.Latest()))
		if !t.DestroyAt.IsZero() {
			metadata.State = pendingDeletion
			metadata.Deletion = t.DestroyAt.Unix()
		}
	} else if k.Purpose == audit.PurposeEncryption {
		latest, err := c.Latest(ctx, k)
		if err != nil {
			return nil, err
		}
		metadata.Material = materialID(latest.SPKIHash())
	}

	return &describeKeyAnswer{Metadata: metadata}, nil
}

type publicKeyAnswer struct {
	capabilities
	Key    string `json:"KeyId"`
	Public []byte `json:"PublicKey"`
}

func (c *call) publicKey(ctx context.Context, in keyRequest) (*publicKeyAnswer, error) {
	k, err := c.key(ctx, in.Key)
	if err != nil {
		return nil, err
	}
	if k.Purpose == audit.PurposeEncryption {
		return nil, kms.Refuse(gateway.Unsupported, "key %s is symmetric", k.Name)
	}
	if !k.Enabled() {
		return nil, kms.Refuse(refusal.KeyDisabled, "key %s is %s", k.Name, k.Newest().ShownState())
	}

	can, err := capabilitiesOf(k)
	if err != nil {
		return nil, err
	}

	return &publicKeyAnswer{capabilities: can, Key: c.arn(in.Key, k.ID), Public: k.Newest().SPKI()}, nil
}

// listRequest is the request of the operations that list.
type listRequest struct {
	common
	Key    string `json:"KeyId"` // if set, only this one
	Limit  *int   `json:"Limit"`
	Marker string `json:"Marker"`
}

func (in listRequest) limit() (int, error) {
	if in.Limit == nil {
		return 100, nil
	}
	if *in.Limit < 1 || *in.Limit > 1000 {
		return 0, kms.Refuse(refusal.Invalid, "Limit must be 1 to 1000")
	}
	return *in.Limit, nil
}

var errMarker = kms.Refuse(badMarker, "Marker is not a NextMarker of this list; begin again without it")

// continuation says whether a list has a next page, and where that begins.
type continuation struct {
	Truncated  bool   `json:"Truncated"`
	NextMarker string `json:"NextMarker,omitzero"`
}

// listed returns the keys that a request to list is about: from its marker on, and one more than its limit.
func (c *call) listed(ctx context.Context, in listRequest, page kms.KeyPage) ([]*kms.Key, error) {
	if in.Key != "" {
		k, err := c.key(ctx, in.Key)
		if err != nil {
			return nil, err
		}
		return []*kms.Key{k}, nil
	}

	limit, err := in.limit()
	if err != nil {
		return nil, err
	}
	page.Limit = limit + 1

	if in.Marker != "" {
		page.From, err = c.Encryption.Key(ctx, c.caller.Principal, in.Marker)
		if refusal.As(err) != nil {
			return nil, errMarker
		}
		if err != nil {
			return nil, err
		}
	}

	return c.Encryption.Tenants.WithOfficersKeys(ctx, c.caller.Principal, page)
}

// page returns the part of a list that a request asks for. An item's marker is unique.
func page[T any](in listRequest, items []T, marker func(T) string) ([]T, continuation, error) {
	limit, err := in.limit()
	if err != nil {
		return nil, continuation{}, err
	}

	if in.Marker != "" {
		first := slices.IndexFunc(items, func(item T) bool { return marker(item) == in.Marker })
		if first < 0 {
			return nil, continuation{}, errMarker
		}
		items = items[first:]
	}

	if len(items) > limit {
		return items[:limit], continuation{Truncated: true, NextMarker: marker(items[limit])}, nil
	}

	return items, continuation{}, nil
}

type listKeysAnswer struct {
	continuation
	Keys []listedKey `json:"Keys"`
}

type listedKey struct {
	ID  string `json:"KeyId"`
	ARN string `json:"KeyArn"`
}

func (c *call) listKeys(ctx context.Context, in listRequest) (*listKeysAnswer, error) {
	all, err := c.listed(ctx, in, kms.KeyPage{})
	if err != nil {
		return nil, err
	}
	keys, next, err := page(in, all, (*kms.Key).Reference)
	if err != nil {
		return nil, err
	}

	out := &listKeysAnswer{continuation: next}
	for _, k := range keys {
		out.Keys = append(out.Keys, listedKey{ID: k.ID.String(), ARN: c.arn("", k.ID)})
	}

	return out, nil
}

type listAliasesAnswer struct {
	continuation
	Aliases []listedAlias `json:"Aliases"`
}

type listedAlias struct {
	Name   string `json:"AliasName"`
	ARN    string `json:"AliasArn"`
	Target string `json:"TargetKeyId"`
}

func (c *call) listAliases(ctx context.Context, in listRequest) (*listAliasesAnswer, error) {
	keys, err := c.listed(ctx, in, kms.KeyPage{OnlyNamed: true})
	if err != nil {
		return nil, err
	}

	var all []listedAlias
	for _, k := range keys {
		for _, name := range k.Names() {
			all = append(all, listedAlias{Name: "alias/" + name, ARN: c.ownARN("alias/" + name), Target: k.ID.String()})
		}
	}

	aliases, next, err := page(in, all, func(a listedAlias) string { return strings.TrimPrefix(a.Name, "alias/") })
	if err != nil {
		return nil, err
	}

	return &listAliasesAnswer{continuation: next, Aliases: aliases}, nil
}

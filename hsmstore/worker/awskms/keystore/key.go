package keystore

import (
	"encoding/json/v2"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"chancery/hsmstore/protocol/keyalg"
)

// Key is a KMS key for signing. All its replicas share the ID and the key material.
type Key struct {
	ID string
	Attributes
	Algorithm *keyalg.Algorithm // for its curve or size; an RSA key can sign with any padding and hash
	Imported  bool              // the key material was generated outside KMS
	Public    []byte            // SubjectPublicKeyInfo; nil if KMS has not shown it, as for a key that is disabled
	Expires   time.Time         // when KMS deletes imported key material, in the Region that does so first; zero: never

	multiRegion bool
}

// Attributes are the PKCS#11 attributes for which KMS has no place. Their JSON is the key's description, and so is a stored format.
//
// A key that another program has created has no such description. Its label is the end of its alias, and its CKA_ID is its key ID.
type Attributes struct {
	Label      string `json:"label"`
	CKAID      []byte `json:"id,omitempty"`
	Subject    []byte `json:"subject,omitempty"`
	Mechanisms []uint `json:"mechanisms,omitempty"` // the only mechanisms with which the key signs; none: any
}

// descriptionPrefix begins the description of a key that the module has generated.
const descriptionPrefix = "Chancery key; do not edit: "

// maxDescription is the limit of CreateKey.
const maxDescription = 8192

func (a Attributes) description() (string, error) {
	text, err := json.Marshal(a)
	if err != nil {
		return "", fmt.Errorf("%w: %v", ErrUnsupported, err)
	}

	description := descriptionPrefix + string(text)
	if len(description) > maxDescription {
		return "", fmt.Errorf("%w: the label and subject need more than the %d characters of a description", ErrUnsupported, maxDescription)
	}
	return description, nil
}

// parseDescription is the inverse of [Attributes.description]; ok is false for any other text.
func parseDescription(description string) (a Attributes, ok bool) {
	text, ours := strings.CutPrefix(description, descriptionPrefix)
	if !ours {
		return Attributes{}, false
	}
	if err := json.Unmarshal([]byte(text), &a); err != nil {
		return Attributes{}, false
	}
	return a, true
}

// keySpecs has the kinds of keys that the module supports. Each signs a digest, so that the limit of 4,096 bytes on a message never
// applies. That rules out Ed25519, which would have to send a whole CRL.
var keySpecs = map[types.KeySpec]string{
	types.KeySpecEccNistP256:   "P-256",
	types.KeySpecEccNistP384:   "P-384",
	types.KeySpecEccNistP521:   "P-521",
	types.KeySpecEccSecgP256k1: keyalg.Secp256k1,
	types.KeySpecRsa2048:       "RSA-2048",
	types.KeySpecRsa3072:       "RSA-3072",
	types.KeySpecRsa4096:       "RSA-4096",
}

func specOf(algorithm string) (types.KeySpec, error) {
	for spec, name := range keySpecs {
		if name == algorithm {
			return spec, nil
		}
	}
	return "", fmt.Errorf("%w: keys of algorithm %s", ErrUnsupported, algorithm)
}

// keyOf returns the key that KMS has described. name is the end of its alias. A key that the module cannot use has no algorithm.
func keyOf(m *types.KeyMetadata, name string) Key {
	k := Key{ID: aws.ToString(m.KeyId), Imported: m.Origin != types.OriginTypeAwsKms, multiRegion: aws.ToBool(m.MultiRegion)}
	k.Expires = aws.ToTime(m.ValidTo)
	if m.KeyUsage == types.KeyUsageTypeSignVerify {
		k.Algorithm, _ = keyalg.ByName(keySpecs[m.KeySpec]) // nil for an unknown spec
	}

	var ours bool
	if k.Attributes, ours = parseDescription(aws.ToString(m.Description)); !ours {
		k.Label = name
	}
	if len(k.CKAID) == 0 {
		k.CKAID = []byte(k.ID)
	}
	return k
}

var notInAlias = regexp.MustCompile(`[^A-Za-z0-9_-]+`)

// aliasName returns the end of a new key's alias. Its label helps a reader of AWS's console, and its ID makes it unique.
func aliasName(label, id string) string {
	const maxLabel = 100 // an alias has at most 256 characters
	readable := notInAlias.ReplaceAllString(strings.TrimPrefix(label, "chancery:"), "-")
	if readable == "" {
		readable = "throw-away"
	}
	return readable[:min(len(readable), maxLabel)] + "/" + id
}

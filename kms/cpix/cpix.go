// Package cpix reads a request for content keys and fills it in. The format is DASH-IF's Content Protection Information Exchange
// (CPIX) 2.3, on its own or in the profile of AWS's SPEKE 2.0.
//
// [Read] refuses everything that can be refused and fills in the signalling, which needs no key. So keys are derived, and recorded as
// delivered, only for a request that [Request.Fill] will answer. What a request has and this package does not know is refused by name.
//
// Usage rules are returned as they were sent: nothing checks their values, or whether they suit a DRM system's security levels. No IV
// is generated, and PlayReady's optional checksum is omitted. The issuer and dates of a recipient's certificate are not checked,
// because the token alone decides who gets keys. If a quota is reached within a document, its first keys are recorded although nobody
// received them.
//
// According to its source, Shaka Packager refuses a usage rule that has both a video and an audio filter, and reads encrypted keys only
// in SPEKE's form.
package cpix

import (
	"crypto/x509"
	"encoding/base64"
	"strconv"
	"strings"
	"unicode"
	"uuid"

	"chancery/internal/plaintext"
	"chancery/internal/refusal"
)

const (
	version      = "2.3"
	maxKeys      = 32
	maxContentID = 256 // bytes; it is recorded with each key, and is part of the signalling
)

// Key is a content key that is asked for.
type Key struct {
	ID     uuid.UUID
	Period uint32 // its index; 0 for content without key rotation

	scheme  string // of Common Encryption, or ""
	iv      []byte
	element *element
}

// Request is a document that has passed all checks.
type Request struct {
	Content   string
	Keys      []*Key
	Recipient *x509.Certificate // to which the keys are encrypted, or nil

	speke bool
	root  *element
}

func refuse(format string, args ...any) error {
	return refusal.New(refusal.Invalid, "", format, args...)
}

func quote(text string) string { return plaintext.Quote(refusal.Clip(text)) }

func printable(err error) string { return plaintext.Visible(plaintext.Clip(err.Error(), 200)) }

// Read checks a request. spekeVersion is its header X-Speke-Version; without one, SPEKE's rules do not apply.
// Errors: *[SPEKEError], or a refusal.
func Read(document []byte, spekeVersion string) (*Request, error) {
	if spekeVersion != "" && spekeVersion != "2.0" {
		return nil, &SPEKEError{"Unsupported SPEKE version", "only 2.0 is supported"}
	}

	root, err := parse(document)
	if err != nil {
		return nil, err
	}

	r := &Request{Content: root.get("contentId"), speke: spekeVersion != "", root: root}
	for _, step := range []func() error{r.checkRoot, r.readKeys, r.checkSPEKE, r.readPeriods, r.readRecipient, r.fillSignalling} {
		if err := step(); err != nil {
			return nil, err
		}
	}

	return r, nil
}

func (r *Request) checkRoot() error {
	switch v := r.root.get("version"); {
	case strings.TrimSpace(r.Content) == "":
		return r.standardError("Missing CPIX@contentId", "the keys are derived from it; SPEKE 1, which sends only an id, is not supported")
	case len(r.Content) > maxContentID:
		return refuse("contentId is longer than %d bytes", maxContentID)
	// XML parsers differ in what they make of these, so packager and licence server might not derive the same keys.
	case strings.ContainsFunc(r.Content, unicode.IsControl), strings.ContainsRune(r.Content, unicode.ReplacementChar):
		return refuse("contentId has a control character or a damaged one")
	case r.Content != strings.TrimSpace(r.Content):
		return refuse("contentId begins or ends with a space, which would give other keys than without it")
	case v == "" && r.speke:
		return r.standardError("Missing CPIX@version", "it must be "+version)
	case v != "" && v != version:
		return r.standardError("Unsupported CPIX@version", "it must be "+version)
	}

	return nil
}

func readUUID(e *element, attribute string) (uuid.UUID, error) {
	id, err := uuid.Parse(strings.TrimSpace(e.get(attribute)))
	if err != nil {
		return id, refuse("%s@%s must be a UUID, and is %s", e.name, attribute, quote(e.get(attribute)))
	}
	return id, nil
}

// readBase64 accepts the white space that XML Schema allows in base64Binary.
func readBase64(text string) ([]byte, error) {
	return base64.StdEncoding.DecodeString(strings.Join(strings.Fields(text), ""))
}

func (r *Request) readKeys() error {
	elements := r.root.find("ContentKeyList", "ContentKey")
	if len(elements) == 0 || len(elements) > maxKeys {
		return refuse("the document has %d elements ContentKey; it must have 1 to %d", len(elements), maxKeys)
	}

	seen := map[uuid.UUID]bool{}
	for _, e := range elements {
		id, err := readUUID(e, "kid")
		if err != nil {
			return err
		}

		iv, err := readBase64(e.get("explicitIV"))
		scheme := e.get("commonEncryptionScheme")
		switch {
		case err != nil, len(iv) != 0 && len(iv) != 16:
			return refuse("explicitIV of key %s must be 16 bytes in base64", id)
		case scheme != "" && !listed(allSchemes, scheme):
			return refuse("the commonEncryptionScheme %s is not one of: %s", quote(scheme), allSchemes)
		case seen[id]:
			return refuse("key %s is listed twice", id)
		}

		seen[id] = true
		r.Keys = append(r.Keys, &Key{ID: id, scheme: scheme, iv: iv, element: e})
	}

	return nil
}

// keyOf returns the key that an element refers to.
func (r *Request) keyOf(e *element) (*Key, error) {
	id, err := readUUID(e, "kid")
	if err != nil {
		return nil, err
	}
	for _, k := range r.Keys {
		if k.ID == id {
			return k, nil
		}
	}
	return nil, refuse("a %s names key %s, which is not in the ContentKeyList", e.name, id)
}

func (r *Request) rules() []*element {
	return r.root.find("ContentKeyUsageRuleList", "ContentKeyUsageRule")
}

// periodIndexes returns the index of each period by its id.
func (r *Request) periodIndexes() (map[string]uint32, error) {
	indexes := map[string]uint32{}
	for _, e := range r.root.find("ContentKeyPeriodList", "ContentKeyPeriod") {
		index, err := strconv.ParseUint(strings.TrimSpace(e.get("index")), 10, 32)
		if err != nil {
			return nil, refuse("each ContentKeyPeriod needs an index from 0 to 4294967295, from which its keys are derived; one has %s",
				quote(e.get("index")))
		}
		if _, twice := indexes[e.get("id")]; twice {
			return nil, refuse("two elements ContentKeyPeriod have the id %s", quote(e.get("id")))
		}
		indexes[e.get("id")] = uint32(index)
	}

	return indexes, nil
}

// readPeriods never guesses, because a wrong period gives a wrong key and no error.
func (r *Request) readPeriods() error {
	indexes, err := r.periodIndexes()
	if err != nil {
		return err
	}

	rules := r.rules()
	named := map[*Key]bool{}
	for _, rule := range rules {
		k, err := r.keyOf(rule)
		if err != nil {
			return err
		}

		for _, filter := range rule.find("KeyPeriodFilter") {
			index, ok := indexes[filter.get("periodId")]
			if !ok {
				return refuse("no ContentKeyPeriod has the id %s", quote(filter.get("periodId")))
			}
			if named[k] && k.Period != index {
				return refuse("key %s has several periods, which is not supported; use a key ID for each period", k.ID)
			}
			named[k] = true
			k.Period = index
		}
	}

	for _, k := range r.Keys {
		if named[k] {
			continue
		}
		for _, index := range indexes { // the only period of a document without rules applies to all its keys
			if len(indexes) > 1 || len(rules) > 0 && index != 0 {
				return refuse("the period of key %s is unclear; give it a ContentKeyUsageRule with a KeyPeriodFilter", k.ID)
			}
			k.Period = index
		}
	}

	return nil
}

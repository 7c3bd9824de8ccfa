package signlimit

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"chancery/audit/logformat"
)

// OwnKey is a key that is in the signer's HSMs, as its label or its adoption names it.
type OwnKey struct {
	Name    string
	Purpose logformat.Purpose
}

// OwnKeys finds such a key by the SHA-256 of its SPKI.
type OwnKeys func(spki [32]byte) (OwnKey, bool)

func (k OwnKey) isIssuer() bool { return k.Purpose == logformat.PurposeIssuer }

// isVersionOf reports whether the key has a name, or is a later version of the key of that name.
func (k OwnKey) isVersionOf(name string) bool {
	number, isLater := strings.CutPrefix(k.Name, name+".v")
	isNumber := number != "" && strings.Trim(number, "0123456789") == ""
	return k.Name == name || isLater && isNumber
}

var oidOrganization = mustOID("2.5.4.10")

// keyTitles say in the subject what a key is for.
var keyTitles = map[logformat.Purpose]string{
	logformat.PurposeCode:      "Code signing",
	logformat.PurposeDocument:  "Document signing",
	logformat.PurposeTimestamp: "Time-stamping",
	logformat.PurposeOCSP:      "OCSP responder",
	logformat.PurposeEnvelope:  "SCEP",
}

// CommonNameOfKey returns the CN in the certificates that the server gets for all versions of one of its keys.
func CommonNameOfKey(purpose logformat.Purpose, key string) string {
	return keyTitles[purpose] + ", key " + key
}

// CommonNameIn returns the CN that such a certificate may have instead. The organization must be the issuer's.
func CommonNameIn(organization, key string) string { return organization + " (" + key + ")" }

// PathOfKey returns how the URI in such a certificate ends, if the key signs code.
func PathOfKey(key string) string { return "/api/v1/keys/" + url.PathEscape(key) }

// CheckForOwnKey refuses a certificate with a sensitive usage, unless it is for one of the signer's keys whose purpose is that usage, and
// names that key. So a key that signs without approval cannot get the name of a key that needs it.
func CheckForOwnKey(tbs []byte, own OwnKeys) error {
	c, err := parseCertificate(tbs)
	if err != nil {
		return err
	}
	key, isOwn := own(sha256.Sum256(c.spki))
	if !isOwn {
		return errors.New("its key is not the signer's")
	}

	isForeign := func(id oid) bool { return slices.Contains(sensitiveUsages, id) && id != usageOfPurpose[key.Purpose] }
	if len(c.extKeyUsage) == 0 || slices.ContainsFunc(c.extKeyUsage, isForeign) {
		return fmt.Errorf("key %s is for %s", key.Name, key.Purpose)
	}
	if !c.namesOnly(key) {
		return fmt.Errorf("it does not have the names of key %s", key.Name)
	}
	return nil
}

// namesOnly reports whether the certificate has one CN, and whether that CN and all its names follow from a key.
func (c *certificate) namesOnly(key OwnKey) bool {
	commonNames := slices.DeleteFunc(slices.Clone(c.subject), func(a attribute) bool { return a.id != oidCommonName })
	if len(commonNames) != 1 || !commonNames[0].isText {
		return false
	}

	owner, isOfKey := c.keyNamedBy(commonNames[0].value, key.Purpose)
	isForeign := func(n name) bool { return n.kind != kindURI || !isURIOfKey(n.value, owner) }
	return isOfKey && key.isVersionOf(owner) && !slices.ContainsFunc(c.names, isForeign)
}

// keyNamedBy returns the key in a result of [CommonNameOfKey] or [CommonNameIn]. The server cannot choose the organization, because an
// issuer's key signs under one name only.
func (c *certificate) keyNamedBy(commonName string, purpose logformat.Purpose) (key string, found bool) {
	issuer, _ := readName(c.rawIssuer) // a malformed name has no organization
	for _, a := range issuer {
		key = strings.TrimSuffix(strings.TrimPrefix(commonName, a.value+" ("), ")")
		if a.id == oidOrganization && a.isText && commonName == CommonNameIn(a.value, key) {
			return key, true
		}
	}
	return strings.CutPrefix(commonName, CommonNameOfKey(purpose, ""))
}

// isURIOfKey reports whether a URI names one key and no other, so that a verifier which pins a prefix cannot be misled.
func isURIOfKey(uri, key string) bool {
	server, namesKey := strings.CutSuffix(uri, PathOfKey(key))
	return namesKey && !strings.Contains(server, PathOfKey(""))
}

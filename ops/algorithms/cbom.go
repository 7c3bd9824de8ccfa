package algorithms

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"uuid"

	cdx "github.com/CycloneDX/cyclonedx-go"

	"chancery/hsmstore/protocol/keyalg"
)

// CBOMType is the media type of [Report.CBOM].
const CBOMType = "application/vnd.cyclonedx+json; version=1.6"

// oids identify algorithms by the beginning of their names; the first match counts. Keys are named as in package keyalg, and
// signatures as in crypto/x509. Sources: RFC 9881 §2, RFC 8410 §3, RFC 5480 §2.1.1, RFC 5758 §3.2, RFC 8017 §A, RFC 4231 §3.1.
var oids = []struct{ prefix, oid string }{
	{keyalg.MLDSA44, "2.16.840.1.101.3.4.3.17"},
	{keyalg.MLDSA65, "2.16.840.1.101.3.4.3.18"},
	{keyalg.MLDSA87, "2.16.840.1.101.3.4.3.19"},
	{keyalg.Ed25519, "1.3.101.112"},
	{keyalg.HMAC256, "1.2.840.113549.2.9"},
	{keyalg.AES256, "2.16.840.1.101.3.4.1"},
	{keyalg.Secp256k1, "1.2.840.10045.2.1"},
	{"P-", "1.2.840.10045.2.1"},
	{"RSA-OAEP-", "1.2.840.113549.1.1.7"},
	{"RSA-PSS-", "1.2.840.113549.1.1.10"},
	{"RSA-", "1.2.840.113549.1.1.1"},
	{"ECDSA-SHA1", "1.2.840.10045.4.1"},
	{"ECDSA-SHA256", "1.2.840.10045.4.3.2"},
	{"ECDSA-SHA384", "1.2.840.10045.4.3.3"},
	{"ECDSA-SHA512", "1.2.840.10045.4.3.4"},
	{"SHA256-RSAPSS", "1.2.840.113549.1.1.10"},
	{"SHA384-RSAPSS", "1.2.840.113549.1.1.10"},
	{"SHA512-RSAPSS", "1.2.840.113549.1.1.10"},
	{"SHA1-RSA", "1.2.840.113549.1.1.5"},
	{"SHA256-RSA", "1.2.840.113549.1.1.11"},
	{"SHA384-RSA", "1.2.840.113549.1.1.12"},
	{"SHA512-RSA", "1.2.840.113549.1.1.13"},
}

// parameterSet finds the size or parameter set in the name of a key's algorithm.
var parameterSet = regexp.MustCompile(`-([0-9]+)`)

// bill is a bill of materials in progress.
type bill struct {
	components   []cdx.Component
	dependencies []cdx.Dependency
	listed       map[string]bool // by reference
}

// CBOM writes the report as CycloneDX 1.6 (ECMA-424) in JSON. Algorithms, CAs and keys are components. Other certificates are only
// counted: each group is a property of the bill.
func (r *Report) CBOM() ([]byte, error) {
	b := &bill{components: []cdx.Component{}, dependencies: []cdx.Dependency{}, listed: map[string]bool{}}
	for _, u := range r.Algorithms {
		b.addAlgorithm(u.Algorithm, property("certificates", strconv.Itoa(u.Certificates)))
	}

	for _, k := range r.Keys {
		b.addKeys(k)
	}
	for _, c := range r.CAs {
		b.addCA(c, r.CAs)
	}

	properties := []cdx.Property{
		property("certificates", strconv.Itoa(r.Certificates)),
		property("certificates:resistant", strconv.Itoa(r.Resistant)),
		property("certificates:partly-resistant", strconv.Itoa(r.Partly)),
	}
	if !r.LastClassical.IsZero() {
		properties = append(properties, property("certificates:last-classical-expiry", timeText(r.LastClassical)))
	}

	for _, g := range r.Groups {
		b.addAlgorithm(g.Signature)
		properties = append(properties, property("certificates:group",
			fmt.Sprintf("issuer=%s profile=%s key=%s signature=%s quantum-resistant=%s certificates=%d last-expiry=%s",
				g.Issuer, g.Profile, g.Key, g.Signature, g.Resistant, g.Certificates, timeText(g.LastExpiry))))
	}

	bom := cdx.NewBOM()
	bom.SerialNumber = "urn:uuid:" + uuid.NewV4().String()
	bom.Metadata = &cdx.Metadata{
		Timestamp: timeText(r.CountedAt),
		Component: &cdx.Component{Type: cdx.ComponentTypeApplication, Name: "Chancery"},
	}
	bom.Components = &b.components
	bom.Dependencies = &b.dependencies
	bom.Properties = &properties

	// EncodeVersion would turn every cryptographic asset into an application (supportsComponentType in cyclonedx-go's convert.go).
	bom.SpecVersion = cdx.SpecVersion1_6
	bom.JSONSchema = "http://cyclonedx.org/schema/bom-1.6.schema.json"

	var out bytes.Buffer
	if err := cdx.NewBOMEncoder(&out, cdx.BOMFileFormatJSON).SetPretty(true).Encode(bom); err != nil {
		return nil, fmt.Errorf("encoding the bill of materials: %w", err)
	}

	return out.Bytes(), nil
}

func property(name, value string) cdx.Property {
	return cdx.Property{Name: "chancery:" + name, Value: value}
}

func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// add lists a component unless it is listed already.
func (b *bill) add(ref, name string, asset cdx.CryptoProperties, dependsOn []string, properties ...cdx.Property) {
	if b.listed[ref] {
		return
	}

	b.listed[ref] = true
	c := cdx.Component{BOMRef: ref, Type: cdx.ComponentTypeCryptographicAsset, Name: name, CryptoProperties: &asset}
	if properties != nil {
		c.Properties = &properties
	}
	b.components = append(b.components, c)
	if dependsOn != nil {
		b.dependencies = append(b.dependencies, cdx.Dependency{Ref: ref, Dependencies: &dependsOn})
	}
}

// addAlgorithm returns the algorithm's reference.
func (b *bill) addAlgorithm(name string, properties ...cdx.Property) string {
	a := &cdx.CryptoAlgorithmProperties{Primitive: cdx.CryptoPrimitiveSignature, NistQuantumSecurityLevel: new(quantumLevels[name])}
	switch {
	case name == Unknown:
		a = &cdx.CryptoAlgorithmProperties{Primitive: cdx.CryptoPrimitiveUnknown}
	case name == keyalg.AES256, name == keyalg.HMAC256: // the AES keys make only CMACs
		a.Primitive = cdx.CryptoPrimitiveMAC
	case strings.HasPrefix(name, "RSA-OAEP-"):
		a.Primitive = cdx.CryptoPrimitivePKE
	}

	if found := parameterSet.FindStringSubmatch(name); found != nil {
		a.ParameterSetIdentifier = found[1]
	}

	asset := cdx.CryptoProperties{AssetType: cdx.CryptoAssetTypeAlgorithm, AlgorithmProperties: a}
	for _, o := range oids {
		if strings.HasPrefix(name, o.prefix) {
			asset.OID = cmp.Or(asset.OID, o.oid)
		}
	}

	ref := "algorithm/" + name
	b.add(ref, name, asset, nil, properties...)
	return ref
}

func (b *bill) addKeys(k KeyGroup) {
	algorithm := b.addAlgorithm(k.Algorithm)
	material := &cdx.RelatedCryptoMaterialProperties{
		Type: cdx.RelatedCryptoMaterialTypePrivateKey, AlgorithmRef: cdx.BOMReference(algorithm),
		SecuredBy: &cdx.SecuredBy{Mechanism: "HSM"},
	}
	if k.Algorithm == keyalg.AES256 || k.Algorithm == keyalg.HMAC256 {
		material.Type = cdx.RelatedCryptoMaterialTypeSecretKey
	}

	asset := cdx.CryptoProperties{AssetType: cdx.CryptoAssetTypeRelatedCryptoMaterial, RelatedCryptoMaterialProperties: material}
	for _, name := range k.Names {
		b.add("key/"+name, name, asset, []string{algorithm},
			property("purpose", k.Purpose), property("quantum-resistant", string(k.Resistant)))
	}
}

// reference has the serial, because a CA whose key is elsewhere can have several certificates.
func (c CA) reference() string { return fmt.Sprintf("ca/%s/%x", c.Name, c.cert.SerialNumber) }

// addCA adds a CA's certificate and public key. They refer to the parent and to the key in the HSM only if the report has them.
func (b *bill) addCA(c CA, all []CA) {
	algorithm := b.addAlgorithm(c.Key)
	publicKey := c.reference() + "/public-key"
	b.add(publicKey, c.Name+" public key", cdx.CryptoProperties{
		AssetType: cdx.CryptoAssetTypeRelatedCryptoMaterial,
		RelatedCryptoMaterialProperties: &cdx.RelatedCryptoMaterialProperties{
			Type: cdx.RelatedCryptoMaterialTypePublicKey, AlgorithmRef: cdx.BOMReference(algorithm),
		},
	}, []string{algorithm})

	signature := b.addAlgorithm(c.Signature)
	dependsOn := []string{publicKey, signature}
	if key := "key/" + c.HSMKey; b.listed[key] {
		dependsOn = append(dependsOn, key)
	}
	if at := slices.IndexFunc(all, func(up CA) bool { return up.Name == c.Parent && up.HSMKey != "" }); at >= 0 {
		dependsOn = append(dependsOn, all[at].reference())
	}
	b.add(c.reference(), c.Name, cdx.CryptoProperties{
		AssetType: cdx.CryptoAssetTypeCertificate,
		CertificateProperties: &cdx.CertificateProperties{
			SubjectName: c.cert.Subject.String(), IssuerName: c.cert.Issuer.String(), CertificateFormat: "X.509",
			NotValidBefore: timeText(c.cert.NotBefore), NotValidAfter: timeText(c.NotAfter),
			SignatureAlgorithmRef: cdx.BOMReference(signature), SubjectPublicKeyRef: cdx.BOMReference(publicKey),
		},
	}, dependsOn, property("quantum-resistant", string(c.Resistant)))
}

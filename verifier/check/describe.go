package check

import (
	"encoding/asn1"
	"net/netip"
	"strings"
	"time"
)

// Description is what a certificate says about its holder. It is read here and not by crypto/x509, which takes ten times as long
// and changes what it accepts from one version of Go to the next.
type Description struct {
	Serial     []byte
	NotBefore  time.Time
	NotAfter   time.Time
	CA         bool
	DNSNames   []string
	OtherNames []string // each with its kind, as in "email:ada@example.org"

	subject []byte
}

// The tags of a GeneralName (RFC 5280 §4.2.1.6).
const (
	tagEmail = 0x81
	tagDNS   = 0x82
	tagURI   = 0x86
	tagIP    = 0x87
)

// Describe reads a certificate. The result points into der.
func Describe(der []byte) (Description, error) {
	c, err := readCertificate(der)
	if err != nil {
		return Description{}, err
	}

	d := Description{Serial: c.serial, NotBefore: time.Unix(c.starts, 0), NotAfter: time.Unix(c.ends, 0), CA: c.ca, subject: c.subject}
	for rest := c.altNames; len(rest) > 0; {
		tag, name, _, after, err := element(rest)
		if err != nil {
			return Description{}, err
		}
		rest = after

		switch tag {
		case tagDNS:
			d.DNSNames = append(d.DNSNames, string(name))
		case tagEmail:
			d.OtherNames = append(d.OtherNames, "email:"+string(name))
		case tagURI:
			d.OtherNames = append(d.OtherNames, "uri:"+string(name))
		case tagIP:
			address, _ := netip.AddrFromSlice(name)
			d.OtherNames = append(d.OtherNames, "ip:"+address.String())
		default:
			d.OtherNames = append(d.OtherNames, "other")
		}
	}

	return d, nil
}

// attributeNames are the short names of RFC 4514 §3, by the bytes of their OIDs.
var attributeNames = map[string]string{
	"\x55\x04\x03": "CN",
	"\x55\x04\x06": "C",
	"\x55\x04\x07": "L",
	"\x55\x04\x08": "ST",
	"\x55\x04\x09": "STREET",
	"\x55\x04\x0a": "O",
	"\x55\x04\x0b": "OU",

	"\x09\x92\x26\x89\x93\xf2\x2c\x64\x01\x01": "UID",
	"\x09\x92\x26\x89\x93\xf2\x2c\x64\x01\x19": "DC",
}

// Subject returns the attributes of the subject in human-readable form, in the order in which they are encoded.
func (d Description) Subject() string {
	outer := reader{b: d.subject}
	sets, _ := outer.next(tagSequence)

	var parts []string
	for names := (reader{b: sets}); len(names.b) > 0 && names.err == nil; {
		set, _ := names.next(tagSet)
		for attributes := (reader{b: set}); len(attributes.b) > 0 && attributes.err == nil; {
			attribute, _ := attributes.next(tagSequence)
			parts = append(parts, attributeText(attribute))
		}
	}

	return strings.Join(parts, ", ")
}

func attributeText(attribute []byte) string {
	r := reader{b: attribute}
	id, encodedID := r.next(tagOID)
	_, value, _, _, _ := element(r.b) // A value that cannot be read is shown as empty.

	name, known := attributeNames[string(id)]
	if !known {
		var oid asn1.ObjectIdentifier
		_, _ = asn1.Unmarshal(encodedID, &oid) // So is such a type.
		name = oid.String()
	}

	return name + "=" + string(value)
}

// PurposeName returns the name of a key's purpose, or "" if it is unknown.
func PurposeName(purpose uint64) string {
	if purpose >= uint64(len(purposes)) {
		return ""
	}
	return purposes[purpose]
}

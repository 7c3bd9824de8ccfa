package san

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"
	"golang.org/x/text/unicode/norm"

	"chancery/internal/refusal"
)

// Where certificates name an account of Active Directory. The SID has an extension of its own, which is a list of general
// names too ([MS-WCCE] §2.2.2.7.7.4).
var (
	oidSAN          = asn1.ObjectIdentifier{2, 5, 29, 17}
	oidUPN          = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 311, 20, 2, 3}
	OIDSIDExtension = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 311, 25, 2}
	oidSID          = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 311, 25, 2, 1}
)

// SIDInURI precedes a SID where a request has it as a URI, as Intune's requests do.
const SIDInURI = "tag:microsoft.com,2022-09-14:sid:"

// Tags of general names (RFC 5280 §4.2.1.6). The value in an otherName has the same tag as the otherName.
var (
	tagOtherName = cbasn1.Tag(0).ContextSpecific().Constructed()
	tagURI       = cbasn1.Tag(6).ContextSpecific()
)

// IsAccount reports whether the holder of the name logs on as an account of a directory.
func (n Name) IsAccount() bool { return n.Kind == UPN || n.Kind == SID }

// IsOtherName reports whether the name is an account or a device. Nobody gets such a name without someone vouching for it.
func (n Name) IsOtherName() bool { return n.IsAccount() || n.Kind == Device }

// parseUPN checks a user principal name. Its domain is lower-cased.
func parseUPN(s string) (Name, error) {
	bad := refusal.New(refusal.BadName, "name", "%q is not a user principal name; write it like jane@corp.example", refusal.Clip(s))
	user, domain, _ := strings.Cut(s, "@")
	if user == "" || utf8.RuneCountInString(user) > 256 {
		return Name{}, bad
	}

	// Unicode has several spellings of one accented letter. Only the composed one (NFC) is accepted.
	forbidden := func(r rune) bool {
		return !unicode.In(r, unicode.L, unicode.M, unicode.Nd) && !strings.ContainsRune("'.-_!#^~$&", r)
	}
	if strings.ContainsFunc(user, forbidden) || !norm.NFC.IsNormalString(user) {
		return Name{}, bad
	}

	domain, err := dnsName(domain, true)
	if err != nil {
		return Name{}, bad
	}
	if strings.HasPrefix(domain, "*.") {
		return Name{}, bad
	}

	return Name{UPN, user + "@" + domain}, nil
}

// sidText matches a security identifier ([MS-DTYP] §2.4.2.1). Leading zeros are refused, because they would give it a second
// spelling.
var sidText = regexp.MustCompile(`^[Ss]-1(-(0|[1-9][0-9]*)){2,16}$`)

func parseSID(s string) (Name, error) {
	tooLarge := func(part string) bool {
		_, err := strconv.ParseUint(part, 10, 32)
		return err != nil
	}
	if !sidText.MatchString(s) || slices.ContainsFunc(strings.Split(s, "-")[1:], tooLarge) {
		return Name{}, refusal.New(refusal.BadName, "name", "%q is not a security identifier; write it like S-1-5-21-1-2-3-1104",
			refusal.Clip(s))
	}
	return Name{SID, strings.ToUpper(s)}, nil
}

// Accounts is [OtherNames] without the devices.
func Accounts(extensions []pkix.Extension) ([]Name, error) {
	all, err := OtherNames(extensions)
	return slices.DeleteFunc(all, func(n Name) bool { return !n.IsAccount() }), err
}

// OtherNames returns the UPNs, the devices and the SID in extensions. An error says that there is an otherName that is none of
// these, or that is malformed; the others are still returned.
func OtherNames(extensions []pkix.Extension) (out []Name, err error) {
	for _, e := range extensions {
		inSAN := e.Id.Equal(oidSAN)
		if !inSAN && !e.Id.Equal(OIDSIDExtension) {
			continue
		}

		// Both extensions are lists of general names. The list of a SID must not be empty, and must have nothing but otherNames.
		in := cryptobyte.String(e.Value)
		var names cryptobyte.String
		if !in.ReadASN1(&names, cbasn1.SEQUENCE) {
			err = errOtherName()
		} else if !inSAN && names.Empty() {
			err = errOtherName()
		}

		for !names.Empty() {
			var body cryptobyte.String
			var tag cbasn1.Tag
			if !names.ReadAnyASN1(&body, &tag) {
				err = errOtherName()
				break
			}
			if tag != tagOtherName {
				if inSAN { // crypto/x509 reads the other kinds
					continue
				}
				err = errOtherName()
				break
			}

			if n, refused := readOtherName(body, inSAN); refused != nil {
				err = refused
			} else {
				out = append(out, n)
			}
		}
	}

	return out, err
}

func errOtherName() error {
	return refusal.New(refusal.BadName, "name", "it has an otherName that is neither a UPN in UTF-8 nor, in its own extension, a SID")
}

// readOtherName reads a UPN or a device from the subjectAltName, or a SID from its own extension.
func readOtherName(body cryptobyte.String, inSAN bool) (Name, error) {
	var id asn1.ObjectIdentifier
	var value cryptobyte.String
	if !body.ReadASN1ObjectIdentifier(&id) || !body.ReadASN1(&value, tagOtherName) || !body.Empty() {
		return Name{}, errOtherName()
	}

	switch {
	case inSAN && id.Equal(oidPermanentIdentifier):
		return readDevice(value)
	case inSAN && id.Equal(oidUPN):
		return readText(value, cbasn1.UTF8String, UPN)
	case !inSAN && id.Equal(oidSID):
		return readText(value, cbasn1.OCTET_STRING, SID)
	}
	return Name{}, errOtherName()
}

// readText reads the value of an otherName that is one string with a tag, as a name of a kind.
func readText(value cryptobyte.String, tag cbasn1.Tag, kind Kind) (Name, error) {
	var text cryptobyte.String
	if !value.ReadASN1(&text, tag) || !value.Empty() {
		return Name{}, errOtherName()
	}
	return Parse(kind, string(text))
}

// AccountExtensions returns what crypto/x509 cannot write: the extension of a SID and, if there is a UPN or a device, a subjectAltName with
// all other names. The subjectAltName is critical if the subject is empty (RFC 5280 §4.2.1.6).
func AccountExtensions(names []Name, emptySubject bool) (out []pkix.Extension) {
	isSID := func(n Name) bool { return n.Kind == SID }
	if slices.ContainsFunc(names, func(n Name) bool { return n.Kind == UPN || n.Kind == Device }) {
		value := generalNames(slices.DeleteFunc(slices.Clone(names), isSID))
		out = append(out, pkix.Extension{Id: oidSAN, Critical: emptySubject, Value: value})
	}
	if slices.ContainsFunc(names, isSID) {
		value := generalNames(slices.DeleteFunc(slices.Clone(names), func(n Name) bool { return !isSID(n) }))
		out = append(out, pkix.Extension{Id: OIDSIDExtension, Value: value})
	}
	return out
}

// generalNames encodes names as GeneralNames (RFC 5280 §4.2.1.6).
func generalNames(names []Name) []byte {
	add := func(b *cryptobyte.Builder, tag cbasn1.Tag, value []byte) {
		b.AddASN1(tag, func(b *cryptobyte.Builder) { b.AddBytes(value) })
	}
	other := func(b *cryptobyte.Builder, id asn1.ObjectIdentifier, tag cbasn1.Tag, value string) {
		b.AddASN1(tagOtherName, func(b *cryptobyte.Builder) {
			b.AddASN1ObjectIdentifier(id)
			b.AddASN1(tagOtherName, func(b *cryptobyte.Builder) { add(b, tag, []byte(value)) })
		})
	}

	var b cryptobyte.Builder
	b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
		for _, n := range names {
			switch n.Kind {
			case Email:
				add(b, cbasn1.Tag(1).ContextSpecific(), []byte(n.Value))
			case DNS:
				add(b, cbasn1.Tag(2).ContextSpecific(), []byte(n.Value))
			case URI:
				add(b, tagURI, []byte(n.Value))
			case IP:
				add(b, cbasn1.Tag(7).ContextSpecific(), n.Addr().AsSlice())
			case UPN:
				other(b, oidUPN, cbasn1.UTF8String, n.Value)
			case SID:
				other(b, oidSID, cbasn1.OCTET_STRING, n.Value)
			case Device:
				b.AddASN1(tagOtherName, func(b *cryptobyte.Builder) {
					b.AddASN1ObjectIdentifier(oidPermanentIdentifier)
					b.AddASN1(tagOtherName, func(b *cryptobyte.Builder) { addDevice(b, n) })
				})
			}
		}
	})

	return b.BytesOrPanic() // only a bad OID fails
}

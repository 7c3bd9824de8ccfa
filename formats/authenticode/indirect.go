package authenticode

import (
	"bytes"
	"crypto"
	"encoding/asn1"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/formats"
	"chancery/formats/cms"
)

func spc(arcs ...int) asn1.ObjectIdentifier {
	return append(asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 311}, arcs...)
}

var (
	oidIndirectData = spc(2, 1, 4)
	oidPEImageData  = spc(2, 1, 15)
	oidCabData      = spc(2, 1, 25)
	oidSIPInfo      = spc(2, 1, 30)
	oidStamp        = spc(3, 3, 1) // an RFC 3161 token as unsigned attribute
	oidNested       = spc(2, 4, 1) // a further signature as unsigned attribute
)

// indirect is SpcIndirectDataContent: what kind of data was hashed, how, and the digest.
type indirect struct {
	data      []byte // DER of SpcAttributeTypeAndOptionalValue
	algorithm []byte // DER of AlgorithmIdentifier
	digest    []byte
}

func newIndirect(data []byte, h crypto.Hash, digest []byte) indirect {
	return indirect{data, build(func(b *cryptobyte.Builder) {
		b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddASN1ObjectIdentifier(cms.HashOID(h))
			b.AddASN1NULL()
		})
	}), digest}
}

func (i indirect) der() []byte {
	return build(func(b *cryptobyte.Builder) {
		b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddBytes(i.data)
			b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) { // DigestInfo
				b.AddBytes(i.algorithm)
				b.AddASN1OctetString(i.digest)
			})
		})
	})
}

// parseIndirect also gives the type of the data, which names the kind of file, and the hash.
func parseIndirect(der []byte) (i indirect, kind, hash asn1.ObjectIdentifier, err error) {
	var content, data, info, algorithm, digest cryptobyte.String
	s := cryptobyte.String(der)
	if !s.ReadASN1(&content, tag.SEQUENCE) || !s.Empty() ||
		!content.ReadASN1Element(&data, tag.SEQUENCE) || !content.ReadASN1(&info, tag.SEQUENCE) || !content.Empty() ||
		!info.ReadASN1Element(&algorithm, tag.SEQUENCE) || !info.ReadASN1(&digest, tag.OCTET_STRING) || !info.Empty() {
		return i, nil, nil, malformed("signature: its content is not a SpcIndirectDataContent")
	}

	i = indirect{data, algorithm, digest}
	if !data.ReadASN1(&data, tag.SEQUENCE) || !data.ReadASN1ObjectIdentifier(&kind) ||
		!algorithm.ReadASN1(&algorithm, tag.SEQUENCE) || !algorithm.ReadASN1ObjectIdentifier(&hash) {
		return i, nil, nil, malformed("signature: its content names no hash")
	}

	return i, kind, hash, nil
}

// frame returns what a key signs. The digest covers the content without tag and length, as in PKCS #7.
func frame(h crypto.Hash, i indirect, attributes []formats.Attribute) *formats.CMS {
	der := i.der()
	value := cryptobyte.String(der)
	value.ReadASN1(&value, tag.SEQUENCE)
	return &formats.CMS{ContentType: oidIndirectData, Content: der, Digest: sum(h, value), Attributes: attributes, Stamp: oidStamp}
}

func sum(h crypto.Hash, b []byte) []byte {
	d := h.New()
	d.Write(b)
	return d.Sum(nil)
}

// build writes DER from values that were checked before, so that nothing can fail.
func build(f func(*cryptobyte.Builder)) []byte {
	var b cryptobyte.Builder
	f(&b)
	return b.BytesOrPanic()
}

// typed is SpcAttributeTypeAndOptionalValue.
func typed(oid asn1.ObjectIdentifier, value func(*cryptobyte.Builder)) []byte {
	return build(func(b *cryptobyte.Builder) {
		b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddASN1ObjectIdentifier(oid)
			value(b)
		})
	})
}

// obsolete is an SpcLink to a file with the name that the specification prescribes.
func obsolete(b *cryptobyte.Builder) {
	b.AddASN1(context(2), func(b *cryptobyte.Builder) {
		b.AddASN1(tag.Tag(0).ContextSpecific(), func(b *cryptobyte.Builder) { b.AddBytes(bmp("<<<Obsolete>>>")) })
	})
}

// imageData is SpcPeImageData: flags, always zero, and the link.
func imageData() []byte {
	return typed(oidPEImageData, func(b *cryptobyte.Builder) {
		b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddASN1(tag.BIT_STRING, func(b *cryptobyte.Builder) { b.AddUint8(0) })
			b.AddASN1(context(0), obsolete)
		})
	})
}

func cabinetData() []byte { return typed(oidCabData, obsolete) }

// sipInfo is SpcSipInfo: which Windows component hashes this kind of file, by version and GUID.
func sipInfo(version int64, guid string) []byte {
	return typed(oidSIPInfo, func(b *cryptobyte.Builder) {
		b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddASN1Int64(version)
			b.AddASN1OctetString([]byte(guid))
			for range 5 {
				b.AddASN1Int64(0)
			}
		})
	})
}

// packageInfo is {000C10F1-0000-0000-C000-000000000046}, msisip.dll.
func packageInfo() []byte {
	return sipInfo(1, "\xf1\x10\x0c\x00\x00\x00\x00\x00\xc0\x00\x00\x00\x00\x00\x00\x46")
}

// scriptInfo is {603BCC1F-4B59-4E08-B724-D2C6297EF351}, pwrshsip.dll.
func scriptInfo() []byte {
	return sipInfo(1<<16, "\x1f\xcc\x3b\x60\x59\x4b\x08\x4e\xb7\x24\xd2\xc6\x29\x7e\xf3\x51")
}

// componentOf returns the GUID of a SpcSipInfo; nil if data is something else. Its version differs between releases of Windows.
func componentOf(data cryptobyte.String) []byte {
	var guid cryptobyte.String
	if !data.ReadASN1(&data, tag.SEQUENCE) || !data.SkipASN1(tag.OBJECT_IDENTIFIER) || !data.ReadASN1(&data, tag.SEQUENCE) ||
		!data.SkipASN1(tag.INTEGER) || !data.ReadASN1(&guid, tag.OCTET_STRING) {
		return nil
	}
	return guid
}

// sameKind reports whether a signature's data are of the kind that a format writes; for MSI and
// scripts, which share a type, by the GUID too.
func sameKind(theirs, ours []byte, kind asn1.ObjectIdentifier) bool {
	if kind.Equal(oidSIPInfo) {
		guid := componentOf(ours)
		return guid != nil && bytes.Equal(componentOf(theirs), guid)
	}
	var own asn1.ObjectIdentifier
	s := cryptobyte.String(ours)
	if !s.ReadASN1(&s, tag.SEQUENCE) || !s.ReadASN1ObjectIdentifier(&own) {
		return false
	}
	// Early versions of sbsign label image data with the OID of the signer's purpose. Firmware ignores it.
	return own.Equal(kind) || own.Equal(oidPEImageData) && kind.Equal(oidIndividualPurpose)
}

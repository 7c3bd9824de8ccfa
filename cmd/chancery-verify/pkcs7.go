package main

import "encoding/asn1"

// The DER of what a PKCS #7 file without signatures has besides its certificates (RFC 5652 §5.1, RFC 8551 §3.8).
const (
	derSignedData = "\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02"
	derNoContent  = "\x30\x0b\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01"
	derEmptySet   = "\x31\x00"
	derVersion    = "\x02\x01\x01"

	// Some programs write a content of no bytes, in place of none.
	derEmptyContent = "\x30\x0f\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01\xa0\x02\x04\x00"
)

// The tags around the content of a ContentInfo, and around the certificates and the CRLs of a SignedData.
const (
	tagSequence = 0x30
	tagFirst    = 0xa0
	tagSecond   = 0xa1
)

// bundledCertificates returns the certificates and CRLs of a PKCS #7 file that has nothing else, as a chain in a .p7b file does. For any
// other file it returns nil, because whatever else is in it would seem to have been checked.
func bundledCertificates(der []byte) (all [][]byte) {
	info := membersOf(der, tagSequence)
	if len(info) != 2 || string(info[0]) != derSignedData {
		return nil
	}
	content := membersOf(info[1], tagFirst)
	if len(content) != 1 {
		return nil
	}

	// Its members are the version, the digest algorithms, the content, the certificates and CRLs, and the signers.
	data := membersOf(content[0], tagSequence)
	if len(data) < 5 || string(data[0]) != derVersion {
		return nil
	}
	isUnsigned := string(data[1]) == derEmptySet && string(data[len(data)-1]) == derEmptySet
	isEmpty := string(data[2]) == derNoContent || string(data[2]) == derEmptyContent
	if !isUnsigned || !isEmpty {
		return nil
	}

	for _, set := range data[3 : len(data)-1] {
		if set[0] != tagFirst && set[0] != tagSecond {
			return nil
		}

		members := membersOf(set, set[0])
		if members == nil && len(set) > 2 {
			return nil
		}
		all = append(all, members...)
	}
	return all
}

// membersOf returns the DER of each member of an element with a tag. It returns nil for anything else, or if anything follows it.
func membersOf(der []byte, tag byte) (members [][]byte) {
	var outer asn1.RawValue
	if rest, err := asn1.Unmarshal(der, &outer); err != nil || len(rest) > 0 || der[0] != tag {
		return nil
	}

	for rest := outer.Bytes; len(rest) > 0; {
		var member asn1.RawValue
		var err error
		if rest, err = asn1.Unmarshal(rest, &member); err != nil {
			return nil
		}
		members = append(members, member.FullBytes)
	}
	return members
}

package keyuse

import (
	"slices"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/admin/signlimit"
	"chancery/audit/logformat"
)

// forms says how signing limits evaluate each kind of message. A kind that is not listed is above every limit.
var forms = map[Kind]signlimit.Form{
	KindCertificate: signlimit.OfCertificate,
	KindCRL:         signlimit.OfCRL,
	KindOCSP:        signlimit.OfOCSP,
	KindSSH:         signlimit.OfSSH,
	KindTimestamp:   signlimit.OfTimestamp,
	KindRequest:     signlimit.OfRequest,

	KindAttributes: signlimit.OfSignature,
	KindText:       signlimit.OfSignature,
	KindOpenPGP:    signlimit.OfSignature,
	KindDigest:     signlimit.OfSignature,

	KindDerivation: signlimit.OfEncryption,
	KindDecrypt:    signlimit.OfEncryption,

	KindCheckpoint: signlimit.Fixed,
	KindProbe:      signlimit.Fixed,
	KindProof:      signlimit.Fixed,
	KindSecret:     signlimit.Fixed,
	KindEnvelope:   signlimit.Fixed,
}

// Form returns how signing limits evaluate messages of the kind.
func (k Kind) Form() signlimit.Form { return forms[k] }

// Enclose returns messages as they travel to a guarded worker. The signed attributes of a timestamp have only a hash of its time, so
// each is followed by its content, the TSTInfo. That is neither signed nor recorded.
func Enclose(messages, contents [][]byte) [][]byte {
	if contents == nil {
		return messages
	}

	enclosed := make([][]byte, len(messages))
	for i, m := range messages {
		enclosed[i] = slices.Concat(m, contents[i])
	}
	return enclosed
}

// Unpack is the inverse of [Enclose], for a key of a purpose.
func Unpack(purpose logformat.Purpose, enclosed [][]byte) (messages, contents [][]byte) {
	if purpose != logformat.PurposeTimestamp {
		return enclosed, nil
	}

	for _, m := range enclosed {
		rest := cryptobyte.String(m)
		var attributes cryptobyte.String
		if !rest.PeekASN1Tag(cbasn1.SET) || !rest.ReadASN1Element(&attributes, cbasn1.SET) { // a key proof, or a CSR
			attributes = m
			rest = nil
		}
		messages = append(messages, attributes)
		contents = append(contents, rest)
	}
	return messages, contents
}

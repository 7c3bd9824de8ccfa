package cms_test

import (
	"crypto"
	"encoding/binary"
	"slices"
	"testing"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

func TestDataBesideTheSignedDataIsRefused(t *testing.T) {
	frame := &formats.CMS{ContentType: cms.OIDData, Digest: make([]byte, 32)}
	good := softsigner.New(t, "P-256").CMS(t, frame, crypto.SHA256, false)
	payload := []byte("\x04\x07payload")

	// The lengths take two bytes each. That of the content follows the header of the ContentInfo and its type.
	const ofInfo, ofContent = 2, 17
	for place, lengths := range map[string][]int{"after the content": {ofInfo}, "in the content": {ofInfo, ofContent}} {
		stuffed := slices.Concat(good, payload)
		for _, at := range lengths {
			binary.BigEndian.PutUint16(stuffed[at:], binary.BigEndian.Uint16(stuffed[at:])+uint16(len(payload)))
		}

		_, err := cms.Parse(stuffed)
		expect.Error(t, "Parse with data "+place, err, "unsigned data follows its SignedData")
		_, err = cms.ReadOutline(stuffed)
		expect.Error(t, "ReadOutline with data "+place, err, "unsigned data follows its SignedData")
	}
}

package pdf

import (
	"bytes"
	"crypto"
	"encoding/asn1"
	"os"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/formats"
	"chancery/formats/cms"
)

// StampFormat is the Format in statements of [PrepareDocumentStamp]. No [formats.Format] has this name, so that nobody mistakes such a
// digest for the digest of a document to sign.
const StampFormat = "pdf-stamp"

// PrepareDocumentStamp prepares a document time-stamp (ETSI EN 319 142-1 §5.4.3): it proves that everything that is in the file, with
// earlier signatures and what [AddDSS] added, existed at a given time. The statement's Digest is the message imprint for a time-stamping
// authority, by the statement's Hash; its token (RFC 3161 §2.4.2, TimeStampToken) is what Embed takes. Of o, Hash, Reserve and the field
// "field" are used.
func PrepareDocumentStamp(f *os.File, o formats.Options) (formats.Prepared, error) {
	for key := range o.Fields {
		if key != "field" {
			return nil, unsupported("a document time-stamp has no field %.32q, only field", key)
		}
	}

	o.Stamped = true
	w, err := readOptions(o)
	if err != nil {
		return nil, err
	}
	w.stamp = true
	w.dict = dict{"Type": name("DocTimeStamp"), "Filter": name("Adobe.PPKLite"), "SubFilter": name("ETSI.RFC3161")}

	doc, err := openFile(f)
	if err != nil {
		return nil, withRepairHint(err)
	}

	u, err := doc.sign(w)
	if err != nil {
		return nil, withRepairHint(err)
	}
	p, err := seal(u, StampFormat, o.Hash)
	if err != nil {
		return nil, err
	}

	return p, nil
}

// checkStamp checks that a token covers the document, and gives the digest of the token's own content.
func checkStamp(token *cms.SignedData, digest func(crypto.Hash) ([]byte, error)) (sum []byte, wrong, err error) {
	var info, tst, imprint, algorithm, hashed cryptobyte.String
	var oid asn1.ObjectIdentifier
	content := cryptobyte.String(token.Content)
	if !content.ReadASN1(&info, tag.OCTET_STRING) {
		return nil, tampered("the document time-stamp has no content"), nil
	}

	d := token.Hash.New()
	d.Write(info)
	if !info.ReadASN1(&tst, tag.SEQUENCE) || !tst.SkipASN1(tag.INTEGER) || !tst.SkipASN1(tag.OBJECT_IDENTIFIER) ||
		!tst.ReadASN1(&imprint, tag.SEQUENCE) || !imprint.ReadASN1(&algorithm, tag.SEQUENCE) ||
		!algorithm.ReadASN1ObjectIdentifier(&oid) || !imprint.ReadASN1(&hashed, tag.OCTET_STRING) {
		return nil, tampered("the document time-stamp cannot be read (RFC 3161 §2.4.2)"), nil
	}

	h, wrong := cms.HashOf(oid)
	if wrong != nil {
		return nil, wrong, nil
	}

	want, err := digest(h)
	if err != nil {
		return nil, nil, err
	}
	if !bytes.Equal(want, hashed) {
		return nil, tampered("the document time-stamp covers different content"), nil
	}

	return d.Sum(nil), nil, nil
}

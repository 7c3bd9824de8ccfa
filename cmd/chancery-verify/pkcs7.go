package main

import "encoding/asn1"

// bundledCertificates returns the certificates of a PKCS #7 file that has nothing else, as a chain in a .p7b file does. It returns nil for
// any other file, such as a signature.
func bundledCertificates(der []byte) [][]byte {
	// RFC 5652 §3 and §5.1.
	var file struct {
		Type       asn1.ObjectIdentifier
		SignedData struct {
			Version      int
			Digests      asn1.RawValue
			Content      asn1.RawValue
			Certificates []asn1.RawValue `asn1:"optional,tag:0"`
			CRLs         []asn1.RawValue `asn1:"optional,tag:1"`
			Signers      []asn1.RawValue `asn1:"set"`
		} `asn1:"explicit,tag:0"`
	}
	if _, err := asn1.Unmarshal(der, &file); err != nil || len(file.SignedData.Signers) > 0 {
		return nil
	}

	var all [][]byte
	for _, object := range append(file.SignedData.Certificates, file.SignedData.CRLs...) {
		all = append(all, object.FullBytes)
	}
	return all
}

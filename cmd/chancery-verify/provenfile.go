package main

import (
	"crypto/sha256"
	"io"
	"os"
	"regexp"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

// readProvenFile reads a file that is to be compared with a proof. signed is the file that the proof's entry has signed, or nil.
func readProvenFile(name string, signed *check.SignedFile) (check.File, error) {
	if signed == nil {
		files, err := readArtefacts(name)
		if err != nil {
			return check.File{}, err
		}
		return files[0], nil // a chain follows the certificate
	}

	whole, err := hashFile(name)
	if err != nil || whole.Hash == signed.SHA256 {
		return whole, err
	}

	// It may be the signature in PEM. Any other file is compared whole.
	if der, isPEM := readSignaturePEM(name); isPEM {
		return check.File{Name: name, Hash: leaf.Sum(der)}, nil
	}
	return whole, nil
}

// signaturePEM matches a text that has one CMS signature and nothing else. Signatures are public, so anyone could add one to a program.
var signaturePEM = regexp.MustCompile(`^\x{feff}?\s*-----BEGIN (?:CMS|PKCS7)-----[A-Za-z0-9+/=\s]+-----END (?:CMS|PKCS7)-----\s*$`)

func readSignaturePEM(name string) (der []byte, isPEM bool) {
	text, err := readFile(name, maxArtefact)
	if err != nil || !signaturePEM.Match(toUTF8(text)) {
		return nil, false
	}

	blocks, err := pemBlocks(text)
	if err != nil || len(blocks) != 1 {
		return nil, false
	}
	return blocks[0].der, true
}

func hashFile(name string) (check.File, error) {
	f, err := os.Open(name)
	if err != nil {
		return check.File{}, err
	}
	defer f.Close()

	hash := sha256.New()
	if _, err := io.Copy(hash, f); err != nil {
		return check.File{}, err
	}
	return check.File{Name: name, Hash: leaf.Hash(hash.Sum(nil))}, nil
}

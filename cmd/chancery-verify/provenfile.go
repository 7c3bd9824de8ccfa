package main

import (
	"crypto/sha256"
	"io"
	"os"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

// readProvenFile reads a file that is to be compared with a proof. signed is the file that the proof's entry has signed, or nil.
func readProvenFile(name string, signed *check.SignedFile) (check.File, error) {
	if signed == nil {
		return readFirstArtefact(name)
	}

	whole, err := hashFile(name)
	if err != nil {
		return check.File{}, err
	}
	if whole.Hash == signed.SHA256 {
		return whole, nil
	}

	// It may be the signature instead. Anything else is a different file, which fails the comparison.
	if signature, err := readFirstArtefact(name); err == nil {
		return signature, nil
	}
	return whole, nil
}

// readFirstArtefact ignores the chain that follows a certificate.
func readFirstArtefact(name string) (check.File, error) {
	files, err := readArtefacts(name)
	if err != nil {
		return check.File{}, err
	}
	return files[0], nil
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

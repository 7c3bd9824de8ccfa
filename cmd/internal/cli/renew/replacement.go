package renew

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"chancery/api"
	"chancery/internal/certfile"
	"chancery/internal/safefile/userfile"
)

// replacement is the next version of a certificate's file. It has the file's permissions, and what else is in it, such as the key.
type replacement struct {
	file *userfile.Draft

	certificates int    // with only one, the program that reads the file takes the chain from elsewhere
	others       []byte // the PEM blocks that are not certificates
}

func prepareReplacement(path string) (*replacement, error) {
	// Content and permissions come from one open file, so that swapping the file cannot put one user's key into another's file.
	old, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer old.Close()

	r := &replacement{}
	if err := r.read(old); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	info, err := old.Stat()
	if err != nil {
		return nil, err
	}
	r.file, err = userfile.Output{Path: path, Original: info}.Create()
	return r, err
}

// maxFile bounds the file of a certificate with its chain and key, in bytes.
const maxFile = 4 << 20

func (r *replacement) read(old io.Reader) error {
	text, err := io.ReadAll(io.LimitReader(old, maxFile))
	if err != nil {
		return err
	}
	blocks, err := certfile.Blocks(text)
	if err != nil {
		return err
	}

	for _, block := range blocks {
		if strings.HasSuffix(block.Type, certfile.Certificate) {
			r.certificates++
		} else {
			r.others = append(r.others, pem.EncodeToMemory(&block.Block)...)
		}
	}
	if r.certificates == 0 {
		return errors.New("only certificates in PEM can be renewed in place; convert the file with openssl x509")
	}
	return nil
}

func (r *replacement) commit(issued api.CertificateDetail) error {
	text := []byte(issued.Certificate)
	if r.certificates > 1 {
		text = append(text, issued.Chain...)
	}

	if _, err := r.file.Write(append(text, r.others...)); err != nil {
		return err
	}
	return r.file.Commit()
}

func (r *replacement) discard() { r.file.Discard() }

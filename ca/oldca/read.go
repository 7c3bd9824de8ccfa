package oldca

import (
	"bufio"
	"bytes"
	"crypto/sha1" // EJBCA identifies CAs by SHA-1
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"chancery/internal/certfile"
	"chancery/internal/textfile"
)

// Certificate is what a record says about a certificate. It has either the DER or, at least, the serial.
type Certificate struct {
	Where        string // file and line, for users
	DER          []byte
	Serial       []byte    // big-endian, no leading zero
	NotAfter     time.Time // zero: the record does not say
	RevokedAt    time.Time // zero: it is not revoked
	Reason       int       // CRLReason (RFC 5280 §5.3.1)
	Undated      bool      // the certificate is revoked, but the record does not say since when: RevokedAt is an hour ago
	MayBeDecimal bool      // Serial was read as hexadecimal, although nothing in the table shows that
	CA           string    // SHA-1 of the certificate of the CA that issued it, hex; "": the record does not say
}

// Mistake is a record that cannot be read.
type Mistake struct{ Where, What string }

func (m *Mistake) Error() string { return m.Where + ": " + m.What }

// The kinds of records.
const (
	PEM = "pem" // a file, or a folder with all below it: certificates and CRLs, PEM or DER
	// columns serial, not_after, revoked_at, reason, pem, in any order, also under the names that other CAs and spreadsheets use
	CSV     = "csv"
	OpenSSL = "openssl" // index.txt, or the folder that holds it; certificates from newcerts beside it
	CFSSL   = "cfssl"   // rows of the table certificates, as JSON or CSV
	StepCA  = "step-ca" // JSON: values of revoked_x509_certs as they are, of x509_certs as {"certificate": base64}
	EJBCA   = "ejbca"   // rows of the table CertificateData, as JSON or CSV; or the database as pg_dump writes it
)

// Kinds lists the kinds.
func Kinds() []string { return []string{PEM, CSV, OpenSSL, CFSSL, StepCA, EJBCA} }

// Yield receives the records one by one: either a certificate or a mistake. If it returns an error, reading stops with that
// error.
type Yield func(*Certificate, *Mistake) error

// Only returns a Yield that passes on only the certificates of one CA, without the CA's own. It is for records that cover several
// CAs, such as an EJBCA database.
func Only(ca *x509.Certificate, yield Yield) Yield {
	sum := sha1.Sum(ca.Raw)
	own := hex.EncodeToString(sum[:])
	return func(c *Certificate, m *Mistake) error {
		if c == nil {
			return yield(c, m)
		}

		namesOtherCA := c.CA != "" && c.CA != own
		if namesOtherCA || bytes.Equal(c.DER, ca.Raw) {
			return nil
		}
		if c.DER != nil {
			if cert, err := certfile.Parse(c.DER); err == nil && !bytes.Equal(cert.RawIssuer, ca.RawSubject) {
				return nil
			}
		}
		return yield(c, m)
	}
}

// Read reads the records at a path. Memory does not grow with their number.
func Read(kind, path string, yield Yield) error {
	switch kind {
	case PEM:
		return readTree(path, yield)
	case OpenSSL:
		return readIndexAt(path, yield)
	case CSV, CFSSL, StepCA, EJBCA:
		return readRows(kind, filepath.Base(path), func() (io.ReadCloser, error) { return os.Open(path) }, yield)
	}
	return fmt.Errorf("records of kind %q are not known; allowed: %s", kind, strings.Join(Kinds(), ", "))
}

// maxFile bounds a file of a folder, in bytes: a CRL may be long.
const maxFile = 256 << 20

// readTree reads all files below a path. Names that begin with a dot, private keys and requests are skipped.
func readTree(root string, yield Yield) error {
	return filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		hidden := strings.HasPrefix(d.Name(), ".") && path != root
		if d.IsDir() {
			if hidden {
				return fs.SkipDir
			}
			return nil
		}

		// A file that was named itself is read whatever its ending.
		knownEnding := slices.Contains([]string{".pem", ".crt", ".cer", ".der", ".crl", ".cert"}, strings.ToLower(filepath.Ext(path)))
		wanted := knownEnding || path == root
		if hidden || !wanted {
			return nil
		}

		info, err := os.Stat(path)
		if err != nil {
			return err
		}

		where, err := filepath.Rel(filepath.Dir(root), path)
		if err != nil {
			return err
		}
		if !info.Mode().IsRegular() || info.Size() > maxFile {
			return yield(nil, &Mistake{where, fmt.Sprintf("it is not a file of at most %d MiB", maxFile>>20)})
		}

		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}

		return readFile(where, b, yield)
	})
}

// readIndexAt reads an index.txt with the certificates beside it.
func readIndexAt(path string, yield Yield) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		path = filepath.Join(path, "index.txt")
	}

	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()

	dir := filepath.Dir(path)
	return readIndex(filepath.Base(path), f, func(serial string) ([]byte, error) {
		for _, place := range besideIndex {
			b, err := os.ReadFile(filepath.Join(dir, fmt.Sprintf(place, serial)))
			if !errors.Is(err, fs.ErrNotExist) {
				return b, err
			}
		}
		return nil, nil
	}, yield)
}

// besideIndex are the places of a certificate by its serial: openssl's own configuration has newcerts,
// many others have certs, and easy-rsa moves them when they are revoked or renewed.
var besideIndex = []string{"newcerts/%s.pem", "certs/%s.pem", "certs_by_serial/%s.pem",
	"revoked/certs_by_serial/%s.crt", "renewed/certs_by_serial/%s.crt", "expired/certs_by_serial/%s.crt"}

// lines calls fn for each non-empty line; none may be longer than 1 MiB.
func lines(r io.Reader, fn func(n int, line []byte) error) error {
	s := bufio.NewScanner(textfile.Reader(r))
	s.Buffer(nil, 1<<20)
	for n := 1; s.Scan(); n++ {
		if line := bytes.TrimRight(s.Bytes(), "\r"); len(bytes.TrimSpace(line)) > 0 {
			if err := fn(n, line); err != nil {
				return err
			}
		}
	}
	return s.Err()
}

package oldca_test

import (
	"cmp"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io/fs"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery/ca/oldca"
	"chancery/test/kit/expect"
)

// firstOf reads a file, and returns its first certificate, or its first mistake as an error.
func firstOf(kind, path string) (first oldca.Certificate, err error) {
	found := errors.New("found")
	err = oldca.Read(kind, path, func(c *oldca.Certificate, mistake *oldca.Mistake) error {
		if mistake != nil {
			return mistake
		}
		first = *c
		return found
	})
	if errors.Is(err, found) {
		return first, nil
	}
	return first, cmp.Or(err, errors.New("nothing was read, or the callback's error was lost"))
}

func pemOf(kind, content string) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: []byte(content)}))
}

// crlListing returns a CRL in PEM that revokes one serial number.
func crlListing(t *testing.T, serial int64) string {
	now := time.Now()
	list := &x509.RevocationList{
		Number:                    big.NewInt(1),
		ThisUpdate:                now,
		NextUpdate:                now.Add(time.Hour),
		RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: big.NewInt(serial), RevocationTime: now}},
	}
	issuer := &x509.Certificate{SubjectKeyId: []byte{1}, KeyUsage: x509.KeyUsageCRLSign}
	der, err := x509.CreateRevocationList(nil, list, issuer, ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	return pemOf("X509 CRL", string(der))
}

func TestReadSaysWhatIsWrongAndStopsWhenAsked(t *testing.T) {
	const dump = "--\n-- PostgreSQL database dump\n--\nCOPY public.certificatedata (serialnumber, status) FROM stdin;\n"
	const revoked = "serial,revoked_at,reason\n0a,"

	for name, c := range map[string]struct{ kind, text, reason string }{
		"index":            {oldca.OpenSSL, " \nV\t300101000000Z\t\t0A\tunknown\t/CN=a", ""},
		"index, long line": {oldca.OpenSSL, "V\t300101000000Z\t\t0A\tunknown\t" + strings.Repeat("a", 1<<17), ""},
		"index, serial":    {oldca.OpenSSL, "V\t300101000000Z\t\tXY\tunknown\t/CN=a", "XY"},
		"index, expiry":    {oldca.OpenSSL, "V\tsoon\t\t0A\tunknown\t/CN=a", `expiry: "soon"`},
		"index, revoked":   {oldca.OpenSSL, "R\t300101000000Z\tthen\t0A\tunknown\t/CN=a", `revocation: "then"`},
		"CRL":              {oldca.PEM, crlListing(t, 1), ""},
		"CRL, serial 0":    {oldca.PEM, crlListing(t, 0), "is not positive"},
		"CRL, malformed":   {oldca.PEM, pemOf("X509 CRL", "x"), "no readable CRL"},
		"PEM, truncated":   {oldca.PEM, "-----BEGIN CERTIFICATE-----\nAAAA\n", "END"},
		"dump":             {oldca.EJBCA, dump + "10\t20\n", ""},
		"CSV, quotes":      {oldca.CSV, "serial\n\"0a", "quote"},
		"CSV, expiry":      {oldca.CSV, "serial,not_after\n0a,soon", `expiry time: "soon"`},
		"CSV, not PEM":     {oldca.CSV, "pem\n-----BEGIN CERTIFICATE-----", "its certificate: "},
		"CSV, not base64":  {oldca.CSV, "pem\nAAAA!", "neither PEM nor base64"},
		"CSV, no such day": {oldca.CSV, revoked + "31.02.2020,", "is not a time"},
		"reason -2":        {oldca.CSV, revoked + "2020-01-01,-2", "is not a reason"},
		"reason -1":        {oldca.CSV, revoked + "2020-01-01,-1", ""},
		"reason 10":        {oldca.CSV, revoked + "2020-01-01,10", ""},
		"reason 11":        {oldca.CSV, revoked + "2020-01-01,11", "is not a reason"},
	} {
		_, err := firstOf(c.kind, fileOf(t, c.text))
		expect.Outcome(t, name, err, c.reason)
	}
}

func TestReadReportsAMissingFile(t *testing.T) {
	for _, kind := range oldca.Kinds() {
		_, err := firstOf(kind, filepath.Join(t.TempDir(), "missing"))
		expect.ErrorIs(t, kind, err, fs.ErrNotExist)
	}
}

func TestReadReportsUnreadableFilesInAFolder(t *testing.T) {
	dir := t.TempDir()
	err := errors.Join(
		os.Symlink("missing", filepath.Join(dir, "dangling.pem")),
		os.WriteFile(filepath.Join(dir, "index.txt"), []byte("V\t300101000000Z\t\t0A\tunknown\t/CN=a"), 0o600),
		os.MkdirAll(filepath.Join(dir, "newcerts", "0A.pem"), 0o700),
	)
	if err != nil {
		t.Fatal(err)
	}

	_, err = firstOf(oldca.PEM, dir)
	expect.ErrorIs(t, "a dangling link", err, fs.ErrNotExist)
	_, err = firstOf(oldca.OpenSSL, dir)
	expect.ErrorIs(t, "a folder in place of a certificate", err, syscall.EISDIR)
}

func TestExpiryTimesAtTheEndsOfTheirRange(t *testing.T) {
	for text, want := range map[string]time.Time{
		"491231235959Z":        time.Date(2049, 12, 31, 23, 59, 59, 0, time.UTC),
		"500101000000Z":        time.Date(1950, 1, 1, 0, 0, 0, 0, time.UTC),
		"1970-01-01T00:00:00Z": {},
		"1970-01-01T00:00:01Z": time.Unix(1, 0),
		"9999-12-31T23:59:59Z": time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
	} {
		c, err := firstOf(oldca.CSV, fileOf(t, "serial,not_after\n0a,"+text))
		expect.Outcome(t, text, err, "")
		expect.Equal(t, text, c.NotAfter, want)
	}
}

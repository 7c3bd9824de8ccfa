package sshapi

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/crypto/ssh"

	"chancery/internal/textfile"
)

// MaxKeyFile bounds a key or certificate in bytes.
const MaxKeyFile = 32 << 10

// Read reads one public key or certificate: as OpenSSH writes it, as PuTTY does (RFC 4716), in PEM, or as bare base64.
// Errors begin with "it".
func Read(file []byte) (ssh.PublicKey, error) {
	if len(file) > MaxKeyFile {
		return nil, fmt.Errorf("it has more than %d bytes, so it is not a public key", MaxKeyFile)
	}

	file = textfile.PlainSpaces(textfile.Text(file))
	text := strings.TrimSpace(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(file)))
	switch {
	case strings.Contains(text, "PRIVATE KEY-") || strings.HasPrefix(text, "PuTTY-User-Key-File"):
		return nil, errors.New("it is a private key; give the public one, whose name ends in .pub")
	case strings.HasPrefix(text, "ssh-dss "):
		return nil, errors.New("it is a DSA key, which is not supported; create a key with ssh-keygen -t ed25519")
	case strings.HasPrefix(text, "-----BEGIN PUBLIC KEY"):
		return readPEM(text)
	case strings.HasPrefix(text, "---- BEGIN SSH2 PUBLIC KEY"):
		return readBase64(bodyOf(text))
	}

	key, _, options, rest, err := ssh.ParseAuthorizedKey([]byte(text))
	switch {
	case err != nil:
		return readBase64(text)
	case len(options) > 0:
		return nil, errors.New("it has options or hosts before the key, which a certificate would not keep; remove them")
	}

	if _, _, _, _, err := ssh.ParseAuthorizedKey(rest); err == nil {
		return nil, errSeveral
	}

	return key, nil
}

var (
	errNoKey   = errors.New("it is not an SSH public key, which is one line like ssh-ed25519 AAAA…")
	errSeveral = errors.New("it has several keys; give one")
)

// bodyOf drops the markers and headers of RFC 4716 §3.
func bodyOf(text string) string {
	var body strings.Builder
	continued := false
	for line := range strings.SplitSeq(text, "\n") {
		if !continued && !strings.Contains(line, ":") && !strings.HasPrefix(line, "----") {
			body.WriteString(line)
		}
		continued = strings.HasSuffix(line, `\`)
	}
	return body.String()
}

func readBase64(text string) (ssh.PublicKey, error) {
	wire, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, errNoKey
	}
	key, err := ssh.ParsePublicKey(wire)
	if err != nil {
		return nil, errNoKey
	}
	return key, nil
}

func readPEM(text string) (ssh.PublicKey, error) {
	block, rest := pem.Decode([]byte(text))
	if block == nil {
		return nil, errNoKey
	}
	if bytes.Contains(rest, []byte("-----BEGIN")) {
		return nil, errSeveral
	}

	parsed, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		return nil, errNoKey
	}
	key, err := ssh.NewPublicKey(parsed)
	if err != nil {
		return nil, errors.New("it is a kind of key that SSH does not have")
	}

	return key, nil
}

// ReadKey is [Read] for a key that is to be certified.
func ReadKey(file []byte) (ssh.PublicKey, error) {
	key, err := Read(file)
	if _, isCertificate := key.(*ssh.Certificate); isCertificate {
		return nil, errors.New("it is a certificate; give the public key, whose name lacks -cert")
	}
	return key, err
}

// ReadCertificate is [Read] for a certificate.
func ReadCertificate(file []byte) (*ssh.Certificate, error) {
	key, err := Read(file)
	if err != nil {
		return nil, err
	}
	cert, ok := key.(*ssh.Certificate)
	if !ok {
		return nil, errors.New("it is a public key; give the certificate, whose name ends in -cert.pub")
	}
	return cert, nil
}

// Line returns a key or certificate as OpenSSH's files have it, without the line break.
func Line(key ssh.PublicKey) string { return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key))) }

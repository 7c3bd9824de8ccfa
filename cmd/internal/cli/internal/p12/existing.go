package p12

import (
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"strings"

	"software.sslmate.com/src/go-pkcs12"

	"chancery/cmd/internal/cli/command"
	"chancery/internal/exit"
	"chancery/internal/safefile/userfile"
	"chancery/internal/textfile"
)

// ReadPassword returns the first line of the file of --p12-password-file.
func ReadPassword(file string) (password string, hasMoreLines bool, _ error) {
	b, err := command.ReadFile(file)
	if err != nil {
		return "", false, err
	}

	password, rest, _ := strings.Cut(string(textfile.Text(b)), "\n")
	password = strings.TrimRight(password, "\r")
	if password == "" {
		return "", false, exit.Errorf(exit.Usage, "the first line of --p12-password-file %s is empty", file)
	}
	return password, strings.Trim(rest, "\r\n") != "", nil
}

// Content is what a file has besides its key.
type Content struct {
	Chain  []*x509.Certificate
	Alias  string // "": none
	Scheme *Scheme
}

var oidSHA1 = asn1.ObjectIdentifier{1, 3, 14, 3, 2, 26} // RFC 3279 §2.2.1

// Decode reads a file, whose only private key must match the public key.
func Decode(der []byte, password string, public crypto.PublicKey) (Content, error) {
	key, leaf, others, err := pkcs12.DecodeChain(der, password)
	if err != nil {
		return Content{}, err
	}

	signer, isSigner := key.(crypto.Signer)
	wanted, isComparable := public.(interface{ Equal(crypto.PublicKey) bool })
	if !isSigner || !isComparable || !wanted.Equal(signer.Public()) {
		return Content{}, errors.New("it has a different private key")
	}

	// The library has parsed the file, so this fails only for what is optional, such as the MAC.
	var file pfx
	_, _ = asn1.Unmarshal(der, &file)

	content := Content{Chain: append([]*x509.Certificate{leaf}, others...), Alias: aliasIn(file), Scheme: Schemes["modern"]}
	if file.MAC.Digest.Algorithm.Algorithm.Equal(oidSHA1) {
		content.Scheme = Schemes["compatible"]
	}
	return content, nil
}

var oidShroudedKeyBag = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 2} // RFC 7292 §4.2

// aliasIn returns the name of the key's bag. Programs write the parts of a file in different orders, and encrypt the others.
func aliasIn(file pfx) (alias string) {
	var parts []asn1.RawValue
	_, _ = asn1.Unmarshal(file.AuthSafe.Data, &parts)

	for _, part := range parts {
		var plain dataContent
		var bags []safeBag
		_, _ = asn1.Unmarshal(part.FullBytes, &plain)
		_, _ = asn1.Unmarshal(plain.Data, &bags)

		for _, bag := range bags {
			for _, attribute := range bag.Attributes {
				if bag.Type.Equal(oidShroudedKeyBag) && attribute.Type.Equal(oidFriendlyName) && len(attribute.Values) > 0 {
					_, _ = asn1.Unmarshal(attribute.Values[0].FullBytes, &alias)
				}
			}
		}
	}
	return alias
}

// Output describes a file for a key. It replaces only a file with the same key, because another may be that key's only copy.
func Output(path, password string, public crypto.PublicKey) userfile.Output {
	hasSameKey := func(der []byte) bool {
		_, err := Decode(der, password, public)
		return err == nil
	}

	kind := &userfile.Kind{Name: "a PKCS #12 file with the same key and password", Matches: hasSameKey}
	return userfile.Output{Path: path, Kind: kind, Mode: userfile.Private}
}

// Package device is a client of EST and SCEP that can be as odd, or as dishonest, as a test needs. It shares no code with the server.
package device

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"slices"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// encode writes an element with a tag as X.690 has it in one byte.
func encode(tag byte, parts ...[]byte) []byte {
	v := asn1.RawValue{Class: int(tag >> 6), IsCompound: tag&0x20 != 0, Tag: int(tag & 0x1f), Bytes: slices.Concat(parts...)}
	return must(asn1.Marshal(v))
}

// children returns the elements in a constructed one.
func children(v asn1.RawValue) (all []asn1.RawValue) {
	for rest := v.Bytes; len(rest) > 0; {
		var one asn1.RawValue
		rest = must(asn1.Unmarshal(rest, &one))
		all = append(all, one)
	}
	return all
}

// fieldsOf returns the fields of what a ContentInfo holds.
func fieldsOf(der []byte) []asn1.RawValue {
	var info asn1.RawValue
	must(asn1.Unmarshal(der, &info))
	return children(children(children(info)[1])[0])
}

func oid(arcs ...int) []byte { return must(asn1.Marshal(asn1.ObjectIdentifier(arcs))) }

// CSR signs a request with SHA-256, with a challengePassword unless that is "".
func CSR(key crypto.Signer, template x509.CertificateRequest, challenge string) []byte {
	der := must(x509.CreateCertificateRequest(rand.Reader, &template, key))
	if challenge == "" {
		return der
	}

	var whole asn1.RawValue
	must(asn1.Unmarshal(der, &whole))
	parts := children(whole)
	fields := children(parts[0])
	password := encode(0x30, oid(1, 2, 840, 113549, 1, 9, 7), encode(0x31, encode(0x13, []byte(challenge))))
	info := encode(0x30, fields[0].FullBytes, fields[1].FullBytes, fields[2].FullBytes, encode(0xa0, password, fields[3].Bytes))
	signature := must(crypto.SignMessage(key, rand.Reader, info, crypto.SHA256))
	return encode(0x30, info, parts[1].FullBytes, encode(0x03, []byte{0}, signature))
}

// Named returns a request for a common name and hosts.
func Named(commonName string, hosts ...string) x509.CertificateRequest {
	return x509.CertificateRequest{Subject: pkix.Name{CommonName: commonName}, DNSNames: hosts}
}

// Certificates reads a certs-only SignedData.
func Certificates(der []byte) ([]*x509.Certificate, error) {
	return x509.ParseCertificates(fieldsOf(der)[3].Bytes)
}

// Refused is an answer with another status than 200.
type Refused struct {
	Status int
	Text   string
}

func (r *Refused) Error() string { return fmt.Sprintf("%d %s", r.Status, r.Text) }

// Send returns the body of an answer, or a *[Refused]. With a body it is a POST.
func Send(c *http.Client, url, password string, body []byte) ([]byte, error) {
	r, err := http.NewRequest(http.MethodGet, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}

	if body != nil {
		r.Method = http.MethodPost
	}
	if password != "" {
		r.SetBasicAuth("anybody", password)
	}

	res, err := c.Do(r)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()

	answer, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		return nil, &Refused{res.StatusCode, string(answer)}
	}

	return answer, err
}

// EST sends a request to simpleenroll or simplereenroll.
func EST(c *http.Client, url, password string, csr []byte) (*x509.Certificate, error) {
	answer, err := Send(c, url, password, base64.StdEncoding.AppendEncode(nil, csr))
	if err != nil {
		return nil, err
	}
	all, err := Certificates(must(base64.StdEncoding.DecodeString(string(answer))))
	if err != nil {
		return nil, err
	}
	return all[0], nil
}

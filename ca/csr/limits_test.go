package csr_test

import (
	"crypto/x509"
	"strings"
	"testing"

	"chancery/ca/csr"
	"chancery/internal/dn"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

func TestFirstNameBecomesTheCommonNameIfItFits(t *testing.T) {
	longest := strings.Repeat("a", 60) + ".lab"

	for name, want := range map[string]string{longest: longest, "a" + longest: "", "192.0.2.1": ""} {
		template, err := csr.Template(name, nil)
		if err != nil {
			t.Fatal(err)
		}
		subject, _ := dn.FromDER(template.RawSubject)
		expect.Equal(t, "the common name for "+name, subject.CommonName(), want)
	}
}

func TestInfoNeedsATemplateThatCanBeEncoded(t *testing.T) {
	spki, err := x509.MarshalPKIXPublicKey(csrtest.ECKey().Public())
	expect.ErrorIs(t, "encoding the key", err, nil)

	_, err = csr.Info(&x509.CertificateRequest{DNSNames: []string{"bücher.lab"}}, spki)
	expect.Error(t, "Info", err, "cannot be encoded as an IA5String")
}

package lostissuer_test

import (
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"testing"
	"time"

	"chancery/ca/lostissuer"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// record returns a CA with the CRL number 7.
func record(t *testing.T, name string) lostissuer.Record {
	root := csrtest.NewExternalCA(time.Now())
	template := &x509.RevocationList{Number: big.NewInt(7), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour)}
	crl, err := x509.CreateRevocationList(rand.Reader, template, root.Cert, root.Key)
	if err != nil {
		t.Fatal(err)
	}
	return lostissuer.Record{Name: name, Certificate: root.Cert.Raw, CRLs: map[uint64][]byte{0: crl}}
}

func TestLostIssuerMustHaveSignedItsCRLs(t *testing.T) {
	good := record(t, "old")

	for reason, r := range map[string]lostissuer.Record{
		"":                            good,
		`certificate of the CA "old"`: {Name: "old", Certificate: []byte{1}},
		`last CRL of the CA "old"`:    {Name: "old", Certificate: good.Certificate, CRLs: record(t, "other").CRLs},
	} {
		_, err := lostissuer.Load([]lostissuer.Record{r})
		expect.Outcome(t, "Load", err, reason)
	}
}

func TestLostIssuersAreFoundByNameAndCertificate(t *testing.T) {
	first, second := record(t, "first"), record(t, "second")
	all, err := lostissuer.Load([]lostissuer.Record{first, second})
	if err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "the CRL number of the first", all.Named("first").Published[0].Number, 7)
	expect.Equal(t, "whether there is a third", all.Named("third") != nil, false)

	var names []string
	for _, i := range all.In([][]byte{second.Certificate, {1}, first.Certificate}) {
		names = append(names, i.Name)
	}
	expect.Equal(t, "the CAs in a chain", names, []string{"second", "first"})
}

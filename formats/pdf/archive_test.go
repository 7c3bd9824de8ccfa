package pdf_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"os"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/pdf"
	"chancery/formats/trust"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// list returns a CRL that revokes nothing.
func list(t testing.TB, s *softsigner.Signer) *x509.RevocationList {
	t.Helper()

	issuer := &x509.Certificate{RawSubject: s.Chain[0].RawSubject, SubjectKeyId: []byte{1}, KeyUsage: x509.KeyUsageCRLSign}
	der, err := x509.CreateRevocationList(rand.Reader,
		&x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now, NextUpdate: now.Add(time.Hour)}, issuer, s.Key)
	if err != nil {
		t.Fatal(err)
	}

	l, err := x509.ParseRevocationList(der)
	if err != nil {
		t.Fatal(err)
	}

	return l
}

// A CRL applies to a certificate only if the certificate's issuer signed it and it covers the certificate's partition.
//
// Threat (signing): Stale or unrelated CRL, or only a timestamp, in a document. Defence: newest applicable CRL counts; signature
// required. See also TestAttack_OldListFirst, TestAttack_StampAlone.
func TestAttack_ListOfOthers(t *testing.T) {
	up, other := softsigner.New(t, "P-256"), softsigner.New(t, "P-256")
	make := func(s *softsigner.Signer, part string, more ...pkix.Extension) *x509.RevocationList {
		l := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now, NextUpdate: now.Add(time.Hour), ExtraExtensions: more}
		if part != "" { // [0] distributionPoint, [0] fullName, [6] URI
			url := append([]byte{0x86, byte(len(part))}, part...)
			value := append([]byte{0x30, byte(len(url) + 4), 0xa0, byte(len(url) + 2), 0xa0, byte(len(url))}, url...)
			l.ExtraExtensions = append(more, pkix.Extension{Id: []int{2, 5, 29, 28}, Critical: true, Value: value})
		}

		der, err := x509.CreateRevocationList(rand.Reader, l, s.Issuer(), s.IssuerKey)
		if err != nil {
			t.Fatal(err)
		}
		if l, err = x509.ParseRevocationList(der); err != nil {
			t.Fatal(err)
		}

		return l
	}

	leaf := *up.Chain[0]
	leaf.CRLDistributionPoints = []string{"http://ca.example/crl/issuing/7.crl"}
	ended := leaf
	ended.NotAfter = now.Add(-time.Minute)
	forgotten, server := ended, ended
	forgotten.NotAfter = now.AddDate(-10, 0, -2)
	server.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}

	scope := func(flag ...byte) pkix.Extension {
		return pkix.Extension{Id: []int{2, 5, 29, 28}, Critical: true, Value: append([]byte{0x30, byte(len(flag))}, flag...)}
	}
	delta := pkix.Extension{Id: []int{2, 5, 29, 27}, Critical: true, Value: []byte{2, 1, 1}}
	for name, c := range map[string]struct {
		list *x509.RevocationList
		of   *x509.Certificate
		want bool
	}{
		"of its issuer":             {make(up, ""), &leaf, true},
		"of its part":               {make(up, "http://ca.example/crl/issuing/7.crl"), &leaf, true},
		"of another part":           {make(up, "http://ca.example/crl/issuing/8.crl"), &leaf, false},
		"of a part that begins so":  {make(up, "http://ca.example/crl/issuing/7.crl2"), &leaf, false},
		"of a CA that is called so": {make(other, ""), &leaf, false},
		"of what is new":            {make(up, "", delta), &leaf, false},
		"of what is new in a part":  {make(up, "http://ca.example/crl/issuing/7.crl", delta), &leaf, false},
		"from after its end":        {make(up, ""), &ended, true},
		"from ten years after it":   {make(up, ""), &forgotten, false},
		"from after a server's end": {make(up, ""), &server, false},
		"of signers":                {make(up, "", scope(0x81, 1, 0xff)), &leaf, true},
		"of CAs":                    {make(up, "", scope(0x82, 1, 0xff)), &leaf, false},
		"of some reasons":           {make(up, "", scope(0x83, 2, 1, 2)), &leaf, false},
	} {
		if pdf.Covers(c.list, c.of, up.Issuer()) != c.want {
			t.Errorf("ATTACK WORKED, or a good list is refused: %s", name)
		}
	}
}

// Missing long-term validation data is reported, but not for roots, which verifiers have.
func TestMissing(t *testing.T) {
	s := softsigner.New(t, "P-256")
	der, err := x509.CreateRevocationList(rand.Reader,
		&x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now, NextUpdate: now.Add(time.Hour)}, s.Issuer(), s.IssuerKey)
	if err != nil {
		t.Fatal(err)
	}

	l, err := x509.ParseRevocationList(der)
	if err != nil {
		t.Fatal(err)
	}

	if missing := (&pdf.Validation{}).Missing(s.Chain); len(missing) != 1 || !missing[0].Equal(s.Chain[0]) {
		t.Errorf("without a list %d are missing", len(missing))
	}
	if missing := (&pdf.Validation{CRLs: []*x509.RevocationList{l}}).Missing(s.Chain); len(missing) != 0 {
		t.Errorf("with a list %s is missing", missing[0].Subject)
	}
	if missing := (&pdf.Validation{CRLs: []*x509.RevocationList{l}, Certificates: []*x509.Certificate{s.Root}}).Missing(s.Chain); len(
		missing) != 1 || !missing[0].Equal(s.Issuer()) {
		t.Errorf("with the root %d are missing; one list more can be had", len(missing))
	}
}

func stamp(t testing.TB, s *softsigner.Signer, b []byte) []byte {
	t.Helper()

	p, err := pdf.PrepareDocumentStamp(open(t, b), formats.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (pdf.Format{}).Frame(p.Statement()); !errors.Is(err, formats.ErrStatement) {
		t.Errorf("a document stamp's digest is taken for a document's: %v", err)
	}

	var out bytes.Buffer
	if err := p.Embed(&out, s.Token(t, p.Statement().Digest)); err != nil {
		t.Fatal(err)
	}

	return out.Bytes()
}

// A time-stamp shows when a document existed. Anyone can get one, so it is nobody's signature.
func TestAttack_StampAlone(t *testing.T) {
	s := softsigner.New(t, "P-256")
	roots := x509.NewCertPool()
	roots.AddCert(s.Root)
	r, err := trust.File(open(t, stamp(t, s, document(base()))), "pdf", nil, trust.Anchors{Roots: roots})
	if !errors.Is(err, formats.ErrUnsigned) {
		t.Errorf("ATTACK WORKED: a document that nobody signed is signed: %+v, %v", r, err)
	}
}

// liar gives good lists and a time-stamp over something else.
type liar struct {
	*softsigner.Signer
	t     *testing.T
	lists []*x509.RevocationList
	lies  bool
}

func (l liar) Validation(context.Context, []*x509.Certificate) (*pdf.Validation, error) {
	return &pdf.Validation{CRLs: l.lists}, nil
}

func (l liar) Stamp(_ context.Context, digest []byte) ([]byte, error) {
	if l.lies {
		digest = make([]byte, 32)
	}
	return l.Token(l.t, digest), nil
}

// A document whose time-stamp covers something else would be archived as invalid.
func TestAttack_StampOfSomethingElse(t *testing.T) {
	s := softsigner.New(t, "P-256")
	der, err := x509.CreateRevocationList(rand.Reader,
		&x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now, NextUpdate: now.Add(time.Hour)}, s.Issuer(), s.IssuerKey)
	if err != nil {
		t.Fatal(err)
	}

	l, err := x509.ParseRevocationList(der)
	if err != nil {
		t.Fatal(err)
	}

	signed := sign(t, s, document(base()))
	scratch := func() (*os.File, error) { return os.CreateTemp(t.TempDir(), "") }
	for _, lies := range []bool{false, true} {
		f, err := pdf.Extend(t.Context(), open(t, signed), pdf.LevelLTA, scratch, liar{s, t, []*x509.RevocationList{l}, lies})
		if lies != errors.Is(err, formats.ErrTampered) || !lies && err != nil {
			t.Errorf("ATTACK WORKED, or a good time-stamp is refused: the server lies: %v, %v", lies, err)
		}
		if f != nil {
			f.Close()
		}
	}
}

// B-B, then B-LT, then B-LTA twice: each step leaves those before it valid, even if the author
// forbade every change.
func TestArchive(t *testing.T) {
	s := softsigner.New(t, "P-256")
	v := pdf.Validation{Certificates: append(s.Chain, s.Root), CRLs: []*x509.RevocationList{list(t, s)}, OCSPs: [][]byte{{0x30, 0}}}
	for name, b := range forms(t) {
		t.Run(name, func(t *testing.T) {
			signed := sign(t, s, b, "certify", "1")
			for round := range 2 {
				var out bytes.Buffer
				if err := pdf.AddDSS(&out, open(t, signed), v); err != nil {
					t.Fatal(err)
				}
				if n := out.Len() - len(signed); round == 1 && n > 0 {
					t.Errorf("the same data again are added, in %d bytes", n)
				}

				signed = stamp(t, s, out.Bytes())
				notes := valid(t, signed, 2+round)
				expect.Lacks(t, fmt.Sprintf("round %v: notes", round), notes, "modifiedAfterSigning")
				expect.Contains(t, fmt.Sprintf("round %v: notes", round), notes, "validation data")
			}

			expect.Lacks(t, "qpdf --check: output", softsigner.Must(t, "", "qpdf", "--check", write(t, signed)), "WARNING")
			expect.Contains(t, "pdfsig: output", pdfsig(t, signed, s), "Signature is Valid.")

			signed[bytes.Index(signed, []byte("/DSS"))+1] ^= 1
			all, err := signatures(t, signed)
			if err != nil || !errors.Is(all[1].Err, formats.ErrTampered) {
				t.Errorf("what was stamped may change: %v, %+v", err, all)
			}
		})
	}
}

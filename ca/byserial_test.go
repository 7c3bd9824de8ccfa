package ca_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"

	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/internal/csrtest"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
)

// A serial is a number: whatever openssl, a browser or a spreadsheet makes of it, it identifies the same certificate.
func TestRevokeBySpelling(t *testing.T) {
	h := home(t)
	of := func(c *ca.Certificate) *big.Int { n, _ := new(big.Int).SetString(c.Serial, 16); return n }
	pairs := func(s, sep string) string {
		var out []string
		for p := range slices.Chunk([]byte(s), 2) {
			out = append(out, string(p))
		}
		return strings.Join(out, sep)
	}

	var list []string
	for _, spell := range []func(*ca.Certificate) string{
		func(c *ca.Certificate) string { return strings.ToUpper(c.Serial) },
		func(c *ca.Certificate) string { return "serial=" + strings.ToUpper(c.Serial) },
		func(c *ca.Certificate) string { return "Serial Number:\n    " + pairs(c.Serial, ":") },
		func(c *ca.Certificate) string { return "\ufeff\"" + pairs(strings.ToUpper(c.Serial), " ") + "\",\r" },
		func(c *ca.Certificate) string { return "0x00" + c.Serial },
		func(c *ca.Certificate) string { return of(c).String() }, // decimal
	} {
		c := h.Issue(t, h.Authority, csrtest.Good())
		text := spell(c)
		if found, err := h.Authority.Inventory.Certificate(t.Context(), text); err != nil || found.Serial != c.Serial {
			t.Errorf("%q: %+v %v", text, found, err)
		}
		list = append(list, text)
	}

	list = append(list, "12O4")
	res, err := h.Authority.Revoker.RevokeMany(t.Context(), revocation.BulkRequest{Reason: ca.Superseded, Requester: "test"},
		func(yield func(string, error) bool) {
			for _, s := range list {
				if !yield(s, nil) {
					return
				}
			}
		})
	if err != nil || res.Revoked != len(list)-1 || len(res.Failed) != 1 ||
		!strings.Contains(res.Failed[0].Err.Error(), `"o" is not a hexadecimal digit`) {
		t.Errorf("%+v %v", res, err)
	}
}

// Where the same digits, or the same serial of two issuers, mean two certificates, nobody guesses.
func TestSerialOfTwo(t *testing.T) {
	h := home(t)
	h.Ensure(t, catest.OddSpec)
	a := h.Another(t, "odd", h.Now, h.DB.CA())
	end := h.Now().AddDate(0, 6, 0)
	bring := func(issuer string, serials ...int64) {
		t.Helper()
		r := adopt.ImportRequest{Issuer: issuer, Requester: "test", Evidence: [32]byte{1}}
		for _, s := range serials {
			r.Certificates = append(r.Certificates, ca.ForeignCertificate{Serial: big.NewInt(s).Bytes(), NotAfter: end})
		}
		if res, err := h.Adoptions.ImportCertificates(t.Context(), r); err != nil || res.Kept != len(serials) {
			t.Fatalf("%+v %v", res, err)
		}
	}

	bring("odd", 0x7654321, 7654321, 0x55512)
	bring("issuing", 0x55512)
	find := func(text string) func() error {
		return func() error { _, err := a.Inventory.Certificate(context.Background(), text); return err }
	}
	if r := h.Refuses(t, "a serial with two readings", find("7654321"), refusal.BadSerial); !strings.Contains(r.Detail, "0x07654321") ||
		!strings.Contains(r.Detail, fmt.Sprintf("0x%x", 7654321)) {
		t.Error(r)
	}

	for text, want := range map[string]string{"0x7654321": "07654321", fmt.Sprintf("%x", 7654321): fmt.Sprintf("%x", 7654321)} {
		if c, err := a.Inventory.Certificate(t.Context(), text); err != nil || c.Serial != want {
			t.Errorf("%s: %+v %v", text, c, err)
		}
	}

	c, err := a.Inventory.Certificate(t.Context(), "0x55512")
	if err != nil || len(c.Namesakes) != 1 {
		t.Fatalf("%+v %v", c, err)
	}
	h.Refuses(t, "a serial of two issuers", c.Unique, refusal.BadSerial)
}

// Anyone who has stolen a key can use all its certificates: they are named, and revoked together if that is asked for.
func TestSameKey(t *testing.T) {
	h := home(t)

	// it will be blocked
	csr := must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{"stolen.lab.example"}},
		must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))))
	first, second, third := h.Issue(t, h.Authority, csr), h.Issue(t, h.Authority, csr), h.Issue(t, h.Authority, csr)

	revoke := func(r revocation.BulkRequest, serial string) revocation.BulkResult {
		t.Helper()
		r.Requester = "test"
		res, err := h.Authority.Revoker.RevokeMany(t.Context(), r, func(yield func(string, error) bool) { yield(serial, nil) })
		if err != nil {
			t.Fatal(err)
		}
		return res
	}

	if res := revoke(revocation.BulkRequest{Reason: ca.Superseded}, first.Serial); res.Revoked != 1 || len(res.SameKey) != 0 {
		t.Errorf("superseded: %+v", res)
	}

	res := revoke(revocation.BulkRequest{Reason: ca.KeyCompromise}, first.Serial)
	if len(res.SameKey) != 2 || res.SameKey[0].Serial != second.Serial || res.SameKey[1].Serial != third.Serial {
		t.Errorf("compromised: %+v", res)
	}

	res = revoke(revocation.BulkRequest{Reason: ca.KeyCompromise, SameKey: true}, second.Serial)
	if res.Revoked != 2 || len(res.SameKey) != 0 {
		t.Errorf("with the others: %+v", res)
	}

	if c, err := h.Authority.Inventory.Certificate(t.Context(), third.Serial); err != nil || c.Revoked == nil ||
		c.Revoked.Reason != ca.KeyCompromise {
		t.Errorf("%+v %v", c, err)
	}
	if others, err := h.Authority.Inventory.SameKey(t.Context(), first); err != nil || len(others) != 0 {
		t.Errorf("%d others, %v", len(others), err)
	}
}

// A bulk revocation that stops still names what stays valid with the keys that it found compromised.
func TestSameKeyAfterStop(t *testing.T) {
	h := home(t)
	for _, name := range []string{"the list breaks", "the time is up", "revoking the others fails"} {
		t.Run(name, func(t *testing.T) {
			csr := must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{"stolen.lab.example"}},
				must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))))
			first, second := h.Issue(t, h.Authority, csr), h.Issue(t, h.Authority, csr)
			h.Revoke(t, first.Serial, ca.KeyCompromise)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()

			ask := revocation.BulkRequest{Reason: ca.KeyCompromise, Requester: "test", SameKey: true, May: func(c *ca.Certificate) error {
				if name == "the time is up" || c.Serial == second.Serial {
					cancel()
				}
				return nil
			}}

			res, err := h.Authority.Revoker.RevokeMany(ctx, ask, func(yield func(string, error) bool) {
				for range 256 { // a whole page, so that it is handled before the list continues
					if !yield("0x"+first.Serial, nil) {
						return
					}
				}
				if name == "the list breaks" {
					yield("", errors.New(name))
				}
			})
			if err == nil || len(res.SameKey) != 1 || res.SameKey[0].Serial != second.Serial {
				t.Errorf("%d are named: %v", len(res.SameKey), err)
			}
		})
	}
}

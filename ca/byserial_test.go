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
	"chancery/ca/revocation"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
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
			t.Errorf("Certificate(%q) = %+v, %v; want the serial %s", text, found, err, c.Serial)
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
	if err != nil || len(res.Failed) != 1 {
		t.Fatalf("RevokeMany = %+v, %v; want one failure", res, err)
	}
	expect.Equal(t, "the number of revoked certificates", res.Revoked, len(list)-1)
	expect.Error(t, "the serial with a letter O", res.Failed[0].Err, `"o" is not a hexadecimal digit`)
}

// Where the same digits, or the same serial of two issuers, mean two certificates, nobody guesses.
func TestSerialOfTwo(t *testing.T) {
	h := home(t)
	h.Ensure(t, catest.OddSpec)
	a := h.Another(t, "odd", h.Now, h.DB.CA())
	h.plant(t, "odd", big.NewInt(0x7654321).Bytes(), big.NewInt(7654321).Bytes(), big.NewInt(0x55512).Bytes())
	h.plant(t, "issuing", big.NewInt(0x55512).Bytes())
	find := func(text string) func() error {
		return func() error { _, err := a.Inventory.Certificate(context.Background(), text); return err }
	}
	r := h.Refuses(t, "a serial with two readings", find("7654321"), refusal.BadSerial)
	expect.Error(t, "its hexadecimal reading", r, "0x07654321")
	expect.Error(t, "its decimal reading", r, fmt.Sprintf("0x%x", 7654321))

	for text, want := range map[string]string{"0x7654321": "07654321", fmt.Sprintf("%x", 7654321): fmt.Sprintf("%x", 7654321)} {
		if c, err := a.Inventory.Certificate(t.Context(), text); err != nil || c.Serial != want {
			t.Errorf("Certificate(%q) = %+v, %v; want the serial %s", text, c, err, want)
		}
	}

	c, err := a.Inventory.Certificate(t.Context(), "0x55512")
	if err != nil || len(c.Namesakes) != 1 {
		t.Fatalf("Certificate of a serial of two issuers = %+v, %v; want one namesake", c, err)
	}
	h.Refuses(t, "a serial of two issuers", c.Unique, refusal.BadSerial)

	own := c.Among(func(c *ca.Certificate) bool { return c.Issuer == "odd" })
	expect.Equal(t, "the issuer for a caller who sees only odd", own.Issuer, "odd")
	expect.Outcome(t, "Unique for that caller", own.Unique(), "")
}

// plant stores bare serials under an issuer, as an import does.
func (h *fixture) plant(t *testing.T, issuer string, serials ...[]byte) {
	t.Helper()
	for _, serial := range serials {
		put := must(ca.NewPutForeign(h.spki(t, issuer), ca.ForeignCertificate{Serial: serial, NotAfter: h.Now().AddDate(0, 6, 0)}))
		expect.Outcome(t, "storing an imported serial", h.Ledger.Write(t.Context(), put), "")
	}
}

func TestImportedSerialDoesNotHideACertificate(t *testing.T) {
	h := home(t)
	h.Ensure(t, catest.OddSpec)
	a := h.Another(t, "issuing", h.Now, catest.Adopted{Rows: h.DB.CA(), Issuer: "odd"})
	issued := h.Issue(t, a, csrtest.Good())
	serial := csrtest.Unhex(t, issued.Serial)
	decimal := new(big.Int).SetBytes(serial).String()
	digitsAsHex, _ := new(big.Int).SetString(decimal, 16)
	h.plant(t, "odd", serial, digitsAsHex.Bytes())

	for _, text := range []string{issued.Serial, decimal} {
		c := must(a.Inventory.Certificate(t.Context(), text))
		expect.Equal(t, "the issuer of "+text, c.Issuer, "issuing")
		expect.Outcome(t, "Unique", c.Unique(), "")
	}
}

// Anyone who has stolen a key can use all its certificates: they are revoked together, or named if that is not wanted.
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
		t.Errorf("revoking as superseded = %+v, want one revoked and no others named", res)
	}

	res := revoke(revocation.BulkRequest{Reason: ca.KeyCompromise, Only: true}, first.Serial)
	if len(res.SameKey) != 2 || res.SameKey[0].Serial != second.Serial || res.SameKey[1].Serial != third.Serial {
		t.Errorf("revoking as compromised = %+v, want that it names %s and %s", res, second.Serial, third.Serial)
	}

	res = revoke(revocation.BulkRequest{Reason: ca.KeyCompromise}, second.Serial)
	if res.Revoked != 2 || len(res.SameKey) != 0 {
		t.Errorf("revoking with the others of its key = %+v, want two revoked and none left", res)
	}

	if c, err := h.Authority.Inventory.Certificate(t.Context(), third.Serial); err != nil || c.Revoked == nil ||
		c.Revoked.Reason != ca.KeyCompromise {
		t.Errorf("the third certificate is %+v, %v; want it revoked as compromised", c, err)
	}
	if others, err := h.Authority.Inventory.SameKey(t.Context(), first); err != nil || len(others) != 0 {
		t.Errorf("SameKey finds %d others, %v; want none", len(others), err)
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
			only := revocation.Request{Serial: first.Serial, Reason: ca.KeyCompromise, Requester: "test", Only: true}
			expect.ErrorIs(t, "Revoke", h.Authority.Revoker.Revoke(t.Context(), only), nil)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()

			ask := revocation.BulkRequest{Reason: ca.KeyCompromise, Requester: "test", May: func(c *ca.Certificate) error {
				if name == "the time is up" || c.Serial == second.Serial {
					cancel()
				}
				return nil
			},

				Only: name == "the list breaks"} // which would not keep the other certificate from being revoked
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
			if name == "the list breaks" {
				expect.Error(t, "RevokeMany", err, name)
			} else if err == nil { // which step notices the context's end varies
				t.Error("RevokeMany succeeded after its context had ended")
			}
			if len(res.SameKey) != 1 || res.SameKey[0].Serial != second.Serial {
				t.Errorf("RevokeMany names %+v, want only %s", res.SameKey, second.Serial)
			}
		})
	}
}

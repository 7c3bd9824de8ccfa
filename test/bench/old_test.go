package bench

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/acme"

	"chancery/test/kit/site"
)

// BenchmarkOldOrders is a whole order, and newOrder alone, beside a million earlier orders and ten thousand that wait: their
// cost must not grow with either.
func BenchmarkOldOrders(b *testing.B) {
	s := site.New(b)
	s.Start()
	r := site.NewResponder(b, s.Challenge)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		b.Fatal(err)
	}

	var n atomic.Int64
	name := func() string { return fmt.Sprintf("n%d.localhost", n.Add(1)) }
	account := func(key *ecdsa.PrivateKey) *acme.Client {
		c := &acme.Client{Key: key, DirectoryURL: s.URL("/acme/directory"), HTTPClient: s.Client()}
		if _, err := c.Register(context.Background(), &acme.Account{}, acme.AcceptTOS); err != nil && err != acme.ErrAccountAlreadyExists {
			b.Fatalf("registering an account: %v", err)
		}
		return c
	}

	both := func(b *testing.B, history string) {
		c := account(key)
		b.Run(history+"/order", func(b *testing.B) {
			measure(s, b, 8, func(int) error { return r.Order(c, name()) })
		})

		b.Run(history+"/newOrder", func(b *testing.B) {
			var accounts []*acme.Client // one may have a thousand orders that wait
			for range b.N/900 + 1 {
				key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
				if err != nil {
					b.Fatal(err)
				}
				accounts = append(accounts, account(key))
			}

			var i atomic.Int64
			measure(s, b, 8, func(int) error {
				_, err := accounts[(i.Add(1)-1)/900].AuthorizeOrder(context.Background(), acme.DomainIDs(name()))
				return err
			})
		})
	}

	both(b, "none")
	s.Stop()
	const copies = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
		INSERT INTO acme_order (id, account, status, names, authzs, created, expires, csr, serial, error)
		SELECT '%s' || n.i, 'other' || n.i %% 1000, '%[2]s', 'dns:old' || n.i, '', o.created - n.i, o.expires, o.csr, o.serial, ''
		FROM n, (SELECT * FROM acme_order WHERE status = 'valid' LIMIT 1) AS o`
	s.SQL(fmt.Sprintf(copies, 1_000_000, "valid"))
	s.SQL(fmt.Sprintf(copies, 10_000, "pending"))
	s.AdoptRows()
	s.Start()
	both(b, "million")
}

// BenchmarkFar is ACME orders and certificates through the API with HSMs in a network, each call of which
// takes 5 ms longer, beside the same with near ones.
func BenchmarkFar(b *testing.B) {
	s := site.NewCounted(b, "", func(string) string { return "" })
	s.Start()
	r := site.NewResponder(b, 5002) // where dev looks if nothing is configured
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		b.Fatal(err)
	}

	c := &acme.Client{Key: key, DirectoryURL: s.URL("/acme/directory"), HTTPClient: s.Client()}
	if _, err := c.Register(context.Background(), &acme.Account{}, acme.AcceptTOS); err != nil {
		b.Fatal(err)
	}

	client, token := s.Client(), s.Token()
	csr, err := site.NewCSR("bench.example.lab")
	if err != nil {
		b.Fatal(err)
	}

	var n atomic.Int64
	for _, unavailable := range []time.Duration{0, 5 * time.Millisecond} {
		for _, control := range s.Controls {
			control.SetLatency(unavailable)
		}

		b.Run(fmt.Sprintf("%v/order", unavailable), func(b *testing.B) {
			measure(s.Site, b, 32, func(int) error { return r.Order(c, fmt.Sprintf("n%d.localhost", n.Add(1))) })
		})

		b.Run(fmt.Sprintf("%v/certificate", unavailable), func(b *testing.B) {
			measure(s.Site, b, 32, func(int) error {
				_, err := s.API(client, token, "POST", "/api/v1/certificates", map[string]string{"csr": csr, "profile": "tls-server"}, nil)
				return err
			})
		})
	}
}

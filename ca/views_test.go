package ca_test

import (
	"context"
	"crypto"
	"crypto/x509"
	"log/slog"
	"math/big"
	"slices"
	"testing"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca"
	"chancery/hsmstore"
	"chancery/test/fake/stub"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/inject"
	"chancery/test/kit/program"
)

// This file has nodes that see the CA otherwise than it is: with other issuers, policies or rows, at another time, or with faults.

// view changes what a node sees.
type view func(*ca.Config)

func (h *fixture) nodeWith(t *testing.T, views ...view) *catest.Node {
	cfg := h.Config("issuing", h.Now, h.DB.CA())
	for _, change := range views {
		change(&cfg)
	}
	return must(catest.NewNode(t.Context(), cfg))
}

func clockAt(now time.Time) view {
	return func(cfg *ca.Config) { cfg.Now = func() time.Time { return now } }
}

func logTo(log *program.Output) view {
	return func(cfg *ca.Config) {
		cfg.Log = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
}

func document(kind, name, text string) policy.Document {
	return policy.Document{Kind: kind, Name: name, Version: 1, JSON: []byte(text)}
}

func policies(documents ...policy.Document) view {
	set := policy.NewSet(documents...)
	return func(cfg *ca.Config) {
		cfg.Policies = stub.Policies(func(context.Context) (*policy.Set, error) { return set, nil })
	}
}

// beforeEachRead is [catest.Intercept].
func beforeEachRead(before func(method string) error) view {
	return func(cfg *ca.Config) { cfg.Storage = catest.Intercept(cfg.Storage, before) }
}

// failing makes some methods of the storage return an error.
func failing(err error, methods ...string) view {
	return beforeEachRead(func(method string) error {
		if slices.Contains(methods, method) {
			return err
		}
		return nil
	})
}

// withoutCertificates is a database that has lost the rows of all certificates.
var withoutCertificates = failing(audit.ErrNotFound, "Certificate")

// changedIssuers is a table of issuers whose rows pass through a function.
type changedIssuers struct {
	ca.IssuerRows
	change func([]ca.IssuerRecord) []ca.IssuerRecord
}

func (c changedIssuers) Issuers(ctx context.Context) ([]ca.IssuerRecord, error) {
	all, err := c.IssuerRows.Issuers(ctx)
	return c.change(all), err
}

func issuersChangedBy(change func([]ca.IssuerRecord) []ca.IssuerRecord) view {
	return func(cfg *ca.Config) { cfg.Storage.Issuers = changedIssuers{cfg.Storage.Issuers, change} }
}

func onlyIssuers(records ...ca.IssuerRecord) view {
	return issuersChangedBy(func([]ca.IssuerRecord) []ca.IssuerRecord { return records })
}

func issuerChangedBy(name string, change func(*ca.IssuerRecord)) view {
	return issuersChangedBy(func(all []ca.IssuerRecord) []ca.IssuerRecord {
		for i := range all {
			if all[i].Name == name {
				change(&all[i])
			}
		}
		return all
	})
}

func unreadableIssuer(name string) view {
	return issuerChangedBy(name, func(r *ca.IssuerRecord) { r.DER = r.DER[:100] })
}

func adoptedIssuer(name string) view {
	return issuerChangedBy(name, func(r *ca.IssuerRecord) { r.Adoption = &ca.Adoption{} })
}

// madeUp returns the row of an issuer that has the name of its key. Loading checks no signature, so an external CA signs it.
func (h *fixture) madeUp(name, parent string, changes ...limit) ca.IssuerRecord {
	key := must(h.HSM.Key(name))
	request := &x509.CertificateRequest{RawSubject: key.Subject(), PublicKey: key.Public()}
	der := csrtest.NewExternalCA(h.Now()).Sign(request, func(c *x509.Certificate) {
		c.SerialNumber = new(big.Int).SetBytes(ca.NewSerial())
		for _, change := range changes {
			change(c)
		}
	})
	return ca.IssuerRecord{Name: name, KeyName: name, Parent: parent, SPKI: key.SPKIHash(), DER: der}
}

func endingAt(end time.Time) limit { return func(c *x509.Certificate) { c.NotAfter = end } }

// replaceIssuerKey puts a key in software into one node's copy of an issuer's certificate. That node takes what the key signs for the
// issuer's work, and finds that the key in the HSMs does not match.
func replaceIssuerKey(a *catest.Node, issuer string) crypto.Signer {
	must(a.Registry.Issuer(issuer)).Certificate().PublicKey = csrtest.ECKey().Public()
	return csrtest.ECKey()
}

// faultyKeys are the keys of the cluster, with a point before each lookup by name.
type faultyKeys struct {
	ca.Keys
	point func(name string) error
}

func (k faultyKeys) Key(name string) (*hsmstore.Key, error) {
	if err := k.point("Key"); err != nil {
		return nil, err
	}
	return k.Keys.Key(name)
}

func (k faultyKeys) KeyInAnyState(name string) (*hsmstore.Key, error) {
	if err := k.point("KeyInAnyState"); err != nil {
		return nil, err
	}
	return k.Keys.KeyInAnyState(name)
}

// pointsOf makes a point of all that a node asks of its storage, its keys, its policies and other packages.
func pointsOf(faults *inject.Group) view {
	return func(cfg *ca.Config) {
		set := policy.NewSet()
		cfg.Policies = stub.Policies(func(context.Context) (*policy.Set, error) { return set, faults.Point("InForce") })
		cfg.Storage = catest.Intercept(cfg.Storage, faults.Point)
		cfg.Keys = faultyKeys{cfg.Keys, faults.Point}
		cfg.Nodes = stub.Nodes(func(context.Context) (int, error) { return 0, faults.Point("OlderNodes") })
		cfg.HasAccount = func(context.Context, crypto.PublicKey) (bool, error) { return false, faults.Point("HasAccount") }
		cfg.RevokeOtherKinds = func(context.Context, map[[32]byte]bool, string, string) (int, error) {
			return 0, faults.Point("RevokeOtherKinds")
		}
	}
}

// whileStoring calls a function in the transaction of each row change of a kind, until the test ends. An error fails that transaction.
func whileStoring[P audit.RowChange](t *testing.T, h *fixture, during func() error) {
	h.DB.Fail.Store(new(func(change audit.RowChange) error {
		if _, isOfKind := change.(P); isOfKind {
			return during()
		}
		return nil
	}))
	t.Cleanup(func() { h.DB.Fail.Store(nil) })
}

// wasCRLRequested reports whether a node has woken its CRL loop since the last call.
func wasCRLRequested(a *catest.Node) bool {
	select {
	case <-a.Registry.CRLWanted():
		return true
	default:
		return false
	}
}

func serialsOf(certificates []*ca.Certificate) (serials []string) {
	for _, c := range certificates {
		serials = append(serials, c.Serial)
	}
	return serials
}

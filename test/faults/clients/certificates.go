package clients

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"

	"golang.org/x/crypto/ocsp"

	"chancery/internal/certfile"
	"chancery/test/faults/model"
	"chancery/test/kit/site"
)

// certificate asks for a certificate several times under one idempotency key, and revokes every other one.
func (c *Clients) certificate() (revisit func() error, err error) {
	name := c.newName("host")
	order := c.asAdmin("/api/v1/certificates", members{"csr": must(site.NewCSR(name + ".example.org")), "profile": "tls-server"})
	order.idempotencyKey = name

	issued := make(chan *x509.Certificate, contenders)
	err = race(func(int) error {
		call := model.Call{Kind: "certificate: issue", Object: "idempotency key " + name, Op: model.Spend, Volatile: true}
		return c.do(call, func(n *node, call *model.Call) error {
			var got site.Issued
			if err := n.send(order, &got); err != nil {
				return err
			}

			certificate := must(x509.ParseCertificate(must(certfile.Certificates([]byte(got.Certificate)))[0]))
			c.gotCertificate(call, certificate)
			issued <- certificate
			return nil
		})
	})
	if err != nil {
		return nil, err
	}

	certificate := <-issued
	ask := func() error { return errors.Join(c.lookUp(certificate), c.askOCSP(certificate)) }
	if rand.N(2) == 0 {
		return ask, ask()
	}

	revoke := c.asAdmin("/api/v1/certificates/"+serialOf(certificate)+"/revoke", members{"reason": "superseded"})
	err = c.ask(model.Call{Kind: "certificate: revoke", Object: objectOf(certificate), Op: model.Stop}, revoke, nil)
	return func() error { return errors.Join(ask(), c.lookInCRL(certificate)) }, errors.Join(err, ask())
}

func serialOf(c *x509.Certificate) string { return fmt.Sprintf("%x", c.SerialNumber.Bytes()) }

func objectOf(c *x509.Certificate) string { return "certificate " + serialOf(c) }

// gotCertificate completes a call that has got a certificate, by whatever protocol. From now on the CA must know it.
func (c *Clients) gotCertificate(call *model.Call, certificate *x509.Certificate) {
	call.Value = serialOf(certificate)
	c.stored(*call, objectOf(certificate), serialOf(certificate))
}

// stored records that a call, which is just ending, has also made an object that only a recovery may lose.
func (c *Clients) stored(by model.Call, object, value string) {
	c.history.Add(model.Call{
		Object: object, Op: model.Store, Value: value, Volatile: true,
		Node: by.Node, Start: by.Start, End: c.history.Now(), Outcome: model.OK,
	})
}

func (c *Clients) lookUp(certificate *x509.Certificate) error {
	call := model.Call{Kind: "certificate: look up", Object: objectOf(certificate), Op: model.Load}
	return c.do(call, func(n *node, call *model.Call) error {
		var got struct{ Serial string }
		err := n.send(c.asAdmin("/api/v1/certificates/"+serialOf(certificate), nil), &got)
		return loaded(call, got.Serial, err)
	})
}

func (c *Clients) askOCSP(certificate *x509.Certificate) error {
	question := must(ocsp.CreateRequest(certificate, c.ca.Issuer, nil))
	return c.do(model.Call{Kind: "certificate: OCSP", Object: objectOf(certificate), Lags: true}, func(n *node, call *model.Call) error {
		r := must(http.NewRequest(http.MethodPost, n.plainURL+"/ocsp", bytes.NewReader(question)))
		r.Header.Set("Content-Type", "application/ocsp-request")
		der, err := n.fetch(r)
		if err != nil {
			return err
		}

		answer, err := ocsp.ParseResponseForCert(der, certificate, c.ca.Issuer)
		if err != nil {
			return err
		}
		seenGood(call, answer.Status == ocsp.Good)
		return nil
	})
}

func (c *Clients) fetchCRL(n *node) (*x509.RevocationList, error) {
	der, err := n.fetch(must(http.NewRequest(http.MethodGet, n.plainURL+"/crl/issuing.crl", nil)))
	if err != nil {
		return nil, err
	}

	list, err := x509.ParseRevocationList(der)
	if err != nil {
		return nil, err
	}
	return list, list.CheckSignatureFrom(c.ca.Issuer)
}

func (c *Clients) lookInCRL(certificate *x509.Certificate) error {
	return c.do(model.Call{Kind: "certificate: CRL", Object: objectOf(certificate), Lags: true}, func(n *node, call *model.Call) error {
		list, err := c.fetchCRL(n)
		if err != nil {
			return err
		}
		seenGood(call, !site.Revokes(list, serialOf(certificate)))
		return nil
	})
}

// crl fetches the CRL. A number belongs to one CRL, and no node goes back to a lower number or to fewer entries: nothing
// expires during a run, and nothing is on hold.
func (c *Clients) crl() (revisit func() error, err error) {
	return nil, c.do(model.Call{Kind: "CRL: fetch", Op: model.Spend}, func(n *node, call *model.Call) error {
		list, err := c.fetchCRL(n)
		if err != nil {
			return err
		}
		call.Object = fmt.Sprint("CRL ", list.Number)
		call.Value = fmt.Sprintf("%x", sha256.Sum256(list.RawTBSRevocationList))

		for what, number := range map[string]int64{"number": list.Number.Int64(), "length": int64(len(list.RevokedCertificateEntries))} {
			c.history.Add(model.Call{
				Object: fmt.Sprintf("%s of the CRL at node %d", what, call.Node+1), Op: model.Rise, Number: number,
				Node: call.Node, Start: call.Start, End: c.history.Now(), Outcome: model.OK,
			})
		}
		return nil
	})
}

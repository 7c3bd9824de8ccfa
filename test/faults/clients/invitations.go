package clients

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"errors"

	"chancery/api"
	"chancery/test/fake/device"
	"chancery/test/faults/model"
)

// enrolment uses an invitation, and names the result in the call's Value. Different contenders have different keys.
type enrolment func(n *node, call *model.Call, host, password string, contender int) error

// contendForInvitation has several devices race for one invitation. One of them tries again later.
func (c *Clients) contendForInvitation(protocol, path string, enrol enrolment) (revisit func() error, err error) {
	host := c.newName("device") + ".example.org"
	var invitation api.Invitation
	if err := c.ask(model.Call{Kind: protocol + ": invite"}, c.asAdmin(path, members{"names": []string{host}}), &invitation); err != nil {
		return nil, err
	}

	use := func(contender int) error {
		call := model.Call{Kind: protocol + ": enrol", Object: "invitation " + invitation.ID, Op: model.Spend}
		return c.do(call, func(n *node, call *model.Call) error { return enrol(n, call, host, invitation.Password, contender) })
	}
	return func() error { return answered(use(0)) }, race(use)
}

const deviceInvitations = "/api/v1/enrol/invitations"

func (c *Clients) est() (revisit func() error, err error) {
	certificates := make(chan *x509.Certificate, 1)
	again, err := c.contendForInvitation("EST", deviceInvitations, func(n *node, call *model.Call, host, password string, _ int) error {
		csr := device.CSR(newKey(), device.Named(host, host), "")
		certificate, err := device.EST(n.web, n.url+"/.well-known/est/simpleenroll", password, csr)
		if err != nil {
			return err
		}

		c.gotCertificate(call, certificate)
		select {
		case certificates <- certificate:
		default: // a second one, which the model will find
		}
		return nil
	})
	if err != nil {
		return again, err
	}

	certificate := <-certificates
	return func() error { return errors.Join(again(), c.lookUp(certificate)) }, nil
}

func newSCEPKeys() (keys [contenders]*rsa.PrivateKey) {
	for i := range keys {
		keys[i] = must(rsa.GenerateKey(rand.Reader, 2048))
	}
	return keys
}

func (c *Clients) scep() (revisit func() error, err error) {
	keys := c.scepKeys()
	return c.contendForInvitation("SCEP", deviceInvitations, func(n *node, call *model.Call, host, password string, contender int) error {
		url := n.plainURL + "/scep/default"
		authority, err := device.RA(n.web, url)
		if err != nil {
			return err
		}

		client := device.SCEP{RA: authority, Key: keys[contender]}
		certificate, err := client.Post(n.web, url, client.Message(device.CSR(client.Key, device.Named(host, host), password)))
		if err != nil {
			return err
		}
		c.gotCertificate(call, certificate)
		return nil
	})
}

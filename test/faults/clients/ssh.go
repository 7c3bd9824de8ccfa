package clients

import (
	"errors"

	"golang.org/x/crypto/ssh"

	"chancery/sshca/sshapi"
	"chancery/test/faults/model"
)

func newSSHKey() string { return sshapi.Line(must(ssh.NewPublicKey(newKey().Public()))) }

func (c *Clients) sshHost() (revisit func() error, err error) {
	return c.contendForInvitation("SSH host", sshapi.InviteHost.Path, func(n *node, call *model.Call, _, password string, _ int) error {
		var got sshapi.Certificate
		err := n.send(request{path: sshapi.EnrolHost.Path, body: sshapi.EnrolRequest{Password: password, PublicKey: newSSHKey()}}, &got)
		call.Value = got.Serial
		return err
	})
}

// sshUser gets a certificate, and revokes it.
func (c *Clients) sshUser() (revisit func() error, err error) {
	var issued sshapi.Certificate
	sign := c.asAdmin(sshapi.SignKey.Path, sshapi.SignRequest{PublicKey: newSSHKey(), Principals: []string{"deploy"}})
	err = c.do(model.Call{Kind: "SSH user: sign", Op: model.Store, Volatile: true}, func(n *node, call *model.Call) error {
		err := n.send(sign, &issued)
		call.Object = "SSH certificate " + issued.Serial
		call.Value = issued.Certificate
		return err
	})
	if err != nil {
		return nil, err
	}

	object := "SSH certificate " + issued.Serial
	find := func(n *node) (sshapi.Certificate, error) {
		var list sshapi.CertificateList
		err := n.send(c.asAdmin(sshapi.SignKey.Path+"?q="+issued.Serial, nil), &list)
		if len(list.Certificates) == 0 {
			return sshapi.Certificate{Certificate: model.Missing}, err
		}
		return list.Certificates[0], err
	}

	revisit = func() error {
		kept := c.do(model.Call{Kind: "SSH user: look up", Object: object, Op: model.Load}, func(n *node, call *model.Call) error {
			found, err := find(n)
			call.Value = found.Certificate
			return err
		})
		status := c.do(model.Call{Kind: "SSH user: status", Object: object, Lags: true}, func(n *node, call *model.Call) error {
			found, err := find(n)
			seenGood(call, found.State == issued.State)
			return err
		})
		return errors.Join(kept, status)
	}

	revoke := c.asAdmin(sshapi.Revoke.Path, sshapi.RevokeRequest{Serial: issued.Serial})
	return revisit, c.ask(model.Call{Kind: "SSH user: revoke", Object: object, Op: model.Stop}, revoke, nil)
}

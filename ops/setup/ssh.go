package setup

import (
	"encoding/json/v2"
	"time"

	"chancery/admin/policy"
	"chancery/hsmstore"
	"chancery/ops/requests"
	"chancery/sshca"
)

// SSHWish is an SSH CA as a form or flags give it: people log in under their own names, and hosts are invited.
type SSHWish struct {
	Users  []string // lists of requesters
	Domain string   // see [sshca.Role]
	Hosts  []string // see [NameRules]
}

// Document returns the CA, unchecked.
func (w SSHWish) Document() ([]byte, error) {
	var c sshca.CA
	only := func(r sshca.Role) *sshca.Signer {
		return &sshca.Signer{Roles: map[string]*sshca.Role{sshca.DefaultName: &r}}
	}
	if users := Names(w.Users...); users != nil || w.Domain != "" {
		c.Users = only(sshca.Role{Requesters: users, Principals: []string{"{user}"}, Domain: w.Domain})
	}
	if hosts := NameRules(w.Hosts...); hosts != nil {
		c.Hosts = only(sshca.Role{Principals: hosts})
	}
	return json.Marshal(c)
}

// planSSH plans an SSH CA, and the keys that it lacks.
func (s *Service) planSSH(set *policy.Set, p *requests.ConnectParameters) error {
	forPrograms := p.Key+p.Purpose+p.TokenDigest+p.Profile != "" || p.Days != 0 || len(p.Domains) > 0 || p.AWS || p.VendorBackup
	if forPrograms || p.Provisioner == nil {
		return refuse("use", "for SSH, give a name and a provisioner, and at most the algorithm of its keys")
	}
	if err := s.planDocument(set, p); err != nil {
		return err
	}
	c, err := sshca.Read(p.Name, p.Provisioner)
	if err != nil {
		return err
	}
	for _, signer := range c.Signers() {
		key, exists := s.Policies.KeyNamed(signer.Key)
		if !exists {
			p.Generate = append(p.Generate, signer.Key)
			continue
		}
		if _, err := signer.CurrentKey(s.Keys.HSM, set, time.Now()); err != nil && key.State != hsmstore.KeyUsable {
			return refuse("key", "key %s is not usable; enable it, or name another key", signer.Key)
		}
		if p.Algorithm != "" && p.Algorithm != key.Algorithm && key.Purpose == signer.Type.Purpose() {
			return refuse("algorithm", "key %s exists with the algorithm %s; leave the algorithm out, or name another key",
				signer.Key, key.Algorithm)
		}
	}
	if err := s.checkNewKeys(*p); err != nil {
		return err
	}
	if err := s.checkPolicy(*p); err != nil {
		return refuse("provisioner", "%v", err)
	}
	return nil
}

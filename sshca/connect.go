package sshca

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"math"
	"slices"
	"time"

	"chancery/admin"
	"chancery/enrol/namerules"
	"chancery/feature/connect"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/internal/phrase"
	"chancery/internal/plaintext"
)

// Use identifies the request for an SSH CA with its keys.
const Use connect.Use = "ssh"

func template() connect.Template {
	return connect.Template{
		Use: Use, Place: 8, Gives: connect.NoCredential, PolicyKind: PolicyKind, Title: "SSH",
		Describe: describeOffer, NewKey: keyToGenerate, Outline: outline, Lines: setupLines,
		Traces: func(connect.Parameters) connect.Traces { return connect.Traces{Paths: []string{"/ssh/"}} },
	}
}

func outline(w connect.Options) ([]byte, error) {
	if len(w.Users)+len(w.Domains) == 0 || w.Profile != "" {
		return nil, connect.Refuse("users", "for SSH, name the users who log in or the domains of the hosts, and no profile")
	}
	return Outline{Users: w.Users, Hosts: w.Domains}.Document()
}

func setupLines(s connect.Site, w connect.Options, _ connect.Credential) []connect.Snippet {
	return []connect.Snippet{connect.NewSnippet("ssh", "OpenSSH", s.AsAdministrator("ssh setup --ca "+plaintext.ShellQuote(w.Name)))}
}

// arrival looks for a certificate of a CA among the newest.
func (s *Service) arrival(ctx context.Context, p connect.Parameters, since connect.Since) (*connect.Arrival, error) {
	const searched = 200
	newest, err := s.cfg.Storage.Find(ctx, Query{Before: math.MaxInt64, Limit: searched})
	if err != nil {
		return nil, err
	}

	for _, c := range newest {
		if c.CA == p.Name && c.Entry > since.Entry {
			from, _ := Validity(c.Certificate)
			return &connect.Arrival{Progress: connect.Arrived, At: from, Requester: c.Requester, Names: c.ValidPrincipals}, nil
		}
	}
	return nil, nil
}

// describeOffer tells the officers who gets what from an SSH CA.
func describeOffer(p connect.Parameters) request.Description {
	d := request.Reversible(phrase.Of("set up the SSH CA %s", p.Name),
		phrase.Of("Anyone listed in its rules can get SSH certificates without further approval."))
	d.Heading = phrase.Of("Access rules for SSH CA %s", p.Name)

	c, err := Read(p.Name, p.Provisioner)
	if err != nil {
		d.Notes = []request.Row{request.Warning("this version cannot read the SSH CA: %s", err)}
		return d
	}

	for _, s := range c.Signers() {
		d.Notes = append(d.Notes, describeSigner(s, p)...)
	}
	if p.ReplacesProvisioner() {
		d.Notes = append(d.Notes, request.Warning("it replaces SSH CA %s of entry %s, whose roles end unless they are listed above",
			p.Name, p.Replaces))
		d.Notes = append(d.Notes, request.Warnings(c.Lacks()...)...)
	}

	d.Notes = append(d.Notes, request.Warnings(c.Warnings()...)...)
	return d
}

// describeSigner returns a row for each role, and one for the key.
func describeSigner(s *Signer, p connect.Parameters) (rows []request.Row) {
	label := phrase.Form("Users")
	if s.Type == Host {
		label = phrase.Form("Hosts")
	}

	for _, r := range s.SortedRoles() {
		role := r.Describe()
		for _, limit := range r.Limits() {
			role = phrase.Of("%s; %s", role, limit)
		}
		rows = append(rows, request.Fact(label, role))
	}

	if slices.Contains(p.Generate, s.Key) {
		return append(rows, request.Fact("Key", phrase.Of("key %s is generated", s.Key)),
			request.Fact("Algorithm", cmp.Or(p.Algorithm, KeyAlgorithm)))
	}

	existing := phrase.Of("it signs with the existing key %s, so every machine that trusts this key accepts its certificates", s.Key)
	return append(rows, request.Fact("Key", existing))
}

// keyToGenerate gives a key the purpose of the signer that names it.
func keyToGenerate(p connect.Parameters, name string) (admin.KeyParameters, error) {
	c, err := Read(p.Name, p.Provisioner)
	if err != nil {
		return admin.KeyParameters{}, err
	}

	key := admin.KeyParameters{Name: name, Purpose: p.Purpose, Algorithm: cmp.Or(p.Algorithm, KeyAlgorithm)}
	for _, s := range c.Signers() {
		if s.Key == name {
			key.Purpose = s.Type.Purpose().String()
		}
	}
	return key, nil
}

// Outline is an SSH CA as a form or flags give it: users log in under their own names, and hosts are invited.
type Outline struct {
	Users  []string // lists of requesters
	Domain string   // see [Role]
	Hosts  []string // see [namerules.Typed]
}

// Document returns the CA, unchecked.
func (w Outline) Document() ([]byte, error) {
	var c CA
	only := func(r Role) *Signer {
		return &Signer{Roles: map[string]*Role{DefaultName: &r}}
	}

	if users := namerules.Split(w.Users...); users != nil || w.Domain != "" {
		c.Users = only(Role{Requesters: users, Principals: []string{"{user}"}, Domain: w.Domain})
	}

	if hosts := namerules.Typed(w.Hosts...); hosts != nil {
		c.Hosts = only(Role{Principals: hosts})
	}
	return json.Marshal(c)
}

// planConnection plans an SSH CA, and the keys that it lacks.
func (s *Service) planConnection(ctx context.Context, p *connect.Plan) error {
	forPrograms := p.Key+p.Purpose+p.TokenDigest+p.Profile != "" || p.Days != 0 || len(p.Domains) > 0 || p.AWS || p.VendorBackup
	if forPrograms || p.Provisioner == nil {
		return connect.Refuse("use", "for SSH, give a name and a provisioner, and at most the algorithm of its keys")
	}
	if err := p.TakeProvisioner(); err != nil {
		return err
	}

	c, err := Read(p.Name, p.Provisioner)
	if err != nil {
		return err
	}

	for _, signer := range c.Signers() {
		key, exists := p.Server.Key(signer.Key)
		if !exists {
			p.Generate = append(p.Generate, signer.Key)
			continue
		}

		if _, err := signer.CurrentKey(s.cfg.Keys, p.InForce, time.Now()); err != nil && key.State != hsmstore.KeyUsable {
			return connect.Refuse("key", "key %s is not usable; enable it, or name another key", signer.Key)
		}
		if p.Algorithm != "" && p.Algorithm != key.Algorithm && key.Purpose == signer.Type.Purpose() {
			return connect.Refuse("algorithm", "key %s exists with the algorithm %s; leave the algorithm out, or name another key",
				signer.Key, key.Algorithm)
		}
	}
	if err := p.CheckNewKeys(ctx); err != nil {
		return err
	}
	return p.CheckPolicy(ctx, "provisioner")
}

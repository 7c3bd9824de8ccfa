package signing

import (
	"context"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/feature/connect"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/plaintext"
)

// templates declares the connection of a build to a key: by a service account, or by the login of a CI system.
func templates() []connect.Template {
	all := []connect.Template{accountTemplate()}
	for _, c := range ciSystems {
		all = append(all, c.template())
	}
	return all
}

// templatePlace is shared by all of them, so they keep their order.
const templatePlace = 4

func accountTemplate() connect.Template {
	return connect.Template{
		Use: "signing", Place: templatePlace, Gives: connect.Token, PolicyKind: PolicyKind, Example: "ci", TakesApproval: true,
		Roles: []rbac.Role{rbac.Signer},
		Purposes: []string{
			audit.PurposeCode.String(), audit.PurposeDocument.String(), audit.PurposeDigest.String(), audit.PurposeOpenPGP.String(),
		},
		NewKey: newKey,
		Lines:  connectionLines,
	}
}

// planConnection adds the program to the requesters. A new key is closed to other service accounts and logins.
func (s *Signer) planConnection(ctx context.Context, p *connect.Plan) error {
	if p.VendorBackup {
		return connect.Refuse("vendor_backup", "only an encryption key waits for its backup")
	}

	rules := &Policy{}
	if now, ok := p.InForce.Find(PolicyKind, p.Key); ok {
		var err error
		if rules, err = ReadPolicy(now.JSON); err != nil {
			return connect.Refuse("key", "%v", err)
		}
	}

	requester := p.Account()
	if at := slices.IndexFunc(ciSystems, func(c ciSystem) bool { return c.use == p.Use }); at >= 0 {
		requester = JobsOf(p.Name, jobRole)
		if err := planJobs(p, ciSystems[at], rules); err != nil {
			return err
		}
	} else if len(rules.Claims) > 0 {
		return connect.Refuse("key", "key %s signs only for builds that a CI system vouches for; they need no service account", p.Key)
	}

	if err := s.planTimestamps(ctx, p, rules); err != nil {
		return err
	}

	// Who is independent of whom is for the officers to say, in the policy itself.
	switch hasBuilders := len(rules.Builders) > 0; {
	case hasBuilders && rules.builderOf(requester) < 0:
		return connect.Refuse("key", "key %s signs only for its builders; first add %s to them in its policy", p.Key, requester)
	case hasBuilders && p.Approval:
		return connect.Refuse("key", "key %s signs when two builders agree, and takes no approval", p.Key)
	}

	if len(rules.Requesters) == 0 && p.HasNewKey() {
		rules.Requesters = []string{quorum.OfficerRequester("*")}
		if p.Server.Dev { // only there is the admin token a user's everyday credential
			rules.Requesters = append(rules.Requesters, "api:"+quorum.AdminToken) // as signatures name it
		}
	}

	addsRequester := !rules.Admits(requester)
	if addsRequester {
		rules.Requesters = append(rules.Requesters, requester)
	}

	namesApprovers := len(p.Approvers) > 0
	if namesApprovers {
		if err := nameApprovers(p, rules); err != nil {
			return err
		}
	}

	// A digest has no file that anyone could check.
	checkable := p.Purpose != audit.PurposeDigest.String()
	addsApproval := p.Approval && (!rules.Approval || checkable && !rules.IsChecked())
	if addsApproval {
		rules.Approval = true
		rules.Checked = &checkable
	}
	if rules.omitsChecked() {
		rules.Checked = &checkable
	}

	if !addsRequester && !addsApproval && !namesApprovers {
		return nil
	}
	return p.SetPolicy(rules)
}

// nameApprovers lets one of some users approve. It does not replace the users who approve now, as they decide for others too.
func nameApprovers(p *connect.Plan, rules *Policy) error {
	wished := &quorum.Panel{People: p.Approvers, Need: 1}
	if err := wished.Check(); err != nil {
		return connect.Refuse("approvers", "%v", err)
	}
	if rules.Approval && rules.Approvers == nil {
		return connect.Refuse("approvers", "the officers approve each use of key %s; leave the approvers out, or change its policy", p.Key)
	}
	if rules.Approvers != nil && !rules.Approvers.Equal(wished) {
		return connect.Refuse("approvers", "key %s has other approvers; leave these out, or change its policy", p.Key)
	}

	rules.Approvers = wished
	return nil
}

// planJobs adds what the jobs of a CI system need besides their key.
func planJobs(p *connect.Plan, system ciSystem, rules *Policy) error {
	if rules.Stamp == "never" || p.Purpose == audit.PurposeOpenPGP.String() {
		p.NoTimestamps = true
	}
	return system.planLogin(p)
}

// planTimestamps adds a key for timestamps to the request, if the signatures can carry them and nothing else would make them.
func (s *Signer) planTimestamps(ctx context.Context, p *connect.Plan, rules *Policy) error {
	signsFiles := p.Purpose == audit.PurposeCode.String() || p.Purpose == audit.PurposeDocument.String()
	wantsOwn := !p.NoTimestamps && rules.Stamp != "never" && rules.StampURL == ""
	if !signsFiles || !wantsOwn || s.isSetUpForStamps(keyalg.IsMLDSA(p.Algorithm)) {
		return nil
	}

	name := admin.TimestampKey().Name
	if _, taken := p.Server.Key(name); taken || slices.Contains(p.Generate, name) {
		return connect.Refuse("no_timestamps", "no key makes timestamps, and the name %s is taken; generate one first, or do without them",
			name)
	}
	p.Generate = append(p.Generate, name)
	return p.CheckNewKeys(ctx)
}

// newKey returns a key that a connection generates. Requests up to 0.5.0 gave the timestamp key another name.
func newKey(p connect.Parameters, name string) (admin.KeyParameters, error) {
	if name == p.Key || name == connect.AWSKey {
		return connect.WishedKey(p, name)
	}

	key := admin.TimestampKey()
	key.Name = name
	return key, nil
}

func connectionLines(s connect.Site, w connect.Options, c connect.Credential) []connect.Snippet {
	key := plaintext.ShellQuote(w.Key)
	if w.Purpose != audit.PurposeDigest.String() {
		sign := s.Program("chancery-sign") + " sign hello.txt --key " + key + " --context " + plaintext.ShellQuote(w.Name)
		if w.Approval {
			sign += " --wait"
		}
		login := s.Login("chancery-sign", w.Name, c)
		return []connect.Snippet{connect.NewSnippet("chancery-sign", "chancery-sign", login, "echo hello > hello.txt", sign)}
	}

	sign := "vault write transit/sign/" + key + " input=aGVsbG8K"
	list := []connect.Snippet{connect.NewSnippet("vault", "Vault API", s.Bootstrap(), s.Vault(c), sign)}
	if w.AWS || s.DevDir != "" {
		list = append(list, connect.NewSnippet("aws", "AWS KMS API", s.AWS(w.Name, c), "aws kms get-public-key --key-id alias/"+key))
	}
	return list
}

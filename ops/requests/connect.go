package requests

import (
	"context"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/internal/phrase"
	"chancery/ops/keys"
)

// Connect declares [admin.ConnectProgram] with the uses of some features. Package ops/setup handles it.
func Connect(features feature.List) request.Request[connect.Parameters] {
	templates := features.Templates()
	purposes := keys.Purposes(features)

	acts := func(p connect.Parameters) ([]string, error) {
		template, err := templates.Find(p.Use)
		if err != nil {
			return nil, err
		}
		return connectActs(purposes, template, p)
	}
	describe := func(p connect.Parameters) request.Description {
		template, err := templates.Find(p.Use)
		if err != nil {
			return request.Description{}
		}
		return describeConnection(template, p)
	}
	effect := func(p connect.Parameters) (request.Effect, error) {
		template, err := templates.Find(p.Use)
		if err != nil {
			return request.Effect{}, err
		}
		specs, err := KeysToConnect(purposes, template, p)
		return request.Effect{Policies: template.Changes(p), Keys: keysOf(specs)}, err
	}

	return request.Request[connect.Parameters]{Name: admin.ConnectProgram, Acts: acts, Describe: describe, Effect: effect}
}

// assessConnection says whom a connection affects besides its own clients, such as the ACME clients whose names it reserves.
func (d *Describer) assessConnection(ctx context.Context, v request.Viewer, p connect.Parameters) (request.Assessment, error) {
	template, err := d.Features.Templates().Find(p.Use)
	if err != nil {
		return request.Assessment{}, err
	}

	sharesKey := p.Key != "" && !slices.Contains(p.Generate, p.Key)
	affectsOthers := p.IsExclusive() || sharesKey
	if !affectsOthers || p.Policy == nil {
		return request.Assessment{}, nil
	}
	return d.assessPolicyChange(ctx, v, policy.Parameters{Changes: template.Changes(p)})
}

// connectActs returns the acts of the keys, the policy and the credential.
func connectActs(purposes feature.Purposes, template connect.Template, p connect.Parameters) (list []string, err error) {
	specs, err := KeysToConnect(purposes, template, p)
	if err != nil {
		return nil, err
	}
	for _, spec := range specs {
		list = append(list, spec.Act())
	}

	for _, c := range template.Changes(p) {
		list = append(list, c.Act())
	}

	switch template.Gives {
	case connect.Token:
		list = append(list, template.ServiceAccount(p).Act())
	case connect.Secret:
		list = append(list, template.SecretAct(p))
	}
	return list, nil
}

// KeysToConnect returns the keys that a request to connect a program generates.
func KeysToConnect(purposes feature.Purposes, template connect.Template, p connect.Parameters) (specs []hsmstore.KeySpec, err error) {
	wanted, err := template.NewKeys(p)
	if err != nil {
		return nil, err
	}

	for _, key := range wanted {
		spec, err := keySpec(purposes, key)
		if err != nil {
			return nil, err
		}
		specs = append(specs, spec)
	}

	return specs, nil
}

// describeConnection tells the officers what the program gets. A template that gives no credential has its own rows.
func describeConnection(template connect.Template, p connect.Parameters) (d request.Description) {
	if template.IsForKey() {
		d = describeKeyAccess(template, p)
	} else {
		d = template.Describe(p)
	}

	if p.Names != nil {
		d.Consequences = append(d.Consequences,
			phrase.Of("This also changes the list of names that the whole CA certifies, to allow %s.", phrase.List(p.Added)))
	}

	d.Policies = template.Changes(p)
	if template.Gives != connect.NoCredential {
		d.Heading = phrase.Of("Access for %s", p.Name)
		d.Rows = slices.Concat(scopeRows(p), connectedKeyRows(template, p), []request.Row{credentialRow(template, p)})
		d.CoversNewPolicies = !template.IsForKey() || slices.Contains(p.Generate, p.Key)
	}
	return d
}

// describeKeyAccess describes a template that lets a program or the jobs of a repository use a key.
func describeKeyAccess(template connect.Template, p connect.Parameters) request.Description {
	use := useOfKey(template.Roles, p.Key)
	d := request.Reversible(phrase.Of("allow the application %s to %s", p.Name, use),
		phrase.Count(p.Days,
			"Anyone with its API token has this access for %s day.",
			"Anyone with its API token has this access for %s days."))
	if template.GivesLogin() {
		d = request.Reversible(phrase.Of("allow jobs in %s to %s", p.Repository, use),
			phrase.Of("Anyone who gets an ID token from %s for one of these jobs has this access. No stored secret is needed.", p.Issuer))
	}

	if len(p.Approvers) > 0 {
		d.Consequences = append(d.Consequences, phrase.Of("Each signature needs one approval from: %s.", phrase.List(p.Approvers)))
	} else if p.Approval {
		d.Consequences = append(d.Consequences, phrase.Of("Each signature needs approval."))
	}
	if len(p.Generate) > 0 {
		d.Consequences = append(d.Consequences,
			phrase.Count(len(p.Generate), "This also creates %s key: %s.", "This also creates %s keys: %s.", phrase.List(p.Generate)))
	}
	return d
}

func useOfKey(roles []rbac.Role, key string) phrase.Phrase {
	encrypts := slices.Contains(roles, rbac.Encrypter)
	decrypts := slices.Contains(roles, rbac.Decrypter)

	switch {
	case encrypts && decrypts:
		return phrase.Of("encrypt and decrypt with the key %s", key)
	case encrypts:
		return phrase.Of("encrypt with the key %s", key)
	case decrypts:
		return phrase.Of("decrypt with the key %s", key)
	}
	return phrase.Of("sign with the key %s", key)
}

func scopeRows(p connect.Parameters) []request.Row {
	return []request.Row{
		request.Fact("Purpose", phrase.Term{Set: "connect.use.", Code: string(p.Use)}),
		request.Fact("Domains and networks", strings.Join(p.Domains, ", ")),
		request.Fact("Profile", p.Profile),
		request.Fact("Namespace", p.Namespace),
		request.Fact("Repository", p.Repository),
		request.Fact("Allowed tags", strings.Join(p.Tags, ", ")),
		request.Fact("Allowed branches", strings.Join(p.Branches, ", ")),
	}
}

func connectedKeyRows(template connect.Template, p connect.Parameters) (rows []request.Row) {
	if template.IsForKey() {
		algorithm := keys.DisplayAlgorithm(p.Purpose, p.Algorithm)
		key := phrase.Of("%s (existing key, %s), including everything it protects", p.Key, algorithm)
		if slices.Contains(p.Generate, p.Key) {
			key = phrase.Of("%s (new key, %s)", p.Key, algorithm)
		}
		rows = append(rows, request.Fact("Key", key))
	}

	for _, name := range p.Generate {
		switch {
		case name == p.Key:
		case name != connect.AWSKey:
			rows = append(rows, request.Fact("Also creates", phrase.Of("%s (for timestamps)", name)))
		default:
			rows = append(rows, request.Fact("Also creates", phrase.Of("aws-access (used to derive all AWS access keys)")))
		}
	}

	if p.Approval {
		rows = append(rows, request.Fact("Approval", phrase.Of("Required for each release signed with this key, with file verification")))
	}
	if p.VendorBackup {
		rows = append(rows, request.Fact("Backups", phrase.Of("Backed up with the HSM vendor’s tools")))
	}
	return rows
}

func credentialRow(template connect.Template, p connect.Parameters) request.Row {
	owner := strings.TrimPrefix(p.Owner, quorum.OfficerRequester(""))
	days := phrase.Count(p.Days, "%s day", "%s days")

	var credential phrase.Phrase
	switch {
	case template.GivesPodLogin():
		return request.Row{}
	case template.GivesLogin():
		credential = phrase.Of("Workload login %s, using ID tokens from %s. Anyone who can start these jobs can request signatures",
			p.Name, p.Issuer)
	case p.Many:
		credential = phrase.Of("External account key for any number of accounts, valid for %s and shown to %s", days, owner)
	case template.GivesSecret():
		credential = phrase.Of("External account key for one account, valid for %s and shown to %s", days, owner)
	default:
		credential = phrase.Of("API token, valid for %s and shown to %s", days, owner)
	}
	return request.Fact("Credential", credential)
}

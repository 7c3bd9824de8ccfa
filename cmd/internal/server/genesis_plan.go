package server

import (
	"cmp"
	"context"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/json/v2"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/cmd/internal/config"
	"chancery/feature"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/exit"
	"chancery/ops/requests"
)

// Founding is what the operator chooses for a new CA.
type Founding struct {
	Organization   ca.Organization // zero in development mode
	Names          ca.NameLimits   // the server's own names are added, unless any name is allowed
	Algorithms     Algorithms
	UserList       quorum.UserList
	TokenHash      [32]byte // SHA-256 of the admin token
	BackupTokens   []string // the entries of hsm.backups that are designated
	SplitSOPINs    []string // the entries of hsm.members whose SO PINs the officers are to hold in shares
	Administrators []string // who are invited to create a passkey
	SettingsFile   string   // goes into the first backup
	IsDraft        bool     // no service has read that file, so nobody but root has used the database
}

// Algorithms are those of a new CA's keys. "": P-384, or P-256 if a device lacks it.
type Algorithms struct{ Root, Issuing string }

// genesisPlan is what genesis makes: it appears in entry 0 as the list of acts, and a start after a crash continues where the audit log
// ends. The online HSMs, with their probe and checkpoint keys, are added by the store.
type genesisPlan struct {
	keys        []hsmstore.KeySpec
	issuers     []ca.IssuerSpec
	policies    []policy.Change
	recipients  []hsmstore.HSMConfig
	offline     *offlineHSM // holds the root; nil: the root is online
	splitSOPINs []string
	threshold   int // of the shares of an SO PIN
}

func (s *storage) genesisPlan(ctx context.Context, f Founding) (p *genesisPlan, err error) {
	p = &genesisPlan{issuers: s.firstIssuers(f.Organization), splitSOPINs: f.SplitSOPINs, threshold: f.UserList.Quorum}
	if p.recipients, err = s.planRecipients(f.BackupTokens); err != nil {
		return nil, err
	}
	if p.offline, err = s.planOfflineHSM(ctx); err != nil {
		return nil, err
	}
	if !s.dev {
		names := f.Names.Including(s.ownNames())
		if own, isOutside := names.Outside(s.ownNames()); isOutside {
			return nil, exit.Errorf(exit.Config, "config: the server's name %s is also a top-level domain, and the CA would certify "+
				"every name below it; use a fully qualified name", own.Value)
		}
		if p.policies, err = firstPolicies(f.Organization, names); err != nil {
			return nil, err
		}
	}
	if p.keys, err = s.firstKeys(p, f.Algorithms); err != nil {
		return nil, err
	}
	return p, nil
}

// firstIssuers returns the root and the issuing CA.
func (s *storage) firstIssuers(o ca.Organization) []ca.IssuerSpec {
	subject := func(kind string) pkix.Name {
		return pkix.Name{
			Organization: []string{cmp.Or(o.Name, "Chancery at "+s.cfg.Domain())},
			CommonName:   cmp.Or(o.Name, "Chancery") + " " + kind,
		}
	}

	const root, issuing = config.RootName, config.IssuingName
	return []ca.IssuerSpec{
		{Name: root, Profile: "root", KeyName: root, Parent: root, Subject: subject("Root CA")},
		{Name: issuing, Profile: "issuing", KeyName: issuing, Parent: root, Subject: subject("Issuing CA")},
	}
}

// firstKeys returns the keys of a plan's issuers, and the keys for signing documents.
func (s *storage) firstKeys(p *genesisPlan, wanted Algorithms) ([]hsmstore.KeySpec, error) {
	holders := s.genesisHolders()
	allHave := func(algorithm string) bool {
		return !slices.ContainsFunc(holders, func(m hsmstore.HSMStatus) bool { return !m.Profile.Has(algorithm) })
	}
	best := keyalg.Preferred(allHave)

	var keys []hsmstore.KeySpec
	for i, algorithm := range []string{cmp.Or(wanted.Root, best), cmp.Or(wanted.Issuing, best)} {
		issuer := p.issuers[i]
		subject, err := asn1.Marshal(issuer.Subject.ToRDNSequence())
		if err != nil {
			return nil, fmt.Errorf("encoding the name of issuer %s: %w", issuer.Name, err)
		}
		keys = append(keys, hsmstore.KeySpec{Name: issuer.KeyName, Purpose: audit.PurposeIssuer, Algorithm: algorithm, Subject: subject})
	}
	keys = append(keys, hsmstore.KeySpec{Name: config.DocumentName, Purpose: audit.PurposeDocument, Algorithm: "P-256"})

	stamping := admin.TimestampKey()
	if !allHave(stamping.Algorithm) {
		stamping.Algorithm = best
	}
	keys = append(keys, hsmstore.KeySpec{Name: stamping.Name, Purpose: audit.PurposeTimestamp, Algorithm: stamping.Algorithm})

	for i := range keys {
		switch key := &keys[i]; {
		case key.Name == config.RootName && p.offline != nil:
			key.HSMs = []string{p.offline.cfg.Name}
		case holders[0].Replication != hsmstore.ReplicateNative:
			key.SkipNative = true
		case len(s.generalHSMs()) > 1:
			key.HSMs = []string{holders[0].Name}
		}
	}
	return keys, nil
}

// firstPolicies returns the policies that a production CA has from the start, besides the built-in ones.
func firstPolicies(organization ca.Organization, names ca.NameLimits) (changes []policy.Change, err error) {
	// The empty list of names is written too, as {}. It shows that the operator has allowed any name on purpose.
	documents := map[string]any{ca.OrganizationDocument: organization, ca.NamesDocument: names}
	if len(names.Permit) == 0 {
		documents[ca.NamesDocument] = struct{}{}
	}

	for _, name := range slices.Sorted(maps.Keys(documents)) {
		change := policy.Change{Kind: ca.ServerPolicy, Name: name}
		if change.Document, err = json.Marshal(documents[name]); err != nil {
			return nil, fmt.Errorf("encoding the policy %s/%s: %w", ca.ServerPolicy, name, err)
		}
		if err := change.Document.Canonicalize(); err != nil {
			return nil, err
		}
		changes = append(changes, change)
	}
	return changes, nil
}

// onlineKeys returns the keys that are generated before entry 0.
func (p *genesisPlan) onlineKeys() []hsmstore.KeySpec {
	isOffline := func(k hsmstore.KeySpec) bool { return p.offline != nil && k.Name == config.RootName }
	return slices.DeleteFunc(slices.Clone(p.keys), isOffline)
}

// stock returns what the first signing limits are derived from.
func (p *genesisPlan) stock() feature.Stock {
	s := feature.NewStock(policy.NewSet().With(p.policies...))
	for _, k := range p.keys {
		s.Keys[k.Name] = request.Key{Name: k.Name, Purpose: k.Purpose, Algorithm: k.Algorithm}
	}
	for _, i := range p.issuers {
		isRoot := i.Parent == i.Name
		s.Issuers[i.Name] = ca.IssuerFacts{Name: i.Name, Key: i.KeyName, Top: isRoot, Offline: isRoot && p.offline != nil}
	}
	return s
}

// acts returns what entry 0 lists for the plan, apart from the backup HSMs and the signing limits.
func (p *genesisPlan) acts() (acts []string) {
	if p.offline != nil {
		acts = append(acts, p.offline.acts...)
	}
	for _, k := range p.keys {
		acts = append(acts, k.Act())
	}
	for _, i := range p.issuers {
		acts = append(acts, requests.IssuerAct(i))
	}
	for _, c := range p.policies {
		acts = append(acts, c.Act())
	}
	for _, name := range p.splitSOPINs {
		acts = append(acts, quorum.RotateSOPINAct(name, p.threshold))
	}
	return acts
}

// checkResumed refuses to finish a genesis with another plan than entry 0 lists.
func (p *genesisPlan) checkResumed(leaf0 audit.Leaf) error {
	list, _ := leaf0.Get(audit.TagActs)
	items, err := audit.ParseList(list)
	if err != nil {
		return err
	}

	planned := p.acts()
	for _, item := range items {
		act := string(item)
		if err := p.checkResumedAlgorithm(act); err != nil {
			return err
		}

		// The plan must leave out nothing that restricts the CA.
		if restricts(act) && !slices.Contains(planned, act) {
			return errOtherPlan
		}
	}

	for _, act := range planned {
		if !slices.ContainsFunc(items, func(item []byte) bool { return string(item) == act }) {
			return errOtherPlan
		}
	}
	return nil
}

// restricts reports whether an act puts a policy into force, or splits an SO PIN.
func restricts(act string) bool {
	verb := func(act string) string { return strings.Split(act, " ")[0] }
	return slices.Contains([]string{verb(policy.Change{}.Act()), verb(quorum.RotateSOPINAct("", 0))}, verb(act))
}

var errOtherPlan = exit.Errorf(exit.Config,
	"the audit log was started with another organization, other domains, or other choices about the HSMs; continue with those")

// checkResumedAlgorithm refuses an act of entry 0 that generates one of the plan's keys with another algorithm.
func (p *genesisPlan) checkResumedAlgorithm(act string) error {
	words := strings.Fields(act)
	if len(words) < 4 || words[0] != admin.GenerateKey {
		return nil
	}

	name, algorithm := words[1], words[3]
	if slices.ContainsFunc(p.keys, func(k hsmstore.KeySpec) bool { return k.Name == name && k.Algorithm != algorithm }) {
		return exit.Errorf(exit.Config, "the audit log was started with %s for key %s; continue with --%[2]s-algorithm %[1]s",
			algorithm, name)
	}
	return nil
}

// generalHSMs returns the HSMs without a role, in the order of the configuration.
func (s *storage) generalHSMs() []hsmstore.HSMStatus {
	all := slices.DeleteFunc(s.hsm.HSMs(), func(m hsmstore.HSMStatus) bool { return m.Role != hsmstore.RoleAll })
	place := func(m hsmstore.HSMStatus) int {
		return slices.IndexFunc(s.cfg.HSM.Members, func(c config.HSMConfig) bool { return c.Name == m.Name })
	}
	slices.SortStableFunc(all, func(a, b hsmstore.HSMStatus) int { return place(a) - place(b) })
	return all
}

// genesisHolders returns the HSMs that get the CA's keys: the first HSM, and all that it can copy them to.
func (s *storage) genesisHolders() []hsmstore.HSMStatus {
	all := s.generalHSMs()
	if all[0].Replication == hsmstore.ReplicateNative {
		return all[:1]
	}
	return slices.DeleteFunc(all, func(m hsmstore.HSMStatus) bool { return m.Replication == hsmstore.ReplicateNative })
}

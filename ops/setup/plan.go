package setup

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"slices"
	"strings"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/versions"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/ops/keys"
	"chancery/ops/requests"
	"chancery/signing"
)

// The days for which a credential is valid, unless the wish says otherwise. An external account key is needed only once.
const (
	tokenDays      = 365
	accountKeyDays = 7
	MaxDays        = int(admin.MaxMachineLife / (24 * time.Hour))
)

// SigningPurposes are those of the keys that a build can get; the first is the default.
var SigningPurposes = []string{
	audit.PurposeCode.String(), audit.PurposeDocument.String(), audit.PurposeDigest.String(), audit.PurposeOpenPGP.String(),
}

func refuse(field, format string, args ...any) error {
	return refusal.New(refusal.BadProposal, field, format, args...)
}

// Plan returns the request that fulfils a wish, or refuses one that cannot work. Errors: *refusal.Error, whose field is a member of
// the wish, and those of the storage.
func (s *Service) Plan(ctx context.Context, requester string, w requests.Wish) (requests.ConnectParameters, error) {
	p := requests.ConnectParameters{Wish: w, Owner: requester}
	p.Name = strings.ToLower(strings.TrimSpace(w.Name))
	p.Use = cmp.Or(w.Use, requests.Encryption)
	if !slices.Contains(requests.Uses, p.Use) {
		return p, refuse("use", "the use must be one of %v", requests.Uses)
	}
	if w.Days < 0 || w.Days > MaxDays {
		return p, refuse("days", "a credential lasts 1 to %d days", MaxDays)
	}
	set, err := s.Policies.Book.InForce(ctx)
	if err != nil {
		return p, err
	}
	switch {
	case p.Use == requests.Devices:
		p.Name = strings.TrimSpace(w.Name) // it may be that of a policy in force
		err = s.planDevices(set, &p)
	case p.Use == requests.SSH:
		p.Name = strings.TrimSpace(w.Name)
		err = s.planSSH(set, &p)
	case p.Provisioner != nil:
		err = refuse("use", "a provisioner is for devices only")
	case p.Use == requests.ACME:
		err = s.planProvisioner(set, &p)
	default:
		err = s.planKey(ctx, set, &p)
	}
	return p, err
}

func (s *Service) planProvisioner(set *policy.Set, p *requests.ConnectParameters) error {
	if p.Key+p.Purpose+p.Algorithm+p.TokenDigest != "" || p.AWS || p.VendorBackup {
		return refuse("use", "ACME clients get certificates; leave out what describes a key")
	}
	p.Days = cmp.Or(p.Days, accountKeyDays)
	if _, exists := set.Find(acme.PolicyKind, p.Name); exists || p.Name == acme.DefaultProvisioner {
		return refuse("name", "provisioner %s exists; choose another name, or create an external account key for it", p.Name)
	}
	if _, err := acme.ReadProvisioner(p.Name, []byte("{}")); err != nil {
		return refuse("name", "%v", err)
	}
	if p.Domains = Domains(p.Domains...); len(p.Domains) == 0 {
		return refuse("domains", "name the domains or networks for which the clients may get certificates")
	}
	provisioner := acme.Provisioner{Profile: p.Profile, Names: acme.Names{Permit: p.Domains}, ExternalAccount: true}
	if err := s.setPolicy(p, acme.PolicyKind, p.Name, provisioner); err != nil {
		return refuse("domains", "%v", err)
	}
	if err := s.checkPolicy(*p); err != nil && p.Profile != "" {
		return refuse("profile", "%v", err)
	} else if err != nil {
		return refuse("domains", "%v", err)
	}
	return nil
}

// Domains splits lists as people type them. A provisioner's domain includes its subdomains, so "*.corp.example" means corp.example.
func Domains(lists ...string) (out []string) {
	for _, d := range strings.Fields(strings.NewReplacer(",", " ", ";", " ", "、", " ").Replace(strings.Join(lists, " "))) {
		d = strings.Trim(strings.TrimPrefix(strings.ToLower(d), "*."), ".")
		if !slices.Contains(out, d) {
			out = append(out, d)
		}
	}
	return out
}

// KeyName returns the key of which a key of the cluster is a version.
func KeyName(version string) string {
	key, _ := versions.Split(version)
	return key
}

func (s *Service) planKey(ctx context.Context, set *policy.Set, p *requests.ConnectParameters) error {
	if len(p.Domains) > 0 || p.Profile != "" {
		return refuse("use", "domains and a profile are for ACME clients only")
	}
	p.Days = cmp.Or(p.Days, tokenDays)
	p.Key = cmp.Or(strings.ToLower(strings.TrimSpace(p.Key)), p.Name)
	if err := s.Machines.MayCreate(ctx, p.Machine()); err != nil {
		return err
	}
	if KeyName(p.Key) != p.Key {
		return refuse("key", "%s is the name of a version; programs use the name of the key", p.Key)
	}
	if err := s.findOrGenerate(p); err != nil {
		return err
	}
	if k, err := s.Keys.Life.Find(ctx, p.Key); err == nil && k.State == keys.Disabled {
		return refuse("key", "key %s is disabled; enable it first", p.Key)
	}
	isPepper := func(k hsmstore.KeyInfo) bool { return k.Name == kms.PepperKey && k.State != hsmstore.KeyUnproved }
	if p.AWS && !s.Dev && !slices.ContainsFunc(s.Keys.HSM.Keys(), isPepper) {
		p.Generate = append(p.Generate, kms.PepperKey)
	}
	err := s.checkNewKeys(*p)
	if err != nil {
		return err
	}
	if p.Use == requests.Signing {
		err = s.planSigningPolicy(set, p)
	} else {
		err = s.planEncryptionPolicy(ctx, set, p)
	}
	if err != nil {
		return err
	}
	if err := s.checkPolicy(*p); err != nil {
		return refuse("key", "%v", err)
	}
	return nil
}

// checkNewKeys refuses what requests for the keys alone would be refused for.
func (s *Service) checkNewKeys(p requests.ConnectParameters) error {
	keys, err := p.NewKeys()
	if err != nil {
		return err
	}
	for _, key := range keys {
		if _, err := s.Keys.Actions()[admin.GenerateKey].Acts(key); err != nil {
			return refuse("key", "%v", err)
		}
	}
	return nil
}

// findOrGenerate sets purpose and algorithm: those of the key, or of the one to generate.
func (s *Service) findOrGenerate(p *requests.ConnectParameters) error {
	purposes, algorithm := SigningPurposes, "P-256"
	if p.Use.Encrypts() {
		purposes, algorithm = []string{audit.PurposeSealing.String()}, keyalg.HMAC256
	}
	if p.Purpose != "" && !slices.Contains(purposes, p.Purpose) {
		return refuse("purpose", "a key with the purpose %s cannot be connected for %s", refusal.Clip(p.Purpose), p.Use)
	}
	existing := slices.DeleteFunc(s.Keys.HSM.Keys(), func(k hsmstore.KeyInfo) bool {
		return KeyName(k.Name) != p.Key || k.State == hsmstore.KeyUnproved
	})
	if len(existing) == 0 {
		if p.Use == requests.DecryptOnly {
			return refuse("key", "there is no key %s, so there is nothing to decrypt; check the name", refusal.Clip(p.Key))
		}
		p.Purpose, p.Algorithm = cmp.Or(p.Purpose, purposes[0]), cmp.Or(p.Algorithm, algorithm)
		p.Generate = []string{p.Key}
		return nil
	}
	at := slices.IndexFunc(existing, func(k hsmstore.KeyInfo) bool { return k.State != hsmstore.KeyDestroyed })
	if at < 0 {
		return refuse("key", "key %s is destroyed; choose another name", p.Key)
	}
	purpose, actual := existing[at].Purpose.String(), existing[at].Algorithm
	if !slices.Contains(purposes, purpose) || cmp.Or(p.Purpose, purpose) != purpose || cmp.Or(p.Algorithm, actual) != actual {
		return refuse("key", "key %s exists with the purpose %s and the algorithm %s; choose another name", p.Key, purpose, actual)
	}
	p.Purpose, p.Algorithm = purpose, actual
	return nil
}

// people are the requesters that their roles alone let use a key without a policy. Naming a program must not lock them out.
var people = []string{admin.OfficerRequester("*"), "oidc:*", admin.AdminToken}

// account returns how policies name the program.
func account(p *requests.ConnectParameters) string {
	return admin.Principal{Kind: admin.ByMachine, Name: p.Name, Owner: p.Owner}.Requester()
}

// planSigningPolicy adds the program to the requesters. A new key is closed to other service accounts and to builds of CI systems.
func (s *Service) planSigningPolicy(set *policy.Set, p *requests.ConnectParameters) error {
	if p.VendorBackup {
		return refuse("vendor_backup", "only an encryption key waits for its backup")
	}
	rules := &signing.Policy{}
	if now, ok := set.Find(signing.PolicyKind, p.Key); ok {
		var err error
		if rules, err = signing.ReadPolicy(now.JSON); err != nil {
			return refuse("key", "%v", err)
		}
	}
	if len(rules.Claims) > 0 {
		return refuse("key", "key %s signs only for builds that a CI system vouches for; they need no service account", p.Key)
	}
	if len(rules.Requesters) == 0 && slices.Contains(p.Generate, p.Key) {
		rules.Requesters = []string{admin.OfficerRequester("*"), "api:" + admin.AdminToken} // as signatures name them
	}
	if kms.Patterns(rules.Requesters).Match(account(p)) {
		return nil
	}
	rules.Requesters = append(rules.Requesters, account(p))
	return s.setPolicy(p, signing.PolicyKind, p.Key, rules)
}

// planEncryptionPolicy adds the program to the lists that would keep it out, and takes nobody's access away.
func (s *Service) planEncryptionPolicy(ctx context.Context, set *policy.Set, p *requests.ConnectParameters) (err error) {
	var rules kms.Policy
	if now, ok := set.Find(kms.PolicyKind, p.Key); ok {
		if rules, err = kms.ReadPolicy(now.JSON); err != nil {
			return refuse("key", "%v", err)
		}
	}
	changed := p.VendorBackup && !rules.VendorBackup
	rules.VendorBackup = rules.VendorBackup || p.VendorBackup
	isNew := slices.Contains(p.Generate, p.Key)
	if isNew && !rules.VendorBackup && !s.Dev {
		if err := s.requireBackupToken(ctx); err != nil {
			return err
		}
	}
	if p.Use != requests.DecryptOnly && !rules.Sealers.Match(account(p)) {
		rules.Sealers, changed = append(rules.Sealers, account(p)), true
	}
	if p.Use != requests.EncryptOnly && rules.Openers == nil && (isNew || !s.Dev) {
		if rules.Openers, err = s.openersWithoutList(ctx, p.Key); err != nil {
			return err
		}
		changed = true
	}
	if p.Use != requests.EncryptOnly && !rules.Openers.Match(account(p)) {
		rules.Openers, changed = append(rules.Openers, account(p)), true
	}
	if !changed {
		return nil
	}
	return s.setPolicy(p, kms.PolicyKind, p.Key, rules)
}

// openersWithoutList returns who decrypts with a key whose policy has no openers. The machines of a key store do so only through
// that store, which a list cannot express.
func (s *Service) openersWithoutList(ctx context.Context, key string) (kms.Patterns, error) {
	stores, err := s.Stores(ctx)
	if err != nil {
		return nil, err
	}
	for _, store := range stores {
		if slices.Contains(store.Keys, key) {
			return nil, refuse("key", "key store %s uses key %s; first list its service accounts as openers in the key's policy",
				store.Name, key)
		}
	}
	return slices.Clone(people), nil
}

// HasBackupToken reports whether new keys are backed up.
func (s *Service) HasBackupToken(ctx context.Context) (bool, error) {
	tokens, err := s.Keys.HSM.Backups.Recipients(ctx)
	return slices.ContainsFunc(tokens, func(r hsmstore.RecipientRecord) bool { return !r.Removed }), err
}

func (s *Service) requireBackupToken(ctx context.Context) error {
	has, err := s.HasBackupToken(ctx)
	if err != nil {
		return err
	}
	if !has {
		return refuse("vendor_backup", "a key encrypts nothing until it is backed up, and there is no backup token; "+
			"designate one first, or confirm that the HSM's vendor backs the key up")
	}
	return nil
}

func (s *Service) setPolicy(p *requests.ConnectParameters, kind, name string, rules any) error {
	text, err := json.Marshal(rules)
	if err != nil {
		return err
	}
	p.Policy, err = s.Policies.Book.Canonical(kind, name, text)
	return err
}

// checkPolicy refuses what a request for the policy alone would be refused for.
func (s *Service) checkPolicy(p requests.ConnectParameters) error {
	if p.Changes() == nil {
		return nil
	}
	text, err := json.Marshal(policy.Parameters{Changes: p.Changes()})
	if err != nil {
		return err
	}
	_, err = s.Policies.Actions()[admin.ChangePolicy].Acts(text)
	return err
}

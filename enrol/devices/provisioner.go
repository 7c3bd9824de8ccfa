package devices

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/admin/policy"
	"chancery/admin/requesters"
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/enrol/intune"
	"chancery/enrol/namerules"
	"chancery/hsmstore"
	"chancery/internal/jsondoc"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// PolicyKind is the kind of a [Provisioner].
const PolicyKind = "enrolment"

// Protocol is a protocol by which devices enrol.
type Protocol string

// The protocols.
const (
	EST  Protocol = "est"
	SCEP Protocol = "scep"
)

// What a provisioner, or a request to one, leaves out.
const (
	DefaultName    = "default"
	DefaultProfile = "network-device"
	DefaultKey     = "scep-ra"
	KeyAlgorithm   = "RSA-OAEP-2048"
	defaultRate    = 100
)

// RAProfile certifies the key of a SCEP server.
const RAProfile = "scep-ra"

// Provisioner specifies which devices get which certificates by EST and SCEP. Only protocols and names are required.
type Provisioner struct {
	Name   string `json:"-"`
	Entry  uint64 `json:"-"` // the entry that put the provisioner into force; 0: the provisioner is built in
	Broken error  `json:"-"` // this node cannot read it, so it serves nothing

	// Protocols lists est, scep or both.
	Protocols []Protocol `json:"protocols"`

	// Profile is the certificate profile. The default is network-device. The profile must not need approval, and if it has requesters,
	// they must include est:NAME/* or scep:NAME/*.
	Profile string `json:"profile,omitzero"`

	// Issuer is the CA that signs. The default is the profile's issuer, or else the server's default issuer.
	Issuer string `json:"issuer,omitzero"`

	// Names lists the rules for every certificate, however the device authenticates, such as "dns:*.net.example", "ip:10.0.0.0/8" or
	// "subject:CN=printer-*". The rule "*" allows whatever the profile allows.
	Names []string `json:"names"`

	// Renewal lets a device get a new certificate by presenting its old certificate. It is on by default, and always off with Intune.
	Renewal *bool `json:"renewal,omitzero"`

	// ServiceAccounts lets service accounts enrol devices by EST.
	ServiceAccounts *Accounts `json:"service_accounts,omitzero"`

	// Manufacturers lets devices enrol by EST with their factory certificates.
	Manufacturers []*Manufacturer `json:"manufacturers,omitzero"`

	// SCEP holds the options for SCEP.
	SCEP SCEPSettings `json:"scep,omitzero"`

	// Intune has Microsoft Intune confirm each SCEP request. Such a provisioner has no other way to enrol.
	Intune *intune.Settings `json:"intune,omitzero"`

	// Jamf lets Jamf Pro fetch a SCEP password for each device.
	Jamf *Jamf `json:"jamf,omitzero"`

	rules namerules.Rules
}

// Accounts are the service accounts that enrol with their API token.
type Accounts struct {
	// Requesters lists the service accounts, such as "machine:switches/*". They need the role enroller.
	Requesters []string `json:"requesters"`

	// Names lists further name rules for these accounts. The rules can use {account}.
	Names []string `json:"names,omitzero"`

	rules namerules.Rules
}

// Jamf lets a device manager fetch a password for each device.
type Jamf struct {
	// Requesters lists the service accounts that may fetch passwords, such as "machine:jamf/*".
	Requesters []string `json:"requesters"`

	// Names lists the names that each device gets. They can use {serial}, {udid}, {username} and {email}. A device's subject may also
	// have one renewal marker (a UUID, or Fleet's renewal ID) in an OU or after the CN. The marker's value is not verified.
	Names Templates `json:"names"`
}

// JamfValues are the values that the names of [Jamf] can use. They leave out what a device's user can change, such as its name.
var JamfValues = []string{"serial", "udid", "username", "email"}

// SCEPSettings adapt a provisioner to its clients.
type SCEPSettings struct {
	// Key names the key of the registration authority (RA), which provisioners can share. The default is scep-ra. A key with the
	// purpose envelope is used inside the HSMs; a key with the purpose secret protects an RSA key in software.
	Key string `json:"key,omitzero"`

	// Send selects what follows the RA's certificate in the answer to GetCACert: the whole "chain" (the default), only the "issuer",
	// or nothing ("ra"). Try the shorter answers if a client picks the wrong certificate.
	Send string `json:"send,omitzero"`

	// AllowDES accepts requests that are encrypted with single DES, which hides a password from eavesdroppers for hours at most.
	AllowDES bool `json:"allow_des,omitzero"`

	// PerSecond limits the requests to this provisioner on each node, and one address gets a fifth of the limit. The default is 100.
	// Further requests get status 429 before the HSMs are used. Raise the limit if devices connect through one proxy.
	PerSecond int `json:"per_second,omitzero"`
}

// The values of [SCEPSettings.Send].
const (
	SendChain  = "chain"
	SendIssuer = "issuer"
	SendRA     = "ra"
)

// Read reads the JSON of a provisioner, strictly, and fills in its defaults.
func Read(name string, text []byte) (*Provisioner, error) {
	p := &Provisioner{Name: name}
	if err := jsondoc.Decode(text, p); err != nil {
		return nil, err
	}
	p.Profile = cmp.Or(p.Profile, DefaultProfile)

	for _, check := range []func() error{p.checkProtocols, p.checkNames, p.checkEST, p.checkSCEP, p.checkManagers} {
		if err := check(); err != nil {
			return nil, err
		}
	}

	return p, nil
}

// Serves reports whether a provisioner has a protocol.
func (p *Provisioner) Serves(protocol Protocol) bool { return slices.Contains(p.Protocols, protocol) }

// Renews reports whether its certificates renew themselves.
func (p *Provisioner) Renews() bool { return p.Intune == nil && (p.Renewal == nil || *p.Renewal) }

// TakesClientCertificates reports whether some of its devices prove themselves in the TLS handshake.
func (p *Provisioner) TakesClientCertificates() bool {
	return p.Serves(EST) && (p.Renews() || len(p.Manufacturers) > 0)
}

// estOperations would be ambiguous as labels (RFC 7030 §3.2.2).
var estOperations = []string{"cacerts", "csrattrs", "simpleenroll", "simplereenroll", "serverkeygen", "fullcmc"}

func (p *Provisioner) checkProtocols() error {
	if slices.Contains(estOperations, p.Name) {
		return errors.New("the name is that of an operation of EST; choose another")
	}
	if len(p.Protocols) == 0 || slices.ContainsFunc(p.Protocols, func(one Protocol) bool { return one != EST && one != SCEP }) {
		return errors.New("protocols must list est, scep or both")
	}
	return nil
}

func (p *Provisioner) checkNames() (err error) {
	if len(p.Names) == 0 {
		return errors.New(`names is empty; list rules like dns:*.net.example, or write ["*"] for whatever the profile allows`)
	}
	if p.rules, err = namerules.Read(p.Names); err != nil {
		return err
	}
	if len(p.rules.Variables()) > 0 {
		return errors.New(
			"names applies to all devices, so it cannot have placeholders in braces; use those in service_accounts, manufacturers or jamf")
	}

	return nil
}

func (p *Provisioner) checkEST() error {
	if !p.Serves(EST) && (p.ServiceAccounts != nil || p.Manufacturers != nil) {
		return errors.New("service_accounts and manufacturers are for EST; add est to protocols")
	}

	for i, m := range p.Manufacturers {
		if err := m.check(); err != nil {
			return fmt.Errorf("manufacturers[%d]: %w", i, err)
		}
	}

	if p.ServiceAccounts == nil {
		return nil
	}
	if err := p.ServiceAccounts.check(); err != nil {
		return fmt.Errorf("service_accounts: %w", err)
	}

	return nil
}

func (a *Accounts) check() (err error) {
	texts := a.Names
	if texts == nil {
		texts = []string{"*"}
	}

	if a.rules, err = namerules.Read(texts); err != nil {
		return err
	}
	if slices.ContainsFunc(a.rules.Variables(), func(name string) bool { return name != "account" }) {
		return errors.New("names: a service account has only {account}")
	}

	return checkRequesters(a.Requesters)
}

func checkRequesters(patterns []string) error {
	if len(patterns) == 0 {
		return errors.New("requesters is empty; name service accounts, like machine:switches/*")
	}
	return nil
}

// RequesterLists returns the lists that name callers.
func (p *Provisioner) RequesterLists() (lists []requesters.List) {
	callers := []requesters.Kind{requesters.ServiceAccount}
	if a := p.ServiceAccounts; a != nil {
		lists = append(lists, requesters.List{Member: "service_accounts.requesters", Patterns: a.Requesters, Callers: callers})
	}
	if p.Jamf != nil {
		lists = append(lists, requesters.List{Member: "jamf.requesters", Patterns: p.Jamf.Requesters, Callers: callers})
	}
	return lists
}

func (p *Provisioner) checkSCEP() error {
	s := &p.SCEP
	if !p.Serves(SCEP) {
		if *s != (SCEPSettings{}) || p.Intune != nil || p.Jamf != nil {
			return errors.New("scep, intune and jamf are for SCEP; add scep to protocols")
		}
		return nil
	}

	s.Key = cmp.Or(s.Key, DefaultKey)
	s.Send = cmp.Or(s.Send, SendChain)
	s.PerSecond = cmp.Or(s.PerSecond, defaultRate)
	if !slices.Contains([]string{SendChain, SendIssuer, SendRA}, s.Send) {
		return errors.New("scep.send must be chain, issuer or ra")
	}
	if s.PerSecond < 1 || s.PerSecond > 100_000 {
		return errors.New("scep.per_second must be 1 to 100000")
	}

	return nil
}

func (p *Provisioner) checkManagers() error {
	if p.Jamf != nil {
		if err := errors.Join(checkRequesters(p.Jamf.Requesters), p.Jamf.Names.check(JamfValues)); err != nil {
			return fmt.Errorf("jamf: %w", err)
		}
	}

	if p.Intune == nil {
		return nil
	}
	if p.Jamf != nil || p.Serves(EST) || p.Renewal != nil && *p.Renewal {
		return errors.New("with intune, Intune decides on every request and renewal; use another provisioner for est, jamf and renewal")
	}
	if err := p.Intune.Check(); err != nil {
		return fmt.Errorf("intune: %w", err)
	}

	return nil
}

// CheckProfile refuses a profile under which the provisioner, or a part of it, could not work.
func (p *Provisioner) CheckProfile(profile *certprofile.Profile) error {
	switch {
	case !profile.For(certprofile.Requests):
		return fmt.Errorf("profile %s is not for requests", profile.Name)
	case profile.Approval:
		return fmt.Errorf("profile %s needs the officers' approval, which devices cannot wait for", profile.Name)
	}

	for _, requester := range p.Requesters() {
		if !profile.MayAsk(requester) {
			return fmt.Errorf("profile %s is not for %s; add that to its requesters", profile.Name, requester)
		}
	}

	for _, t := range p.templates() {
		if err := t.checkAgainst(profile); err != nil {
			return err
		}
	}

	return p.rules.CheckProfile(profile)
}

func (p *Provisioner) templates() (all []Templates) {
	for _, m := range p.Manufacturers {
		all = append(all, m.Names)
	}
	if p.Jamf != nil {
		all = append(all, p.Jamf.Names)
	}
	return all
}

// Way is how a device proves that it may have its names.
type Way string

// The ways. A service account is recorded under its own name.
const (
	ByInvitation   Way = "invitation"
	ByRenewal      Way = "renewal"
	ByManufacturer Way = "manufacturer"
	ByIntune       Way = "intune"
)

// Requester returns how the audit log names the devices that come one way.
func (p *Provisioner) Requester(protocol Protocol, way Way) string {
	return string(protocol) + ":" + p.Name + "/" + string(way)
}

// Requesters lists all that the provisioner's certificates can have, except service accounts.
func (p *Provisioner) Requesters() (all []string) {
	for _, protocol := range p.Protocols {
		for _, way := range []Way{ByInvitation, ByManufacturer, ByIntune, ByRenewal} {
			if p.has(protocol, way) {
				all = append(all, p.Requester(protocol, way))
			}
		}
	}
	return all
}

func (p *Provisioner) has(protocol Protocol, way Way) bool {
	switch way {
	case ByManufacturer:
		return protocol == EST && len(p.Manufacturers) > 0
	case ByIntune:
		return p.Intune != nil
	case ByRenewal:
		return p.Renews()
	}
	return p.Intune == nil
}

// Cluster finds usable keys; *hsmstore.Store implements it.
type Cluster interface {
	Key(name string) (*hsmstore.Key, error)
}

// RAKey returns the key that scep.key names. Errors: *refusal.Error.
func (p *Provisioner) RAKey(keys Cluster) (*hsmstore.Key, error) {
	key, err := keys.Key(p.SCEP.Key)
	if err != nil {
		return nil, refusal.New(refusal.KeyDisabled, "scep.key",
			"SCEP needs the usable key %s: chancery key enable %[1]s, or chancery key create %[1]s --purpose envelope", p.SCEP.Key)
	}
	return key, p.CheckKeyPurpose(key.Purpose())
}

// CheckKeyPurpose refuses a purpose that the key of scep.key cannot have. Errors: *refusal.Error.
func (p *Provisioner) CheckKeyPurpose(purpose audit.Purpose) error {
	if purpose != audit.PurposeEnvelope && purpose != audit.PurposeSecret {
		return refusal.New(refusal.KeyDisabled, "scep.key",
			"key %s has the purpose %s; scep.key needs one for envelope, or for secret", p.SCEP.Key, purpose)
	}
	return nil
}

// devProvisioner is the provisioner of a development CA, until officers define a provisioner of that name. Debian's scepclient knows only
// DES.
const devProvisioner = `{"protocols": ["est", "scep"], "names": ["*"], "service_accounts": {"requesters": ["machine:*"]},
	"scep": {"allow_des": true}}`

// ProvisionersOf reads the provisioners of a set of policies.
func ProvisionersOf(set *policy.Set, dev bool) (all []*Provisioner) {
	documents := set.Kind(PolicyKind)
	if _, defined := set.Find(PolicyKind, DefaultName); dev && !defined {
		documents = append(documents, policy.Document{Name: DefaultName, JSON: []byte(devProvisioner)})
	}

	for _, d := range documents {
		p, err := Read(d.Name, d.JSON)
		if err != nil { // a newer version wrote it
			p = &Provisioner{Name: d.Name, Broken: err}
		}
		p.Entry = d.Leaf
		all = append(all, p)
	}

	return all
}

// Warnings says what officers should know before they approve a provisioner.
func (p *Provisioner) Warnings() (all []phrase.Phrase) {
	add := func(what phrase.Phrase) { all = append(all, phrase.Of("provisioner %s %s", p.Name, what)) }
	names := strings.Join(p.Names, ", ")
	if p.Intune != nil {
		add(phrase.Of("gives %s to whatever the Intune tenant %s confirms, and sends its client secret to %s",
			names, p.Intune.Tenant, p.Intune.Login()))
	}
	if p.Jamf != nil {
		add(phrase.Of("lets %s choose who gets %s", strings.Join(p.Jamf.Requesters, ", "), strings.Join(p.Jamf.Names, ", ")))
	}

	for _, m := range p.Manufacturers {
		if workload.Matches(m.Serials, "") {
			add(phrase.Of("enrols every device that its manufacturer ever made, no matter who owns it"))
		}
	}

	if p.SCEP.AllowDES {
		add(phrase.Of("accepts single DES, which hides a password from eavesdroppers for hours at most"))
	}

	return all
}

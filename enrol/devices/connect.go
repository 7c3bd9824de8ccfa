package devices

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/enrol/namerules"
	"chancery/feature/connect"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/phrase"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
)

// Use identifies the request for a provisioner of devices with its SCEP key.
const Use connect.Use = "devices"

func template() connect.Template {
	return connect.Template{
		Use: Use, Place: 7, Gives: connect.NoCredential, PolicyKind: PolicyKind, Title: "devices",
		Describe: describeOffer, Outline: outline, Lines: invitationLines, CertifiesDomains: true,
		Traces: func(p connect.Parameters) connect.Traces {
			return connect.Traces{
				Requesters: []string{"est:" + p.Name + "/", "scep:" + p.Name + "/"},
				Paths:      []string{"/est/" + p.Name + "/", "/scep/" + p.Name + "/"},
			}
		},
	}
}

func outline(w connect.Options) ([]byte, error) {
	if len(w.Users) > 0 || len(w.Domains) == 0 {
		return nil, connect.Refuse("domains", "for devices, name the domains or networks that they get, and no users")
	}
	return Outline{Names: w.Domains, Protocols: []string{string(EST), string(SCEP)}, Profile: w.Profile, Key: w.Key}.Document()
}

// invitationLines has what a device needs: the command for its password and URLs, and the fingerprint by which it knows the root.
func invitationLines(s connect.Site, w connect.Options, _ connect.Credential) []connect.Snippet {
	invite := s.AsAdministrator("enrol invite DEVICE-NAME --provisioner " + plaintext.ShellQuote(w.Name))
	return []connect.Snippet{connect.NewSnippet("invitation", "chancery", "# SHA-256 of the root: "+s.RootSHA256, invite)}
}

// describeOffer tells the officers what devices get from a provisioner.
func describeOffer(p connect.Parameters) request.Description {
	d := request.Reversible(phrase.Of("allow devices to enrol with the provisioner %s", p.Name),
		phrase.Of("Devices that it accepts get certificates without further approval."))
	d.Heading = phrase.Of("Device certificates from %s", p.Name)

	provisioner, err := Read(p.Name, p.Provisioner)
	if err != nil {
		d.Notes = []request.Row{request.Warning("this version cannot read the provisioner: %s", err)}
		return d
	}

	d.Notes = slices.Concat(describeEnrolment(provisioner), describeKey(p))
	if p.ReplacesProvisioner() {
		d.Notes = append(d.Notes,
			request.Warning("it replaces provisioner %s of entry %s, of which no setting is kept", p.Name, p.Replaces))
	}

	d.Notes = append(d.Notes, request.Warnings(provisioner.Warnings()...)...)
	return d
}

// describeEnrolment says which certificates devices get, and who needs no invitation.
func describeEnrolment(p *Provisioner) []request.Row {
	names := phrase.Of("%s", strings.Join(p.Names, ", "))
	if slices.Equal(p.Names, []string{"*"}) {
		names = phrase.Of("any name that the profile allows")
	}

	certificates := phrase.Of("devices get certificates of profile %s by %s for %s", p.Profile, phrase.List(p.protocolNames()), names)
	rows := []request.Row{request.Fact("Certificates", certificates), request.Fact("Issuing CA", p.Issuer)}

	if p.ServiceAccounts != nil {
		accounts := phrase.Of("%s enrol without an invitation", strings.Join(p.ServiceAccounts.Requesters, ", "))
		rows = append(rows, request.Fact("Enrolment", accounts))
	}
	if len(p.Manufacturers) > 0 {
		devices := phrase.Of("devices with a certificate of their manufacturer enrol without an invitation")
		rows = append(rows, request.Fact("Enrolment", devices))
	}
	return rows
}

// describeKey names the key that SCEP needs, if there is one.
func describeKey(p connect.Parameters) (rows []request.Row) {
	if len(p.Generate) > 0 {
		rows = append(rows, request.Fact("Key", phrase.Of("key %s is generated for SCEP", p.Key)),
			request.Fact("Algorithm", p.Algorithm))
	} else if p.Key != "" {
		rows = append(rows, request.Fact("Key", phrase.Of("%s (existing key, %s), including everything it protects", p.Key, p.Algorithm)))
	}

	if p.Purpose == audit.PurposeSecret.String() {
		rows = append(rows,
			request.Warning("the key that opens SCEP requests is in the server's memory; key %s only encrypts it for storage", p.Key))
	}
	return rows
}

// Outline is a provisioner of devices as a form or flags give it.
type Outline struct {
	Names           []string // see [namerules.Typed]
	Protocols       []string
	Profile, Issuer string
	Key             string // for SCEP
}

// Document returns the provisioner, unchecked.
func (w Outline) Document() ([]byte, error) {
	p := Provisioner{Profile: w.Profile, Issuer: w.Issuer, Names: namerules.Typed(w.Names...), SCEP: SCEPSettings{Key: w.Key}}
	for _, protocol := range w.Protocols {
		p.Protocols = append(p.Protocols, Protocol(strings.ToLower(strings.TrimSpace(protocol))))
	}
	return json.Marshal(p)
}

// planConnection plans a provisioner of devices, and the key that its SCEP needs.
func planConnection(ctx context.Context, p *connect.Plan) error {
	if p.TokenDigest+p.Profile != "" || p.Days != 0 || len(p.Domains) > 0 || p.AWS || p.VendorBackup || p.Provisioner == nil {
		return connect.Refuse("use", "for devices, give a name and a provisioner, and at most the purpose of its key")
	}
	if err := p.TakeProvisioner(); err != nil {
		return err
	}

	provisioner, err := Read(p.Name, p.Provisioner)
	if err != nil {
		return err
	}
	if err := planSCEPKey(ctx, provisioner, p); err != nil {
		return err
	}
	return p.CheckPolicy(ctx, "provisioner")
}

// planSCEPKey sets key, purpose and algorithm: the values of the key that scep.key names, or of the key to generate.
func planSCEPKey(ctx context.Context, provisioner *Provisioner, p *connect.Plan) error {
	if !provisioner.Serves(SCEP) {
		if p.Key+p.Purpose+p.Algorithm != "" {
			return connect.Refuse("purpose", "only SCEP needs a key; add scep to the protocols, or leave out what describes a key")
		}
		return nil
	}

	if p.Key != "" && p.Key != provisioner.SCEP.Key {
		return connect.Refuse("key", "the provisioner names its key, as scep.key")
	}

	p.Key = provisioner.SCEP.Key
	if key, exists := p.Server.Key(p.Key); exists {
		return useSCEPKey(provisioner, key, p)
	}

	p.Purpose = cmp.Or(p.Purpose, audit.PurposeEnvelope.String())
	switch p.Purpose {
	case audit.PurposeEnvelope.String():
		p.Algorithm = cmp.Or(p.Algorithm, KeyAlgorithm)
	case audit.PurposeSecret.String():
		p.Algorithm = cmp.Or(p.Algorithm, keyalg.HMAC256)
	default:
		return connect.Refuse("purpose", "a key with the purpose %s cannot be connected for %s", refusal.Clip(p.Purpose), p.Use)
	}

	p.Generate = []string{p.Key}
	return p.CheckNewKeys(ctx)
}

func useSCEPKey(provisioner *Provisioner, key hsmstore.KeyInfo, p *connect.Plan) error {
	if key.State != hsmstore.KeyUsable {
		return connect.Refuse("key", "key %s is not usable; enable it, or name another key", p.Key)
	}

	purpose := key.Purpose.String()
	asWished := cmp.Or(p.Purpose, purpose) == purpose && cmp.Or(p.Algorithm, key.Algorithm) == key.Algorithm
	if !asWished || provisioner.CheckKeyPurpose(key.Purpose) != nil {
		return connect.Refuse("key", "key %s exists with the purpose %s and the algorithm %s; name another key (--key)",
			p.Key, purpose, key.Algorithm)
	}

	p.Purpose = purpose
	p.Algorithm = key.Algorithm
	return nil
}

// ProtocolNames lists the protocols of a provisioner as users write them.
func (p *Provisioner) ProtocolNames(separator string) string {
	return strings.Join(p.protocolNames(), separator)
}

func (p *Provisioner) protocolNames() (names []string) {
	for _, protocol := range p.Protocols {
		names = append(names, strings.ToUpper(string(protocol)))
	}
	return names
}

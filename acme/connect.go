package acme

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/feature/connect"
	officers "chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/internal/plaintext"
)

// accountKeyDays is how long an external account key is valid, unless the request says otherwise. A client needs it only once.
const accountKeyDays = 7

// template declares what one request to the officers sets up for ACME clients: a new provisioner, and an external account key for
// it.
func template() connect.Template {
	return connect.Template{
		Use: "acme", Place: 5, Gives: connect.Secret, PolicyKind: PolicyKind, Example: "web", SecretAct: accountKeyAct,
		Describe:    describeOffer,
		DefaultName: defaultName, CertifiesDomains: true,
	}
}

// defaultName is the first label of the first domain.
func defaultName(w connect.Options) string {
	for _, domain := range connect.Domains(w.Domains...) {
		label, _, _ := strings.Cut(domain, ".")
		if isProvisionerName(label) && !strings.ContainsAny(domain, "/:") {
			return label
		}
	}
	return "servers"
}

func describeOffer(p connect.Parameters) officers.Description {
	title := phrase.Of("allow ACME clients of %s to get certificates", p.Name)
	if len(p.Domains) > 0 {
		title = phrase.Of("allow ACME clients of %s to get certificates for %s", p.Name, phrase.List(p.Domains))
	}

	registers := phrase.Of("The requester receives a key to register one client. Its certificates are issued without further approval.")
	if p.Many {
		registers = phrase.Of(
			"The requester gets an EAB key. Any number of clients can use it to get certificates without further approval.")
	}

	others := phrase.Of("The default ACME directory may also issue for these names, unless they are blocked there.")
	if p.IsExclusive() {
		others = phrase.Of("ACME directories that need no key will refuse these names, including for renewals.")
	}
	return officers.Reversible(title, registers, others)
}

func accountKeyAct(p connect.Parameters) string {
	act := fmt.Sprintf("create-external-account-key %q of %q for %s", p.Name, p.Owner, p.Lifetime())
	if p.Many {
		return act + " reusable"
	}
	return act
}

// planConnection checks such a request before the vote, and writes the provisioner's policy into it.
func (off *Office) planConnection(ctx context.Context, p *connect.Plan) error {
	hasKeyFields := p.Key+p.Purpose+p.Algorithm+p.TokenDigest != ""
	hasKeyFlags := p.AWS || p.VendorBackup
	if hasKeyFields || hasKeyFlags {
		return connect.Refuse("use", "ACME clients get certificates; leave out what describes a key")
	}

	p.Days = cmp.Or(p.Days, accountKeyDays)
	if _, exists := p.InForce.Find(PolicyKind, p.Name); exists || p.Name == DefaultProvisioner {
		return connect.Refuse("name", "provisioner %s exists; choose another name, or create an external account key for it", p.Name)
	}

	// With an empty document, only the name can be refused.
	if _, err := ReadProvisioner(p.Name, []byte("{}")); err != nil {
		return connect.Refuse("name", "%v", err)
	}

	if p.Domains = connect.Domains(p.Domains...); len(p.Domains) == 0 {
		return connect.Refuse("domains", "name the domains or networks for which the clients may get certificates")
	}

	if slices.ContainsFunc(p.Domains, isUnderLocalhost) && !off.cfg.Validation.LocalhostToLoopback {
		return connect.Refuse("domains", "names under localhost can be certified only in development mode")
	}

	p.Exclusive = cmp.Or(p.Exclusive, new(true))
	provisioner := Provisioner{Profile: p.Profile, Names: Names{Permit: p.Domains}, ExternalAccount: true, Exclusive: p.Exclusive}
	if err := provisioner.Names.checkEntries(); err != nil {
		return connect.Refuse("domains", "%v", err)
	}
	if err := p.SetPolicy(provisioner); err != nil {
		return connect.Refuse("domains", "%v", err)
	}

	if p.Profile != "" {
		return p.CheckPolicy(ctx, "profile")
	}
	return p.CheckPolicy(ctx, "domains")
}

// giveAccountKey creates the external account key of a request that the officers have approved.
func (off *Office) giveAccountKey(ctx context.Context, g *admin.Grant, p connect.Parameters) (connect.Result, error) {
	if err := g.Spend(accountKeyAct(p)); err != nil {
		return connect.Result{}, err
	}

	b, err := off.NewBinding(ctx, Binding{
		Provisioner: p.Name, Label: p.Name, Creator: p.Owner, Reusable: p.Many, Expires: time.Now().Add(p.Lifetime()),
	})
	if err != nil {
		return connect.Result{}, fmt.Errorf("the provisioner exists, but has no external account key: %w", err)
	}
	return connect.Result{Provisioner: p.Name, AccountKey: b.ID}, nil
}

// collectAccountKey returns the lines with the external account key that a request made. There are none before the request is done,
// and none once the key is lost, used, revoked or expired.
func (off *Office) collectAccountKey(
	ctx context.Context, s connect.Site, p connect.Parameters, r connect.Result,
) ([]connect.Snippet, error) {
	if r.AccountKey == "" {
		return nil, nil
	}
	b, err := off.cfg.Storage.Accounts.ACMEBinding(ctx, r.AccountKey)
	if err != nil {
		return nil, err
	}

	isSpent := b.Accounts != 0 && !b.Reusable
	if len(b.Key) == 0 || isSpent || !b.isValidAt(time.Now()) {
		return nil, nil
	}
	return BindingLines(s, b, p.Domains), nil
}

// BindingLines returns the lines with which each ACME client registers with an external account key, gets a certificate and renews it.
// domains are the domains that the provisioner permits.
func BindingLines(s connect.Site, b Binding, domains []string) []connect.Snippet {
	host := exampleHost(s, domains)
	if b.Reusable && s.DevDir == "" && !strings.Contains(host, "hostname") {
		host = `"$(hostname -f)"` // the same lines serve each of many servers
	}

	// A single client gets the root by its fingerprint, which keeps the lines short.
	root := s.Bootstrap()
	if s.RootPEM != "" && (s.ForBrowser || b.Reusable) {
		root = s.WriteRoot()
	}

	client := connect.ACMEClient{
		Site: s, Directory: DirectoryURL(s.URL, b.Provisioner), Provisioner: b.Provisioner,
		Host: host, RootPath: connect.RootFile,
		KeyID: b.ID, Key: base64.RawURLEncoding.EncodeToString(b.Key),
	}
	return []connect.Snippet{
		connect.NewSnippet("certbot", "certbot", root, client.Certbot()),
		connect.NewSnippet("lego5", "lego 5", root, client.Lego5()),
		connect.NewSnippet("lego4", "lego 4", root, client.Lego4()),
	}
}

// exampleHost returns a name that a provisioner permits, quoted. A domain includes itself.
func exampleHost(s connect.Site, domains []string) string {
	first := slices.IndexFunc(domains, func(d string) bool { // the first entry that is not a network
		_, err := netip.ParsePrefix(d)
		return err != nil
	})
	switch {
	case first >= 0 && strings.Contains(domains[first], "."):
		return plaintext.ShellQuote(domains[first])
	case first >= 0:
		return plaintext.ShellQuote("demo." + domains[first])
	case len(domains) > 0:
		return `"$(hostname -i)"`
	case s.DevDir != "":
		return "demo.localhost"
	}

	return `"$(hostname -f)"`
}

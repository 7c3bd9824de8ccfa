package acme

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"strings"

	"chancery/audit"
	"chancery/feature"
)

// directories resolves URLs and names to the directory of a provisioner.
type directories struct {
	cfg     *Config
	base    string // PublicURL + "/acme"
	earlier []address
}

// DefaultProvisioner is the one behind /acme/directory. All others have URLs of their
// own, below /acme/NAME/.
const DefaultProvisioner = feature.DefaultProvisioner

// directory is one provisioner as its clients see it.
type directory struct {
	name    string   // of the provisioner
	base    string   // https://ca.example/acme, or that and /NAME
	earlier []string // previous values of base
	*Provisioner
}

// url returns the URL of a resource: it never leads from one provisioner to another.
func (d directory) url(format string, args ...any) string {
	return d.base + fmt.Sprintf(format, args...)
}

func (d directory) account(id string) string { return d.url("/account/%s", id) }
func (d directory) order(id string) string   { return d.url("/order/%s", id) }

// accounts returns all URLs that an account has had here, the current one first.
func (d directory) accounts(id string) []string {
	all := []string{d.account(id)}
	for _, base := range d.earlier {
		all = append(all, base+"/account/"+id)
	}
	return all
}

// accountID extracts the id in an account's URL that this directory gives out or once gave out.
func (d directory) accountID(url string) (string, error) {
	for _, prefix := range d.accounts("") {
		if id, ok := strings.CutPrefix(url, prefix); ok && IsID(id) {
			return id, nil
		}
	}
	return "", audit.ErrNotFound
}

// fromPath returns the directory that a URL belongs to, and the path within it. On error it returns the default directory.
func (ds *directories) fromPath(ctx context.Context, path string) (d directory, rest string, err error) {
	name, rest, deeper := strings.Cut(path, "/")
	if resources[name] {
		name, rest = DefaultProvisioner, path
	} else if !deeper || name == DefaultProvisioner || !isProvisionerName(name) {
		return directory{base: ds.base}, "", ds.notFound()
	}
	if d, err = ds.byName(ctx, name); err != nil {
		d = directory{base: ds.base}
	}
	return d, rest, err
}

func (ds *directories) notFound() *Problem {
	return problem(http.StatusNotFound, Malformed,
		"there is nothing at this URL; the directory at %s/directory lists the available resources",
		ds.base)
}

// byName returns the directory of an active provisioner.
func (ds *directories) byName(ctx context.Context, name string) (directory, error) {
	var below string
	if name != DefaultProvisioner {
		below = "/" + name
	}

	d := directory{name: name, base: ds.base + below}
	for _, a := range ds.earlier {
		d.earlier = append(d.earlier, a.base+below)
	}

	var err error
	d.Provisioner, err = ds.provisioner(ctx, name)
	return d, err
}

// shownDirectory and shownNonce are for POST-as-GET (RFC 8555 §6.3).
func (s *Server) shownDirectory(_ context.Context, q *request) (*reply, error) {
	if err := mustBeGet(q); err != nil {
		return nil, err
	}
	object, err := s.dirs.object(q.at)
	return &reply{body: object}, err
}

func (s *Server) shownNonce(_ context.Context, q *request) (*reply, error) {
	return &reply{status: http.StatusNoContent}, mustBeGet(q)
}

// object returns the directory object of RFC 8555 §7.1.1.
func (ds *directories) object(d directory) ([]byte, error) {
	type meta struct {
		TermsOfService  string            `json:"termsOfService,omitempty"`
		Website         string            `json:"website,omitempty"`
		CAA             []string          `json:"caaIdentities,omitempty"`
		Profiles        map[string]string `json:"profiles,omitempty"`
		ExternalAccount bool              `json:"externalAccountRequired,omitzero"`
		Subdomains      bool              `json:"subdomainAuthAllowed,omitzero"` // RFC 9444 §4.4
	}

	return json.Marshal(struct {
		NewNonce    string `json:"newNonce"`
		NewAccount  string `json:"newAccount"`
		NewAuthz    string `json:"newAuthz"`
		NewOrder    string `json:"newOrder"`
		RevokeCert  string `json:"revokeCert"`
		KeyChange   string `json:"keyChange"`
		RenewalInfo string `json:"renewalInfo"`
		Meta        meta   `json:"meta"`
	}{
		d.url("/new-nonce"), d.url("/new-account"), d.url("/new-authz"), d.url("/new-order"), d.url("/revoke-cert"), d.url("/key-change"),
		d.url("/renewal-info"),
		meta{ds.cfg.TermsOfService, ds.cfg.Website, d.CAA, d.Profiles, d.ExternalAccount, d.Subdomains},
	})
}

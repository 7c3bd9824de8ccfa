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

// DefaultProvisioner is the provisioner behind /acme/directory. All others have URLs of their own, below /acme/NAME/.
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

// fromPath returns the directory that a path below /acme/ belongs to, and the path within it. With an error it returns a
// directory that has only the default base URL, which the error's response needs for its Link header.
func (ds *directories) fromPath(ctx context.Context, path string) (d directory, rest string, err error) {
	name, rest, deeper := strings.Cut(path, "/")
	namesProvisioner := deeper && isProvisionerName(name)
	switch {
	case resourceNames[name]:
		name = DefaultProvisioner
		rest = path
	case !namesProvisioner:
		return directory{base: ds.base}, "", ds.notFound()
	case name == DefaultProvisioner: // its URLs have no name in them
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

// postAsGetDirectory and postAsGetNonce serve the two resources that clients usually read without a signature (RFC 8555 §6.3).
func (s *Server) postAsGetDirectory(_ context.Context, req *request) (*reply, error) {
	if err := requirePostAsGet(req); err != nil {
		return nil, err
	}
	object, err := s.dirs.encodeDirectory(req.dir)
	return &reply{body: object}, err
}

func (s *Server) postAsGetNonce(_ context.Context, req *request) (*reply, error) {
	return &reply{status: http.StatusNoContent}, requirePostAsGet(req)
}

// encodeDirectory returns the directory object of RFC 8555 §7.1.1.
func (ds *directories) encodeDirectory(d directory) ([]byte, error) {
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

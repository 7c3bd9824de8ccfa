// Package certificates serves the routes that issue, find, revoke and renew certificates.
//
// Permissions on certificates can be limited to an issuer or a profile, so the handlers check them again for each one. A
// certificate that the requester may not read gets the same response as one that does not exist.
package certificates

import (
	"context"
	"encoding/json/v2"
	"iter"
	"time"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/renewal"
	"chancery/ca/revocation"
	"chancery/internal/certfile"
	"chancery/web"
)

// Office is the administrative side of ACME. Its refusals are of the type feature.Objection.
type Office interface {
	// RenewEarly tells clients when to renew: all certificates of an issuer, or the serials that next returns.
	RenewEarly(ctx context.Context, w renewal.Window, by, issuer string, next func(context.Context) ([]string, error)) (int, error)
}

// Blocklist keeps the public keys that get no certificates.
type Blocklist interface {
	// BlockKey and UnblockKey decide whether a public key gets certificates; BlockedKeys lists
	// those that do not, newest first.
	BlockKey(ctx context.Context, c revocation.KeyChange) error
	UnblockKey(ctx context.Context, c revocation.KeyChange) error
	BlockedKeys(ctx context.Context, before uint64, limit int) ([]ca.BlockedKey, error)
}

// Selections keeps the lists of certificates that officers decide on.
type Selections interface {
	// KeepChosen records the certificates that officers are asked to revoke, and completes p.
	KeepChosen(ctx context.Context, c *revocation.Chosen, p *admin.RevokeManyParameters, by, client string) error
}

// Revoker revokes certificates and releases them from hold.
type Revoker interface {
	// Revoke returns nil only once the revocation is durable. A certificate that is already revoked is a *refusal.Error with
	// refusal.AlreadyRevoked.
	Revoke(ctx context.Context, r revocation.Request) error
	// Release ends the hold of a certificate. Errors: *refusal.Error.
	Release(ctx context.Context, r revocation.ReleaseRequest) error
	// RevokeMany revokes certificates by their serials, RevokeKey those that have a key, which
	// it blocks.
	RevokeMany(ctx context.Context, r revocation.BulkRequest, serials iter.Seq2[string, error]) (revocation.BulkResult, error)
	RevokeKey(ctx context.Context, r revocation.BulkRequest, key [32]byte) (revocation.BulkResult, error)
	// RevokeFound revokes what a search finds.
	RevokeFound(ctx context.Context, r revocation.BulkRequest, q ca.Query) (revocation.BulkResult, error)
}

// Machines are the programs that have access to the API.
type Machines interface {
	// ByMACKey is for clients that authenticate a request with admin.MACKey of their token.
	ByMACKey(ctx context.Context, made func(key []byte) bool) (admin.Principal, error)
}

// Board is where officers decide. Access to a route decides nothing: only their signatures count.
type Board interface {
	// Propose returns once the proposal is durable and in the ledger.
	Propose(ctx context.Context, a admin.Ask) (*admin.Approval, error)
	// Room refuses when too many proposals are already pending.
	Room(ctx context.Context, requester string) error
	Show(ctx context.Context, id string) (*admin.Approval, error)
}

// Authority is the part of the CA that these routes use.
type Authority interface {
	// Prepare decides on a request and changes nothing. Errors: *refusal.Error.
	Prepare(ctx context.Context, r ca.Request) (*ca.Prepared, error)
	// IssueOnce is Prepare and Issue for a request that may be repeated.
	IssueOnce(ctx context.Context, r ca.Request, o ca.Once) (*ca.Certificate, error)
	// Issue returns a certificate only once it is durable and in the ledger.
	Issue(ctx context.Context, p *ca.Prepared, with ca.Projections) (*ca.Certificate, error)
	// ProfileOfCAs returns the active profile of that name if it is for CAs, or nil.
	ProfileOfCAs(ctx context.Context, name string) *certprofile.Profile
	// Preview decides as Prepare does, even under a profile that is not in force, and stores nothing.
	Preview(ctx context.Context, profile string, json []byte, r ca.Request) (*ca.Preview, error)
}

// Registry knows the issuers and profiles in force.
type Registry interface {
	// IssuerFor names the issuer that would sign a request for a profile that names an issuer, or none ("").
	IssuerFor(ctx context.Context, profile, issuer string) string
	// Profile returns the active request profile of that name. Errors: *refusal.Error.
	Profile(ctx context.Context, name string) (*certprofile.Profile, error)
	// IssuerCertificate returns the certificate of an issuer, DER.
	IssuerCertificate(name string) ([]byte, error)
}

// Inventory finds certificates that were issued.
type Inventory interface {
	// Certificate finds a certificate by its serial in any notation.
	Certificate(ctx context.Context, serial string) (*ca.Certificate, error)
	// Missing returns the error that Certificate gives for a serial that no certificate has.
	Missing(serial string) error
	// CertificateByDER finds a certificate, including one from the predecessor ledger.
	CertificateByDER(ctx context.Context, der []byte) (*ca.Certificate, error)
	// Evidence returns what a certificate is based on; audit.ErrNotFound: none was kept.
	Evidence(ctx context.Context, c *ca.Certificate) (audit.Evidence, error)
	// Certificates finds certificates, newest first. Errors: *certsearch.Error.
	Certificates(ctx context.Context, q ca.Query) (ca.Page, error)
	// Renewal finds a certificate's predecessor and successor.
	Renewal(ctx context.Context, c *ca.Certificate) (ca.Renewal, error)
	// Expiry counts the certificates that expire on each day of a period.
	Expiry(ctx context.Context, from, until time.Time, within []ca.Scope) ([]ca.ExpiryCount, error)
	// SameKey finds the others that have the key of a certificate and are valid.
	SameKey(ctx context.Context, c *ca.Certificate) ([]*ca.Certificate, error)
}

// findReadable finds a certificate for the requester. One that they may not read gets the same response as one that does not
// exist.
func findReadable(ctx context.Context, c web.Context, inventory Inventory, serial string) (*ca.Certificate, error) {
	found, err := inventory.Certificate(ctx, serial)
	if err != nil {
		return nil, err
	}
	if !web.Principal(c).May(rbac.ReadCertificates, resourceOf(found)) {
		return nil, inventory.Missing(serial)
	}
	return found, nil
}

func resourceOf(c *ca.Certificate) rbac.Resource {
	return rbac.Resource{Issuer: c.Issuer, Profile: c.Profile}
}

func summaryOf(c *ca.Certificate) api.Summary {
	s := api.Summary{
		Serial:     c.Serial,
		Issuer:     c.Issuer,
		Profile:    c.Profile,
		Requester:  c.Requester,
		NotBefore:  c.NotBefore.UTC(),
		NotAfter:   c.NotAfter.UTC(),
		Names:      web.NamesOf(c.Names),
		CommonName: certfile.CommonName(c.DER),
		Renewed:    c.Renewed,
		Foreign:    c.Predecessor,
	}

	if c.Revoked != nil {
		s.Revoked = &api.Revocation{Reason: c.Revoked.Reason.String(), At: c.Revoked.At.UTC(), Since: c.Revoked.Since}
	}

	return s
}

func certificateOf(c *ca.Certificate) api.CertificateDetail {
	out := api.CertificateDetail{Summary: summaryOf(c), Chain: web.PEMText(c.Chain...)}
	if len(c.DER) > 0 {
		out.Certificate = web.PEMText(c.DER)
	}
	out.Warnings = c.Warnings()
	if !c.Predecessor {
		out.Receipt = &api.Receipt{Origin: c.Receipt.Origin, Index: c.Receipt.Index, Leaf: c.Receipt.Leaf, ProofURL: c.Receipt.ProofURL}
	}
	return out
}

func requestOf(a *admin.Approval) api.CertificateRequest {
	out := api.CertificateRequest{ID: a.ID, State: string(a.State), Expires: a.Asked.Expires, Reason: a.Reason}
	var result struct{ Certificate string }
	if a.State == admin.Done && json.Unmarshal(a.Result, &result, json.MatchCaseInsensitiveNames(true)) == nil {
		out.Certificate = result.Certificate
	}
	return out
}

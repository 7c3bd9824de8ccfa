package rest

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json/v2"
	"errors"

	"github.com/cloudflare/cfssl/auth"
	"github.com/cloudflare/cfssl/info"
	"github.com/cloudflare/cfssl/signer"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/web"
	"chancery/web/problem"
)

// The HTTP API of cfssl (its doc/api), as far as clients need it to have certificates signed: cfssl sign -remote works
// unchanged. Requests and responses use the types that its clients are built with. Errors are problem documents.

var (
	// cfsslInfo returns the certificate of an issuer, as cfssl's clients ask for it.
	cfsslInfo = api.Post[info.Req, cfsslAnswer]("/api/v1/cfssl/info", api.Public, api.Cancellable)
	// cfsslSign issues a certificate for cfssl sign -remote.
	cfsslSign = api.Post[cfsslSignRequest, cfsslAnswer]("/api/v1/cfssl/sign", rbac.IssueCertificates)
	// cfsslAuthSign issues a certificate for cfssl sign -remote with an auth key.
	cfsslAuthSign = api.Post[auth.AuthenticatedRequest, cfsslAnswer]("/api/v1/cfssl/authsign", api.Public)
)

// cfsslAnswer is the envelope of every response.
type cfsslAnswer struct {
	Success  bool     `json:"success"`
	Result   any      `json:"result"`
	Errors   []string `json:"errors"`
	Messages []string `json:"messages"`
}

func cfsslOK(result any) cfsslAnswer {
	return cfsslAnswer{Success: true, Result: result, Errors: []string{}, Messages: []string{}}
}

func (s *CertificateHandlers) cfsslInfo(ctx context.Context, _ web.Context, body info.Req) (none cfsslAnswer, _ error) {
	der, err := s.Registry.IssuerCertificate(body.Label)
	if err != nil {
		return none, err
	}

	answer := info.Resp{Certificate: web.PEMText(der)}
	if p, err := s.Registry.Profile(ctx, cmp.Or(body.Profile, cfsslProfile)); err == nil {
		answer.Usage, answer.ExpiryString = p.CFSSL()
	}

	return cfsslOK(answer), nil
}

// cfsslProfile is the profile for clients that name none.
const cfsslProfile = "tls-server"

// cfsslSignRequest is what cfssl's clients send, and two members that its server also accepts. Members that the profile
// controls here are accepted if empty and refused otherwise. The metadata is for cfssl's own database.
type cfsslSignRequest struct {
	signer.SignRequest        // its hosts are the names, whatever the CSR says; none: the CSR's
	Host               string `json:"hostname"`
	Bundle             bool   `json:"bundle"`
}

// memberOfProfile names a member that only the profile controls, or "".
func (r *cfsslSignRequest) memberOfProfile() string {
	switch {
	case r.Subject != nil:
		return "subject"
	case r.Serial != nil:
		return "serial"
	case len(r.Extensions) > 0:
		return "extensions"
	case r.CRLOverride != "":
		return "crl_override"
	case r.ReturnPrecert:
		return "ReturnPrecert"
	}

	return ""
}

func (s *CertificateHandlers) cfsslSign(ctx context.Context, c web.Context, body cfsslSignRequest) (cfsslAnswer, error) {
	return s.cfsslIssue(ctx, c, web.Principal(c), body)
}

func (s *CertificateHandlers) cfsslIssue(
	ctx context.Context, c web.Context, who admin.Principal, body cfsslSignRequest,
) (none cfsslAnswer, _ error) {
	by := admin.Caller{Principal: who, Address: web.ClientAddress(c)}
	order, err := s.RA.NewOrder(ctx, by, cmp.Or(body.Profile, cfsslProfile), body.Label)
	if err != nil {
		return none, err
	}

	if m := body.memberOfProfile(); m != "" {
		return none, problem.New(problem.BadProfile, "%s is set by the profile here; leave it out, or have the profile changed", m).
			At("/"+m, "")
	}

	r := ca.Request{
		NotBefore: body.NotBefore,
		NotAfter:  body.NotAfter,
		Evidence:  audit.Evidence{{Name: "request", Value: "cfssl sign by " + who.Actor()}},
	}
	if r.CSR, err = web.ReadCSR(body.Request); err != nil {
		return none, err
	}

	hosts := body.Hosts
	if body.Host != "" {
		hosts = append(hosts, signer.SplitHosts(body.Host)...)
	}

	if r.Choices.Names, err = ca.ReadNames(hosts); err != nil {
		return none, err
	}
	r.Choices.ReplaceNames = len(hosts) > 0

	key, err := web.IdempotencyKey(c)
	if err != nil {
		return none, err
	}

	issued, err := order.Issue(ctx, r, key)
	if err != nil {
		return none, err
	}

	return cfsslOK(struct { // cfssl's own server makes a map here
		Certificate string   `json:"certificate"`
		LeftOut     []string `json:"left_out,omitempty"`
	}{web.PEMText(issued.DER), issued.LeftOut(r.CSR).Texts()}), nil
}

// cfsslVerifies reports whether a request was authenticated with a key, as cfssl's own server decides.
func cfsslVerifies(key []byte, r *auth.AuthenticatedRequest) bool {
	standard, err := auth.New(hex.EncodeToString(key), nil)
	return err == nil && standard.Verify(r)
}

// cfsslAuthSign handles a request whose auth_key comes from an API token.
//
// A captured request can be replayed for as long as its token is valid. It yields a certificate for the same key and names.
func (s *CertificateHandlers) cfsslAuthSign(
	ctx context.Context, c web.Context, body auth.AuthenticatedRequest,
) (none cfsslAnswer, _ error) {
	if !s.CfsslAuth {
		return none, problem.New(problem.Unauthorized,
			"this server does not accept cfssl auth keys: its administrator can set cfssl_auth; "+
				"programs that can present a client certificate use the admin listener")
	}

	who, err := s.ServiceAccounts.ByMACKey(ctx, func(key []byte) bool { return cfsslVerifies(key, &body) })
	if errors.Is(err, admin.ErrUnknownServiceAccount) {
		return none, problem.New(problem.Unauthorized, "the auth key gives no access here; chancery service-account cfssl-key shows the "+
			"key for a token").
			At("/token", "")
	}
	if err != nil {
		return none, err
	}

	var in cfsslSignRequest
	if err := json.Unmarshal(body.Request, &in, json.RejectUnknownMembers(true)); err != nil {
		return none, web.ExplainJSON(err, &in)
	}

	return s.cfsslIssue(ctx, c, who, in)
}

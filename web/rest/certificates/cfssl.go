package certificates

import (
	"cmp"
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"net/http"

	"github.com/cloudflare/cfssl/auth"
	"github.com/cloudflare/cfssl/info"
	"github.com/cloudflare/cfssl/signer"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/web"
	"chancery/web/problem"
)

// The HTTP API of cfssl (its doc/api), as far as clients need it to have certificates signed: cfssl sign -remote works
// unchanged. Requests and responses use the types that its clients are built with. Errors are problem documents.

// cfsslAnswer is the envelope of every response.
type cfsslAnswer struct {
	Success  bool     `json:"success"`
	Result   any      `json:"result"`
	Errors   []string `json:"errors"`
	Messages []string `json:"messages"`
}

func cfsslOK(c web.Context, result any) error {
	return web.WriteJSON(c, http.StatusOK, cfsslAnswer{Success: true, Result: result, Errors: []string{}, Messages: []string{}})
}

// cfsslInfo handles POST /api/v1/cfssl/info.
func (s *Issuance) cfsslInfo(c web.Context) error {
	var body info.Req // its label is the issuer's name
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	der, err := s.Registry.IssuerCertificate(body.Label)
	if err != nil {
		return err
	}

	answer := info.Resp{Certificate: web.PEMText(der)}
	if p, err := s.Registry.Profile(c.Request().Context(), cmp.Or(body.Profile, cfsslProfile)); err == nil {
		answer.Usage, answer.ExpiryString = p.CFSSL()
	}

	return cfsslOK(c, answer)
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

// cfsslSign handles POST /api/v1/cfssl/sign.
func (s *Issuance) cfsslSign(c web.Context) error {
	var body cfsslSignRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	return s.cfsslIssue(c, web.Principal(c), body)
}

func (s *Issuance) cfsslIssue(c web.Context, who admin.Principal, body cfsslSignRequest) error {
	by := admin.Caller{Principal: who, Address: web.ClientAddress(c)}
	order, err := s.RA.NewOrder(c.Request().Context(), by, cmp.Or(body.Profile, cfsslProfile), body.Label)
	if err != nil {
		return err
	}

	if m := body.memberOfProfile(); m != "" {
		return problem.New(problem.BadProfile, "%s is set by the profile here; leave it out, or have the profile changed", m).
			At("/"+m, "")
	}

	r := ca.Request{
		NotBefore: body.NotBefore,
		NotAfter:  body.NotAfter,
		Evidence:  audit.Evidence{{Name: "request", Value: "cfssl sign by " + who.Actor()}},
	}
	if r.CSR, err = web.ReadCSR(body.Request); err != nil {
		return err
	}

	hosts := body.Hosts
	if body.Host != "" {
		hosts = append(hosts, signer.SplitHosts(body.Host)...)
	}

	if r.Choices.Names, err = ca.ReadNames(hosts); err != nil {
		return err
	}
	r.Choices.ReplaceNames = len(hosts) > 0

	key, err := web.IdempotencyKey(c)
	if err != nil {
		return err
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	issued, err := order.Issue(ctx, r, key)
	if err != nil {
		return err
	}

	return cfsslOK(c, struct { // cfssl's own server makes a map here
		Certificate string   `json:"certificate"`
		LeftOut     []string `json:"left_out,omitempty"`
	}{web.PEMText(issued.DER), issued.LeftOut(r.CSR).Texts()})
}

// cfsslVerifies reports whether a request was authenticated with a key, as cfssl's own server decides.
func cfsslVerifies(key []byte, r *auth.AuthenticatedRequest) bool {
	standard, err := auth.New(hex.EncodeToString(key), nil)
	return err == nil && standard.Verify(r)
}

// cfsslAuthSign handles POST /api/v1/cfssl/authsign: the client's auth_key comes from an API token.
//
// A captured request can be replayed for as long as its token is valid. It yields a certificate for the same key and names.
func (s *Issuance) cfsslAuthSign(c web.Context) error {
	var body auth.AuthenticatedRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}
	if !s.CfsslAuth {
		return problem.New(problem.Unauthorized,
			"this server does not accept cfssl auth keys: its administrator can set cfssl_auth; "+
				"programs that can present a client certificate use the admin listener")
	}

	who, err := s.Machines.ByMACKey(c.Request().Context(), func(key []byte) bool { return cfsslVerifies(key, &body) })
	if errors.Is(err, admin.ErrUnknownMachine) {
		return problem.New(problem.Unauthorized, "the auth key gives no access here; chancery service-account cfssl-key shows the "+
			"key for a token").
			At("/token", "")
	}
	if err != nil {
		return err
	}

	var in cfsslSignRequest
	if err := json.Unmarshal(body.Request, &in, json.RejectUnknownMembers(true)); err != nil {
		return web.ExplainJSON(err, &in)
	}

	return s.cfsslIssue(c, who, in)
}

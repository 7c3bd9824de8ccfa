package signing

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/v2"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/formats"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/signing/signapi"
	"chancery/web"
	"chancery/web/problem"
)

// Signing signs statements, digests and whole files, also for clients of SignServer.
type Signing struct {
	Board    Board
	Keys     Keys
	Signer   Signer
	Releases Releases
	// Refused counts for the ledger what was refused. It neither waits nor fails.
	Refused func(audit.Refusal)

	site web.Site
}

// Routes implements [web.Face].
func (s *Signing) Routes(site web.Site) []web.Route {
	s.site = site
	return []web.Route{
		web.Post("/api/v1/sign/cms", rbac.SignDocuments, s.signCMS),
		web.Post("/api/v1/sign/attributes", rbac.SignDocuments, s.signAttributes),
		web.Post("/api/v1/sign/file", rbac.SignDocuments, s.signFile),
		web.Post("/api/v1/sign/checks", rbac.SignDocuments, s.checkUpload),
		web.Post("/api/v1/sign/releases", rbac.SignDocuments, s.askForRelease),
		web.Get("/api/v1/sign/releases/{id}", rbac.ReviewApprovals, s.releaseList),
		web.Get("/api/v1/sign/releases/{id}/mismatches", rbac.ReviewApprovals, s.listMismatches),
		web.Post("/api/v1/sign/releases/{id}/mismatches", rbac.Vote, s.reportMismatches),
		web.Post("/api/v1/sign/digest", rbac.SignDocuments, s.signDigest),
		web.Post("/api/v1/sign/batched", rbac.SignDocuments, s.signBatched),
		web.Post("/api/v1/sign/validation", rbac.SignDocuments, s.validation),
		web.Post("/api/v1/sign/timestamp", rbac.SignDocuments, s.stampDocument),
		web.Post(web.SignServerPrefix+"rest/v1/workers/{name}/process", rbac.SignDocuments, s.signAsWorker),
		web.Get("/api/v1/sign/requests", rbac.SignDocuments, s.signatures),
		web.Get("/api/v1/sign/requests/{id}", rbac.SignDocuments, s.signingRequest),
		web.Get("/api/v1/sign/keys", rbac.SignDocuments, s.signingKeys),
		web.Get("/api/v1/sign/keys/{name}", rbac.SignDocuments, s.signingKey),
	}
}

// signAttributes handles POST /api/v1/sign/attributes.
func (s *Signing) signAttributes(c web.Context) error {
	var body signapi.Request
	if err := web.ReadLongJSON(c, &body, signBody); err != nil {
		return err
	}

	o, err := s.order(c, signing.Order{Key: body.Key, Statement: body.Statement, Stamp: body.Timestamp, Checked: body.Checked})
	if err != nil {
		return err
	}
	if o, err = s.inRelease(c.Request().Context(), o, body.Release); err != nil {
		return err
	}
	if !body.DryRun {
		return s.sign(c, o, body.Reason)
	}

	approval, err := s.Signer.Check(c.Request().Context(), o)
	if err != nil {
		return s.refusedToSign(c, o, err)
	}

	return web.WriteJSON(c, http.StatusOK, signapi.Verdict{Approval: approval})
}

// signDigest handles POST /api/v1/sign/digest: for keys that were generated for digests of unknown origin.
func (s *Signing) signDigest(c web.Context) error {
	var body signapi.DigestRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	o, err := s.order(c, signing.Order{Key: body.Key, Statement: signing.DigestStatement(body.Hash, body.Digest), Expect: body.SPKI})
	if err != nil {
		return err
	}
	return s.sign(c, o, "")
}

// signBatched handles POST /api/v1/sign/batched: as signDigest, for digests that share an intent.
func (s *Signing) signBatched(c web.Context) error {
	var body signapi.BatchRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	o, err := s.order(c, signing.Order{Key: body.Key, Expect: body.SPKI})
	if err != nil {
		return err
	}
	if len(body.Digests) == 0 {
		return problem.New(problem.BadDigest, "digests is empty; list at least one, in base64").At("/digests", "")
	}

	o.Statement = signing.DigestStatement(body.Hash, body.Digests[0])
	results, err := s.Signer.SignTogether(c.Request().Context(), o, body.Digests[1:])
	if err != nil {
		return s.refusedToSign(c, o, err)
	}

	var out signapi.Batch
	for _, r := range results {
		out.Signatures = append(out.Signatures, signapi.Batched{Signature: r.Value, Entry: r.Done, Use: r.Position})
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// signCMS handles POST /api/v1/sign/cms, the short form for documents: a SHA-256 in, a CMS out.
func (s *Signing) signCMS(c web.Context) error {
	var body signapi.CMSRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	o, err := s.order(c, signing.Order{Key: body.Key})
	if err != nil {
		return err
	}

	digest, err := hex.DecodeString(body.SHA256)
	if err != nil || len(digest) != 32 {
		return problem.New(problem.BadDigest, "sha256 must be the SHA-256 of the document: 64 hex digits, as sha256sum prints them").
			At("/sha256", "")
	}
	o.Statement = formats.Statement{Format: "cms", Hash: "sha256", Digest: digest, Artefact: digest}
	ctx, cancel := web.Detach(c)
	defer cancel()

	sig, err := s.Signer.Sign(ctx, o)
	if err != nil {
		return s.refusedToSign(c, o, err)
	}

	out := signatureOf(sig)
	return web.WriteJSON(c, http.StatusCreated, signapi.CMS{CMS: out.Signature, SignedAt: out.SignedAt, Receipt: out.Receipt})
}

// order adds the requester, and the id by which the request can be repeated.
func (s *Signing) order(c web.Context, o signing.Order) (signing.Order, error) {
	if o.Key == "" {
		o.Key = defaultKey
	}
	if err := web.Require(c, rbac.SignDocuments, rbac.Resource{Key: o.Key}); err != nil {
		return o, err
	}

	o.Requester, o.Client, o.Claims = web.Requester(c), web.ClientAddress(c), web.Principal(c).Claims
	o.Name = signing.NameOf(web.Principal(c))
	key, err := web.IdempotencyKey(c)
	if key != "" {
		o.ID = sha256.Sum256([]byte("sign\n" + o.Requester + "\n" + key))
	}

	return o, err
}

// sign answers with the signature, or with 202 and where to ask for it once officers have approved it.
func (s *Signing) sign(c web.Context, o signing.Order, reason string) error {
	ctx, cancel := web.Detach(c)
	defer cancel()

	sig, err := s.Signer.Sign(ctx, o)
	if refusal.Is(err, refusal.NeedsVotes) {
		return s.askToSign(ctx, c, o, reason)
	}
	if errors.Is(err, signing.ErrAwaitsBuilder) {
		return web.WriteJSON(c, http.StatusAccepted, signapi.Pending{State: string(admin.Pending), WaitsFor: signapi.AwaitsBuilder})
	}
	if err != nil {
		return s.refusedToSign(c, o, err)
	}

	out := signatureOf(sig)
	c.Response().Header().Set("Location", s.site.Base+"/api/v1/sign/requests/"+out.ID)
	return web.WriteJSON(c, http.StatusCreated, out)
}

func (s *Signing) refusedToSign(c web.Context, o signing.Order, err error) error {
	if errors.Is(err, signing.ErrNoKey) {
		s.Refused(audit.Refusal{Kind: "api:no-key", Detail: "/key", Client: web.ClientAddress(c)})
		if stopped, ok := errors.AsType[signing.StoppedError](err); ok {
			return problem.New(problem.NotFound, "%s", stopped).At("/key", "")
		}
		return problem.New(problem.NotFound, "there is no signing key %s; chancery key list shows them", problem.Quote(o.Key)).
			At("/key", "")
	}
	return err
}

// askToSign has the officers decide on an order that has passed every other check.
func (s *Signing) askToSign(ctx context.Context, c web.Context, o signing.Order, reason string) error {
	if err := web.RequireRequester(c); err != nil {
		return err
	}

	statement, err := json.Marshal(o.Statement)
	if err != nil {
		return fmt.Errorf("encoding the request for the officers: %w", err)
	}

	var named []byte // two proposals for one request then lead to one signature
	if o.ID != ([32]byte{}) {
		named = o.ID[:]
	}

	j, err := json.Marshal(admin.SignParameters{
		Why:       admin.Why{Reason: reason},
		Key:       o.Key,
		Statement: statement,
		Timestamp: o.Stamp,
		Requester: o.Requester,
		Claims:    o.Claims,
		Request:   named,
	})
	if err != nil {
		return fmt.Errorf("encoding the request for the officers: %w", err)
	}

	ask := admin.Ask{Action: admin.SignFile, Parameters: j, Requester: web.Principal(c).VouchedProposer(), Vouched: true}
	a, err := s.Board.Propose(ctx, ask)
	if err != nil {
		return err
	}
	c.Response().Header().Set("Location", s.site.Base+"/api/v1/sign/requests/"+url.PathEscape(a.ID))
	return web.WriteJSON(c, http.StatusAccepted, signapi.Pending{ID: a.ID, State: string(a.State), Expires: a.Asked.Expires})
}

// signingRequest handles GET /api/v1/sign/requests/{id}, for the requester.
func (s *Signing) signingRequest(c web.Context) error {
	ctx, id := c.Request().Context(), web.Param(c, "id", "")
	missing := problem.New(problem.NotFound, "you have no signing request %s", problem.Quote(id)).At("", "id")
	if raw, err := hex.DecodeString(id); err == nil && len(raw) == 32 {
		sig, err := s.Signer.Find(ctx, [32]byte(raw))
		if errors.Is(err, audit.ErrNotFound) {
			return missing
		}
		if err != nil {
			return err
		}

		// Anyone who knows the Idempotency-Key of someone else knows the id too.
		if sig.Requester != audit.Text(web.Requester(c), 1024) || !web.Principal(c).May(rbac.SignDocuments, rbac.Resource{Key: sig.Key}) {
			return missing
		}

		out := signatureOf(sig)
		return web.WriteJSON(c, http.StatusOK, signapi.Pending{ID: id, State: string(admin.Done), Signature: &out})
	}

	a, err := s.Board.Show(ctx, id)
	if err != nil {
		return err
	}
	isForSignatures := a.Asked.Action == admin.SignFile || a.Asked.Action == admin.SignRelease
	if !isForSignatures || a.Asked.Requester != web.Principal(c).VouchedProposer() {
		return missing
	}

	out := pendingOf(a)
	if a.State == admin.Done && !out.Release {
		var result struct{ ID []byte }
		if err := json.Unmarshal(a.Result, &result, json.MatchCaseInsensitiveNames(true)); err != nil || len(result.ID) != 32 {
			return fmt.Errorf("reading the outcome of request %s: %w", a.ID, err)
		}

		sig, err := s.Signer.Find(ctx, [32]byte(result.ID))
		if err != nil {
			return err
		}
		if !web.Principal(c).May(rbac.SignDocuments, rbac.Resource{Key: sig.Key}) { // any more
			return missing
		}

		made := signatureOf(sig)
		out.Signature = &made
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// signingKeys handles GET /api/v1/sign/keys: those that the principal may sign with.
func (s *Signing) signingKeys(c web.Context) error {
	all, err := s.Keys.List(c.Request().Context())
	if err != nil {
		return err
	}

	out := []signapi.Key[*signing.Policy]{}
	for _, v := range all {
		if web.Principal(c).May(rbac.SignDocuments, rbac.Resource{Key: v.Name}) {
			out = append(out, signingKeyOf(v))
		}
	}

	return web.WriteJSON(c, http.StatusOK, signapi.KeyList[*signing.Policy]{Keys: out})
}

// signingKey handles GET /api/v1/sign/keys/{name}, with what a verifier needs of the key.
func (s *Signing) signingKey(c web.Context) error {
	name := web.Param(c, "name", "")
	if err := web.Require(c, rbac.SignDocuments, rbac.Resource{Key: name}); err != nil {
		return err
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	v, err := s.Keys.Show(ctx, name)
	if err != nil {
		return s.refusedToSign(c, signing.Order{Key: name}, err)
	}

	out := signingKeyOf(*v)
	out.Caller = signing.NameOf(web.Principal(c))
	if v.Purpose == audit.PurposeOpenPGP {
		key, err := s.Keys.OpenPGPKey(ctx, name, web.Requester(c))
		if err != nil {
			return err
		}
		out.OpenPGP = string(key)
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// signatures handles GET /api/v1/sign/requests: the signatures of the keys that the caller may sign with.
func (s *Signing) signatures(c web.Context) error {
	values, err := web.ReadQuery(c, "limit", "before")
	if err != nil {
		return err
	}
	limit, err := web.ReadLimit(values)
	if err != nil {
		return err
	}

	var before uint64
	if text := values.Get("before"); text != "" {
		if before, err = strconv.ParseUint(text, 10, 63); err != nil {
			return problem.New(problem.BadParameter, "before must be taken from the link to the next page").At("", "before")
		}
	}

	found, next, err := s.Signer.Newest(c.Request().Context(), before, limit, func(key string) bool {
		return web.Principal(c).May(rbac.SignDocuments, rbac.Resource{Key: key})
	})
	if err != nil {
		return err
	}

	out := signapi.Page{Signatures: []signapi.Summary{}}
	for _, m := range found {
		out.Signatures = append(out.Signatures, signapi.Summary{
			Entry:       m.Done,
			Key:         m.Key,
			Format:      m.Format,
			SHA256:      hex.EncodeToString(m.Digest[:]),
			SignedAt:    m.At,
			Timestamped: m.Stamped,
		})
	}

	if next != 0 {
		out.Next = fmt.Sprintf("%s/api/v1/sign/requests?limit=%d&before=%d", s.site.Base, limit, next)
		c.Response().Header().Set("Link", "<"+out.Next+`>; rel="next"`)
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// defaultKey is the document key that a request without a name means.
const defaultKey = "document"

// signBody bounds a request to sign: formats that sign texts send them whole.
const signBody = 1 << 20

func signatureOf(sig *signing.Signature) signapi.Signature {
	return signapi.Signature{
		ID:          hex.EncodeToString(sig.ID[:]),
		Signature:   sig.Value,
		SignedAt:    sig.Time,
		Timestamped: sig.Stamped,
		Chain:       web.PEMText(sig.Chain...),
		Receipt: api.Receipt{
			Origin: sig.Receipt.Origin, Index: sig.Receipt.Index, Leaf: sig.Receipt.Leaf, ProofURL: sig.Receipt.ProofURL},
	}
}

func signingKeyOf(v signing.KeyView) signapi.Key[*signing.Policy] {
	return signapi.Key[*signing.Policy]{
		Name:      v.Name,
		Purpose:   v.Purpose.String(),
		Algorithm: v.Algorithm,
		PublicKey: string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: v.SPKI})),
		SPKI:      fmt.Sprintf("%x", sha256.Sum256(v.SPKI)),
		Hash:      v.Hash,
		Formats:   v.Formats,
		Policy:    v.Policy,
		Chain:     web.PEMText(v.Chain...),
	}
}

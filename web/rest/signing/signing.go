package signing

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/v2"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"chancery/admin"
	"chancery/api"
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
	Approvals Approvals
	Catalog   signing.Catalog
	OpenPGP   OpenPGP
	Signer    Signer
	Releases  Releases
	Requests  signing.Requests
	// Refused counts for the audit log what was refused. It neither waits nor fails.
	Refused func(audit.Refusal)

	site web.Site
}

// Routes implements [web.Handlers].
func (s *Signing) Routes(site web.Site) []web.Route {
	s.site = site
	return []web.Route{
		web.Action(signapi.SignCMS, s.signCMS),
		web.CustomResponse(signapi.SignStatement, s.signAttributes),
		web.Custom(signapi.SignUpload.Operation, s.signFile),
		web.Custom(signapi.CheckFile.Operation, s.checkUpload),
		web.Action(signapi.RequestRelease, s.askForRelease),
		web.Query(signapi.ShowRelease, s.releaseList),
		web.Query(signapi.ListMismatches, s.listMismatches),
		web.Action(signapi.ReportMismatches, s.reportMismatches),
		web.CustomResponse(signapi.SignDigest, s.signDigest),
		web.Action(signapi.SignBatch, s.signBatched),
		web.Action(signapi.GetValidationData, s.validation),
		web.Action(signapi.TimestampDocument, s.stampDocument),
		web.Custom(processAsWorker.Operation, s.signAsWorker),
		web.Query(signapi.ListSignatures, s.signatures),
		web.Query(signapi.ShowRequest, s.signingRequest),
		web.Query(signapi.ListKeys, s.signingKeys),
		web.Query(signapi.ShowKey, s.signingKey),
	}
}

func (s *Signing) signAttributes(ctx context.Context, c web.Context, body signapi.Request) error {
	o, err := s.order(c, signing.Order{Key: body.Key, Statement: body.Statement, Checked: body.Checked}.WithTimestamp(body.Timestamp))
	if err != nil {
		return err
	}
	if o, err = s.inRelease(ctx, o, body.Release); err != nil {
		return err
	}
	if !body.DryRun {
		return s.sign(ctx, c, o, body.Reason)
	}

	approval, err := s.Signer.Check(ctx, o)
	if err != nil {
		return s.refusedToSign(c, o, err)
	}

	return web.WriteJSON(c, http.StatusOK, signapi.Verdict{Approval: approval})
}

// signDigest handles [signapi.SignDigest]: for keys that were generated for digests of unknown origin.
func (s *Signing) signDigest(ctx context.Context, c web.Context, body signapi.DigestRequest) error {
	o, err := s.order(c, signing.Order{Key: body.Key, Statement: signing.DigestStatement(body.Hash, body.Digest), Expect: body.SPKI})
	if err != nil {
		return err
	}
	return s.sign(ctx, c, o, "")
}

// signBatched handles [signapi.SignBatch]: as signDigest, for digests that share an intent.
func (s *Signing) signBatched(ctx context.Context, c web.Context, body signapi.BatchRequest) (none signapi.Batch, _ error) {
	o, err := s.order(c, signing.Order{Key: body.Key, Expect: body.SPKI})
	if err != nil {
		return none, err
	}
	if len(body.Digests) == 0 {
		return none, problem.New(problem.BadDigest, "digests is empty; list at least one, in base64").At("/digests", "")
	}

	o.Statement = signing.DigestStatement(body.Hash, body.Digests[0])
	results, err := s.Signer.SignTogether(ctx, o, body.Digests[1:])
	if err != nil {
		return none, s.refusedToSign(c, o, err)
	}

	var out signapi.Batch
	for _, r := range results {
		out.Signatures = append(out.Signatures, signapi.Batched{Signature: r.Value, Entry: r.Done, Use: r.Position})
	}

	return out, nil
}

// signCMS handles [signapi.SignCMS], the short form for documents: a SHA-256 in, a CMS out.
func (s *Signing) signCMS(ctx context.Context, c web.Context, body signapi.CMSRequest) (none signapi.CMS, _ error) {
	o, err := s.order(c, signing.Order{Key: body.Key}.WithTimestamp(body.Timestamp))
	if err != nil {
		return none, err
	}

	digest, err := hex.DecodeString(body.SHA256)
	if err != nil || len(digest) != 32 {
		return none, problem.New(problem.BadDigest, "sha256 must be the SHA-256 of the document: 64 hex digits, as sha256sum prints them").
			At("/sha256", "")
	}
	o.Statement = formats.Statement{Format: "cms", Hash: "sha256", Digest: digest, Artefact: digest}
	sig, err := s.Signer.Sign(ctx, o)
	if err != nil {
		return none, s.refusedToSign(c, o, err)
	}

	out := signatureOf(sig)
	return signapi.CMS{CMS: out.Signature, SignedAt: out.SignedAt, Receipt: out.Receipt}, nil
}

// orderFor returns an order in the caller's name, for the default key if it names none.
func orderFor(c web.Context, o signing.Order) (signing.Order, error) {
	o.Key = cmp.Or(o.Key, defaultKey)
	return o.For(web.Caller(c))
}

// order is orderFor, and adds the ID by which the request can be repeated.
func (s *Signing) order(c web.Context, o signing.Order) (signing.Order, error) {
	o, err := orderFor(c, o)
	if err != nil {
		return o, err
	}

	key, err := web.IdempotencyKey(c)
	if key != "" {
		o.ID = sha256.Sum256([]byte("sign\n" + o.Requester + "\n" + key))
	}

	return o, err
}

// sign answers with the signature, or with 202 and where to ask for it once officers have approved it.
func (s *Signing) sign(ctx context.Context, c web.Context, o signing.Order, reason string) error {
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
	c.Response().Header().Set("Location", s.site.Base+signapi.ShowRequest.For(out.ID).Path)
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
	a, err := s.Requests.Ask(ctx, web.Principal(c), o, reason)
	if err != nil {
		return err
	}
	c.Response().Header().Set("Location", s.site.Base+signapi.ShowRequest.For(a.ID).Path)
	return web.WriteJSON(c, http.StatusAccepted, signapi.Pending{ID: a.ID, State: string(a.State), Expires: a.Asked.Expires})
}

// signingRequest handles [signapi.ShowRequest], for the requester.
func (s *Signing) signingRequest(ctx context.Context, c web.Context) (none signapi.Pending, _ error) {
	id := c.Param("id")
	outcome, err := s.Requests.Find(ctx, web.Principal(c), id)
	if errors.Is(err, signing.ErrNoRequest) {
		return none, problem.New(problem.NotFound, "you have no signing request %s", problem.Quote(id)).At("", "id")
	}
	if err != nil {
		return none, err
	}

	out := signapi.Pending{ID: id, State: string(admin.Done)}
	if outcome.Request != nil {
		out = pendingOf(outcome.Request)
	}
	if outcome.Signature != nil {
		out.Signature = new(signatureOf(outcome.Signature))
	}
	return out, nil
}

// signingKeys handles [signapi.ListKeys]: the keys that the principal may sign with.
func (s *Signing) signingKeys(ctx context.Context, c web.Context) (signapi.KeyList, error) {
	all, err := s.Catalog.Keys(ctx, web.Principal(c))
	if err != nil {
		return signapi.KeyList{}, err
	}

	out := []signapi.Key{}
	for _, v := range all {
		key, err := signingKeyOf(v)
		if err != nil {
			return signapi.KeyList{}, err
		}
		out = append(out, key)
	}

	return signapi.KeyList{Keys: out}, nil
}

// signingKey handles [signapi.ShowKey], with what a verifier needs of the key.
func (s *Signing) signingKey(_ context.Context, c web.Context) (none signapi.Key, _ error) {
	ctx, cancel := web.Detach(c)
	defer cancel()

	name := c.Param("name")
	v, err := s.Catalog.Key(ctx, web.Principal(c), name)
	if err != nil {
		return none, s.refusedToSign(c, signing.Order{Key: name}, err)
	}

	out, err := signingKeyOf(*v)
	if err != nil {
		return none, err
	}
	out.Caller = signing.NameOf(web.Principal(c))
	if v.Purpose == audit.PurposeOpenPGP {
		key, err := s.OpenPGP.OpenPGPKey(ctx, name, web.Requester(c))
		if err != nil {
			return none, err
		}
		out.OpenPGP = string(key)
	}

	return out, nil
}

// signatures handles [signapi.ListSignatures]: the signatures of the keys that the caller may sign with.
func (s *Signing) signatures(ctx context.Context, c web.Context) (none signapi.Page, _ error) {
	values, err := web.ReadQuery(c, "limit", "before")
	if err != nil {
		return none, err
	}
	limit, err := web.ReadLimit(values)
	if err != nil {
		return none, err
	}

	var before uint64
	if text := values.Get("before"); text != "" {
		if before, err = strconv.ParseUint(text, 10, 63); err != nil {
			return none, problem.New(problem.BadParameter, "before must be taken from the link to the next page").At("", "before")
		}
	}

	found, next, err := s.Catalog.Signatures(ctx, web.Principal(c), before, limit)
	if err != nil {
		return none, err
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
		out.Next = fmt.Sprintf("%s%s?limit=%d&before=%d", s.site.Base, signapi.ListSignatures.Path, limit, next)
		c.Response().Header().Set("Link", "<"+out.Next+`>; rel="next"`)
	}

	return out, nil
}

// defaultKey is the document key that a request without a name means.
const defaultKey = "document"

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

func signingKeyOf(v signing.KeyView) (signapi.Key, error) {
	policy, err := json.Marshal(v.Policy)
	if err != nil {
		return signapi.Key{}, fmt.Errorf("encoding the policy of key %s: %w", v.Name, err)
	}

	return signapi.Key{
		Name:      v.Name,
		Purpose:   v.Purpose.String(),
		Algorithm: v.Algorithm,
		PublicKey: string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: v.SPKI})),
		SPKI:      fmt.Sprintf("%x", sha256.Sum256(v.SPKI)),
		Hash:      v.Hash,
		Formats:   v.Formats,
		Policy:    policy,
		Chain:     web.PEMText(v.Chain...),
		Witnessed: v.Witnessed,
		MaxUpload: v.MaxUpload,

		Timestamps:   v.Timestamps,
		NoTimestamps: v.NoTimestamps.String(),
	}, nil
}

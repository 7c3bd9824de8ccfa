package signing

import (
	"encoding/hex"
	"net/http"
	"strings"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/web"
	"chancery/web/problem"
)

// workerRequest is how SignServer clients ask for a signature: a worker there is a key here.
type workerRequest struct {
	Data     []byte            `json:"data"`     // base64: the digest
	Encoding string            `json:"encoding"` // BASE64
	MetaData map[string]string `json:"metaData"`
}

// Members of metaData: whether data is a digest, and by which hash.
const (
	clientHash     = "USING_CLIENTSUPPLIED_HASH"
	clientHashName = "CLIENTSIDE_HASHDIGESTALGORITHM"
)

type workerAnswer struct {
	ArchiveID   string            `json:"archiveId"`
	RequestID   string            `json:"requestId"`
	MetaData    map[string]string `json:"metaData"`
	Data        []byte            `json:"data"`              // the signature
	Certificate []byte            `json:"signerCertificate"` // DER
}

// processAsWorker signs a bare digest, for clients of SignServer such as jsign.
var processAsWorker = api.Post[workerRequest, workerAnswer](web.SignServerPrefix+"rest/v1/workers/{name}/process", rbac.SignDocuments)

func (s *Signing) signAsWorker(c web.Context) error {
	name := c.Param("name")
	if _, err := orderFor(c, signing.Order{Key: name}); err != nil { // before any complaint about the request
		return err
	}

	body, err := web.Body(c, processAsWorker)
	if err != nil {
		return err
	}
	if body.Encoding != "BASE64" || !strings.EqualFold(body.MetaData[clientHash], "true") {
		return problem.New(problem.BadDigest,
			"send a digest: encoding BASE64, and in metaData %s true and %s, e.g. SHA-256; the file itself is not signed here",
			clientHash, clientHashName).At("/metaData", "")
	}

	hash := strings.ToLower(strings.ReplaceAll(body.MetaData[clientHashName], "-", ""))
	o, err := s.order(c, signing.Order{Key: name, Statement: signing.DigestStatement(hash, body.Data)})
	if err != nil {
		return err
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	key, err := s.Catalog.Key(ctx, web.Principal(c), o.Key)
	if err != nil {
		return s.refusedToSign(c, o, err)
	}
	if len(key.Chain) == 0 {
		return problem.New(problem.SigningRefused,
			"key %s has no certificate to sign programs with; docs/signing/pkcs11.md says how it gets one", problem.Quote(o.Key))
	}

	sig, err := s.Signer.Sign(ctx, o)
	if refusal.Is(err, refusal.NeedsVotes) {
		return problem.New(problem.SigningRefused,
			"officers must approve each signature of key %s, and this client cannot wait; POST /api/v1/sign/digest can",
			problem.Quote(o.Key))
	}
	if err != nil {
		return s.refusedToSign(c, o, err)
	}

	id := hex.EncodeToString(sig.ID[:])
	return web.WriteJSON(c, http.StatusOK,
		workerAnswer{ArchiveID: id, RequestID: id, MetaData: map[string]string{}, Data: sig.Value, Certificate: key.Chain[0]})
}

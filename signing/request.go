package signing

import (
	"context"
	"crypto/sha256"
	"encoding/json/v2"
	"errors"
	"fmt"

	"chancery/admin"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/internal/phrase"
)

// SignFile is the request for a signature by a key whose policy needs approval.
var SignFile = request.Request[Order]{
	Name: admin.SignFile, Read: readOrder, Acts: orderActs, Brief: orderBrief, Describe: describeOrder, CheckTerms: checkOrderTerms,
}

func orderBrief(o Order) request.Brief {
	return request.Wishes(phrase.Of("sign a file with the key %s", o.Key), signatureIsTrusted(o.Key))
}

func signatureIsTrusted(key string) phrase.Phrase {
	return phrase.Of("Everybody who trusts %s will accept what is signed. A signature cannot be taken back.", key)
}

func readOrder(parameters []byte) (o Order, err error) {
	p, err := admin.DecodeParameters[admin.SignParameters](parameters)
	if err != nil {
		return o, err
	}

	o = Order{Key: p.Key, Stamp: p.Timestamp, Requester: p.Requester, Claims: p.Claims}
	if n := len(p.Request); n != 0 && n != len(o.ID) {
		return o, fmt.Errorf("request: %d bytes; it must have %d, or be omitted", n, len(o.ID))
	}
	copy(o.ID[:], p.Request)

	if err := json.Unmarshal(p.Statement, &o.Statement, json.RejectUnknownMembers(true)); err != nil {
		return o, fmt.Errorf("statement: it must have the fields format, hash, digest, fields, artefact and size: %w", err)
	}
	return o, CheckStatement(o.Statement)
}

func orderActs(o Order) ([]string, error) {
	act, err := o.Act()
	return []string{act}, err
}

// describeOrder tells what is signed from what the requester only states.
func describeOrder(o Order) []request.Line {
	s := o.Statement
	return []request.Line{
		request.Linef("signs", "the %s digest %x, as the format %s", s.Hash, s.Digest, s.Format),
		request.Linef("warning", "the requester states that this is a file of %d bytes with the SHA-256 %x.", s.Size, s.Artefact),
		{Text: "The server has not seen the file. The signature may be for another one, even if sha256sum agrees."},
	}
}

// signGranted makes a signature that officers approved. The policy is checked again: it may have changed.
func (s *Signer) signGranted(ctx context.Context, g *admin.Grant, o Order) (any, error) {
	o.Grant = g
	sig, err := s.Sign(ctx, o)
	if err != nil {
		return nil, err
	}
	return map[string]any{"id": sig.ID[:], "entry": sig.Receipt.Index}, nil
}

// SignRelease is the request for the signatures of a list of files.
var SignRelease = request.Request[admin.ReleaseParameters]{
	Name: admin.SignRelease, Acts: releaseActs, Brief: releaseBrief, Describe: describeRelease,
}

func releaseBrief(p admin.ReleaseParameters) request.Brief {
	return request.Wishes(phrase.Of("sign a release with the key %s", p.Key),
		phrase.Count(p.Signatures, "That allows %s signature.", "That allows %s signatures."), signatureIsTrusted(p.Key))
}

func releaseActs(p admin.ReleaseParameters) ([]string, error) {
	return []string{admin.SignReleaseAct(p)}, nil
}

// describeRelease says what is known about the files. Whatever shows the request lists them beside it.
func describeRelease(p admin.ReleaseParameters) []request.Line {
	switch p.CheckedBy {
	case audit.CheckedByServer:
		return []request.Line{{Label: "checked", Text: "by the server, which has seen each file. Compare the SHA-256 with sha256sum."}}
	case audit.CheckedByApprovers:
		return []request.Line{{Label: "checked", Text: "by each approver: approve with --file and your own copy of the files."}}
	}

	return []request.Line{
		{Label: "warning", Text: "the requester states the SHA-256 of each file, and the server has not seen the files."},
		{Text: "The signatures may be for others, even if sha256sum agrees. Approve with --file to check them."},
	}
}

// recheckRelease tells approvers that their votes would be in vain, because the key or its policy has changed. A build that waits gives
// up when it hears so. A failure to read the key or its policy says nothing about the request, and is therefore not reported.
func (s *Signer) recheckRelease(ctx context.Context, p admin.ReleaseParameters) error {
	key, err := s.view(ctx, p.Key)
	if errors.Is(err, ErrNoKey) || errors.Is(err, hsmstore.ErrNoKey) {
		return err
	}
	if key == nil {
		return nil
	}

	o := Order{Key: p.Key, Requester: p.Requester, Stamp: p.Timestamp}
	if why := outdatedTerms(p, o, sha256.Sum256(key.SPKI), key.Policy); why != "" {
		return errors.New(why)
	}
	return nil
}

// acceptRelease ends the request. Its requester collects the signatures, under an [admin.Permit].
func acceptRelease(_ context.Context, g *admin.Grant, p admin.ReleaseParameters) (any, error) {
	if err := g.Spend(admin.SignReleaseAct(p)); err != nil {
		return nil, err
	}

	type result struct {
		Signatures int `json:"signatures_allowed"`
	}
	return result{p.Signatures}, nil
}

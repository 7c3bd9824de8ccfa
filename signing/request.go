package signing

import (
	"context"
	"crypto/sha256"
	"encoding/json/v2"
	"errors"
	"fmt"

	"chancery/admin"
	"chancery/feature/request"
	"chancery/hsmstore"
)

// SignFile is the request for a signature by a key whose policy needs approval.
var SignFile = request.Request[Order]{
	Name: admin.SignFile, Read: readOrder, Acts: orderActs, Describe: describeOrder, CheckTerms: checkOrderTerms,
}

func readOrder(parameters []byte) (o Order, err error) {
	p, err := admin.DecodeParameters[admin.SignParameters](parameters)
	if err != nil {
		return o, err
	}

	o = Order{Key: p.Key, Stamp: p.Timestamp, NoStamp: p.NoTimestamp, Requester: p.Requester, Claims: p.Claims}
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
	Name: admin.SignRelease, Acts: releaseActs, Describe: describeRelease,
}

func releaseActs(p admin.ReleaseParameters) ([]string, error) {
	return []string{admin.SignReleaseAct(p)}, nil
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

	o := Order{Key: p.Key, Requester: p.Requester}
	if why := outdatedTerms(p, o, sha256.Sum256(key.SPKI), key.Policy); why != "" {
		return errors.New(why)
	}
	return nil
}

// acceptRelease closes the request. Its requester collects the signatures, under an [admin.Permit].
func acceptRelease(_ context.Context, g *admin.Grant, p admin.ReleaseParameters) (any, error) {
	if err := g.Spend(admin.SignReleaseAct(p)); err != nil {
		return nil, err
	}

	type result struct {
		Signatures int `json:"signatures_allowed"`
	}
	return result{p.Signatures}, nil
}

package signing

import (
	"context"
	"encoding/json/v2"
	"fmt"

	"chancery/admin"
	"chancery/feature/request"
)

// SignFile is the request for a signature by a key whose policy needs approval.
var SignFile = request.Request[Order]{Name: admin.SignFile, Read: readOrder, Acts: orderActs, Describe: describeOrder}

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
		return o, fmt.Errorf("statement: it must have the members format, hash, digest, fields, artefact and size: %w", err)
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

package requests

import (
	"context"
	"encoding/json/v2"
	"fmt"

	"chancery/admin"
	"chancery/signing"
)

// Signatures signs files with keys whose policy needs approval.
type Signatures struct {
	Signer *signing.Signer
}

// Actions implements [Group].
func (a Signatures) Actions() map[string]admin.Action {
	return map[string]admin.Action{
		admin.SignFile: {Acts: signFileActs, Execute: a.signGranted},
	}
}

// signGranted makes a signature that officers approved. The policy is checked again: it may have changed.
func (a Signatures) signGranted(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	o, err := SigningOrder(parameters)
	if err != nil {
		return nil, err
	}
	o.Grant = g
	sig, err := a.Signer.Sign(ctx, o)
	if err != nil {
		return nil, err
	}
	return map[string]any{"id": sig.ID[:], "entry": sig.Receipt.Index}, nil
}

// SigningOrder reads the parameters of admin.SignFile.
func SigningOrder(parameters []byte) (o signing.Order, err error) {
	p, err := DecodeParameters[admin.SignParameters](parameters)
	if err != nil {
		return o, err
	}
	o = signing.Order{Key: p.Key, Stamp: p.Timestamp, Requester: p.Requester, Claims: p.Claims}
	if n := len(p.Request); n != 0 && n != len(o.ID) {
		return o, fmt.Errorf("request: %d bytes; it must have %d, or be omitted", n, len(o.ID))
	}
	copy(o.ID[:], p.Request)
	if err := json.Unmarshal(p.Statement, &o.Statement, json.RejectUnknownMembers(true)); err != nil {
		return o, fmt.Errorf("statement: it must have the members format, hash, digest, fields, artefact and size: %w", err)
	}
	return o, signing.CheckStatement(o.Statement)
}

func signFileActs(parameters []byte) ([]string, error) {
	o, err := SigningOrder(parameters)
	if err != nil {
		return nil, err
	}
	act, err := o.Act()
	return []string{act}, err
}

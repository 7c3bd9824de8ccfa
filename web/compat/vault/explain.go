package vault

import (
	"context"
	"errors"
	"strings"
	"time"

	"chancery/admin/oidc"
	"chancery/admin/workload"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/compat/gateway"
)

// explain turns a denial into what Vault would answer, and keeps the refusals of logins, tokens, PKI and SSH for administrators.
func (c *call) explain(id, path string, err error) error {
	r := workload.Refusal{ID: id, Path: path, Address: c.caller.Note.Get("address")}
	if c.signer != nil { // by which chancery ssh refusals finds it too
		r.Path = Prefix + path
	}
	if c.token != nil {
		r.Requester = c.token.Requester()
	}

	denied, isDenial := errors.AsType[*workload.Denial](err)
	refused := refusal.As(err)
	code := refusal.Invalid
	switch {
	case isDenial:
		r.Told = denied.Told
		r.Cause = denied.Cause
		r.Requester = denied.Requester
	case errors.Is(err, oidc.ErrUnavailable):
		code = gateway.Unavailable
		r.Told = oidc.ErrUnavailable.Error()
		r.Cause = err.Error()
	case refused != nil && (c.mount != nil || refused.Code == gateway.Unsupported && c.token != nil):
		code = refused.Code
		r.Told = refused.Detail
		if strings.HasPrefix(refused.Field, "csr") {
			r.Told = refused.Field + ": " + refused.Detail
		}
	default:
		return err
	}

	ctx, cancel := context.WithTimeout(c.untimed, time.Second)
	defer cancel()

	kept, failure := c.Tokens.Record(ctx, r)
	if failure != nil {
		c.Log.Warn("a refusal was not kept", "id", id, "err", failure)
	}

	switch {
	case isDenial && !c.logsIn:
		return errInvalidToken
	case !kept:
		return kms.Refuse(code, "%s", r.Told)
	}

	return kms.Refuse(code, "%s (chancery workload refusals %s)", r.Told, id)
}

// errInvalidToken has the words at which Vault Agent logs in again.
var errInvalidToken = kms.Refuse(gateway.Unauthenticated, "permission denied: invalid token")

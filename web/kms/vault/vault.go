// Package vault speaks the parts of the HTTP API of Vault and OpenBao that programs encrypt with: the transit engine, mounted at
// transit, and for each sealing key a read-only key-value engine of derived keys, mounted at its name.
package vault

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/rsa"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/kms"
	"chancery/web"
	"chancery/web/kms/gateway"
)

// Prefix is where the protocol is served.
const Prefix = "/v1/"

var failures = map[kms.Reason]gateway.Failure{
	kms.Invalid:             {Status: 400},
	kms.Denied:              {Status: 403},
	gateway.Unauthenticated: {Status: 403},
	kms.NotFound:            {Status: 404},
	gateway.Unsupported:     {Status: 404},
	kms.QuotaSpent:          {Status: 429},
	gateway.Internal:        {Status: 500},
	gateway.Unavailable:     {Status: 503},
}

type object = map[string]any

// call is one authenticated request.
type call struct {
	*gateway.Backend
	caller kms.Caller
	key    string
}

// Handler serves the protocol.
func Handler(b *gateway.Backend) http.Handler {
	return b.Handler(gateway.Protocol{
		Name: "vault", ContentType: "application/json", Failures: failures,
		ErrorBody: func(_, message string) any { return object{"errors": []string{message}} },
		Answer: func(r *http.Request, body []byte) (any, error) {
			token := cmp.Or(r.Header.Get("X-Vault-Token"), strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
			p, err := b.Machines.ByToken(r.Context(), token)
			if errors.Is(err, admin.ErrUnknownMachine) {
				err = kms.Refuse(gateway.Unauthenticated, "permission denied")
			}
			if err != nil {
				return nil, err
			}
			c := &call{Backend: b, caller: gateway.Caller(r, p)}
			return c.route(r, strings.Split(strings.Trim(strings.TrimPrefix(r.URL.Path, Prefix), "/"), "/"), body)
		},
	})
}

func (c *call) route(r *http.Request, path []string, body []byte) (_ object, err error) {
	ctx, read, write := r.Context(), r.Method == http.MethodGet, r.Method == http.MethodPost || r.Method == http.MethodPut
	// is reports whether the path matches a pattern, in which NAME is the key and * is anything.
	is := func(pattern ...string) bool {
		return slices.EqualFunc(path, pattern, func(got, want string) bool {
			if want == "NAME" {
				c.key = got
			}
			return want == "NAME" || want == "*" || got == want
		})
	}
	var data object
	switch {
	case write && is("transit", "encrypt", "NAME"):
		data, err = each(ctx, body, c.encrypt)
	case write && is("transit", "decrypt", "NAME"):
		data, err = each(ctx, body, c.decrypt)
	case write && is("transit", "rewrap", "NAME"):
		data, err = each(ctx, body, c.rewrap)
	case write && (is("transit", "datakey", "plaintext", "NAME") || is("transit", "datakey", "wrapped", "NAME")):
		data, err = each(ctx, body, func(ctx context.Context, in *input) (object, error) {
			return c.dataKey(ctx, in, path[2] == "plaintext")
		})
	case write && (is("transit", "*", "NAME") || is("transit", "*", "NAME", "*")) && (path[1] == "sign" || path[1] == "verify"):
		data, err = c.signOrVerify(ctx, body, path[1] == "sign", strings.Join(path[3:], ""))
	case read && is("transit", "keys"):
		data, err = c.list(ctx)
	case read && is("transit", "keys", "NAME"):
		data, err = c.describe(ctx)
	case len(path) > 2 && path[0] == "transit" && path[1] == "keys":
		err = kms.Refuse(kms.Denied, "officers manage keys here: chancery key generate, chancery sealing rotate")
	case read && is("auth", "token", "lookup-self"):
		data = object{"display_name": c.caller.Name, "renewable": false, "ttl": 0, "policies": web.RoleTexts(c.caller.Assignments)}
	case read && is("sys", "mounts", "NAME", "tune"): // MariaDB reads the top level, where Vault repeats the data
		_, err = c.Sealing.Key(ctx, c.caller.Principal, c.key)
		return object{"options": object{"version": "2"}, "data": object{"options": object{"version": "2"}}}, err
	case read && is("NAME", "data", "*"):
		data, err = c.derived(ctx, path[2], r.URL.Query().Get("version"))
	default:
		err = kms.Refuse(gateway.Unsupported, "unsupported path; docs/encryption.md lists what Chancery serves")
	}
	return object{"data": data}, err
}

// derived answers as MariaDB's hashicorp_key_management plugin expects: with the key itself, in hex.
func (c *call) derived(ctx context.Context, name, version string) (object, error) {
	number, err := strconv.ParseUint(cmp.Or(version, "0"), 10, 31)
	if err != nil {
		return nil, kms.Refuse(kms.Invalid, "version must be a number")
	}
	r, err := c.Sealing.Named(ctx, c.caller, c.key, int(number), name)
	return object{"data": object{"data": hex.EncodeToString(r.Plaintext)}, "metadata": object{"version": r.Version}}, err
}

func (c *call) list(ctx context.Context) (object, error) {
	keys, err := c.Sealing.Keys(ctx, c.caller.Principal)
	var names []string
	for _, k := range keys {
		names = append(names, k.Name)
	}
	return object{"keys": names}, err
}

func (c *call) describe(ctx context.Context) (object, error) {
	k, err := c.Sealing.Key(ctx, c.caller.Principal, c.key)
	if err != nil {
		return nil, err
	}
	kind, name := "aes256-gcm96", k.Newest().Algorithm()
	switch public := k.Newest().Public().(type) {
	case *ecdsa.PublicKey:
		kind, name = "ecdsa-p"+strconv.Itoa(public.Params().BitSize), public.Params().Name
	case *rsa.PublicKey:
		kind = "rsa-" + strconv.Itoa(8*public.Size())
		name = kind
	case keyalg.KoblitzKey:
		kind = "ecdsa-secp256k1"
	}
	versions, seals := object{}, k.Purpose == audit.PurposeSealing
	for _, v := range k.Versions() {
		created, err := c.Sealing.Created(ctx, v)
		if err != nil {
			return nil, err
		}
		if versions[strconv.Itoa(v.Number)] = created.Unix(); !seals {
			versions["1"] = object{"name": name, "creation_time": created,
				"public_key": string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: v.SPKI()}))}
		}
	}
	return object{
		"name": k.Name, "type": kind, "keys": versions, "latest_version": k.Newest().Number,
		"min_decryption_version": max(1, k.Policy.OldestVersion), "min_encryption_version": 0,
		"supports_encryption": seals, "supports_decryption": seals, "supports_signing": k.Purpose == audit.PurposeDigest,
		"derived": false, "exportable": false, "deletion_allowed": false,
	}, nil
}

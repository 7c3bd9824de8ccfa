// Package encryption serves Chancery's own routes for encryption: keys, their uses, and the histories of ciphertexts.
package encryption

import (
	"cmp"
	"context"
	"crypto"
	"crypto/rsa"
	"slices"
	"strconv"
	"strings"

	"chancery/admin"
	"chancery/api"
	"chancery/audit"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/kms/kmsapi"
	"chancery/web"
	"chancery/web/problem"
)

// Service is what the routes need of *kms.Service, which checks the permissions on each key.
type Service interface {
	Encrypt(ctx context.Context, c kms.Caller, key string, plaintext []byte, b blob.Binding) (kms.Result, error)
	DataKey(ctx context.Context, c kms.Caller, key string, g kms.Generator, reveal bool, b blob.Binding) (kms.Result, error)
	Open(ctx context.Context, c kms.Caller, in kms.Ciphertext) (kms.Result, error)
	Reencrypt(ctx context.Context, c kms.Caller, in kms.Ciphertext, key string, b blob.Binding) (kms.Result, error)
	Decrypt(ctx context.Context, c kms.Caller, key string, ciphertext []byte, oaep *rsa.OAEPOptions) (kms.Result, error)
	AccessKey(ctx context.Context, token string) (kms.AccessKey, error)
	List(ctx context.Context, p admin.Principal) ([]kms.Description, error)
	Show(ctx context.Context, p admin.Principal, name string) (kms.Description, error)
	History(ctx context.Context, id string, before uint64) (kms.Page, error)
	Pending(ctx context.Context, p admin.Principal, key string, version int, before uint64) (kms.Page, error)
}

// Handlers holds what these routes need.
type Handlers struct {
	Service Service
	Tenants Tenants
	Objects Objects
	Media   Media
}

// Routes implements [web.Handlers].
func (s *Handlers) Routes(web.Site) []web.Route {
	return slices.Concat([]web.Route{
		keyRoute(kmsapi.Encrypt, s.encrypt),
		keyRoute(kmsapi.GenerateDataKey, s.dataKey),
		keyRoute(kmsapi.Reencrypt, s.reencrypt),
		keyRoute(kmsapi.Decrypt, s.open),
		keyRoute(kmsapi.DecryptRSA, s.decrypt),
		web.Query(kmsapi.ShowAccessKey, s.accessKey),
		web.Query(kmsapi.ListKeys, s.list),
		web.Query(kmsapi.ShowKey, s.show),
		web.Query(kmsapi.ListPending, s.pending),
		web.Query(kmsapi.ShowHistory, s.history),
		web.Custom(kmsapi.ContentKeys.Operation, s.contentKeys).WithBasic(), // SPEKE has packagers outside AWS use Basic or Digest
	}, s.tenantRoutes(), s.objectRoutes())
}

// keyRequest is a body that may name a key.
type keyRequest interface{ KeyName() string }

// keyRoute returns the route of an operation that uses a key.
func keyRoute[Body keyRequest](
	op api.Action[Body, kmsapi.Result], use func(context.Context, kms.Caller, Body) (kms.Result, error),
) web.Route {
	return web.Action(op, func(ctx context.Context, c web.Context, body Body) (none kmsapi.Result, _ error) {
		r, err := use(ctx, callerOf(c), body)
		if err != nil {
			return none, kms.PreferForbidden(web.Principal(c), op.Permission, body.KeyName(), err)
		}

		return kmsapi.Result{
			Plaintext: r.Plaintext, Ciphertext: r.Ciphertext, Key: r.Key, Version: r.Version, VersionEntry: r.Generated,
			Entry: r.Done, Use: r.Position,
		}, nil
	})
}

func callerOf(c web.Context) kms.Caller {
	return kms.Caller{Principal: web.Principal(c), Note: audit.AddressNote(web.ClientAddress(c))}
}

func binding(q kmsapi.Request) blob.Binding { return blob.Binding{Context: q.Context, AAD: q.AAD} }

func (s *Handlers) encrypt(ctx context.Context, c kms.Caller, q kmsapi.Request) (kms.Result, error) {
	if q.Plaintext == nil {
		return kms.Result{}, problem.New(problem.BadParameter, "plaintext is missing; send it in base64").At("/plaintext", "")
	}
	return s.Service.Encrypt(ctx, c, q.Key, q.Plaintext, binding(q))
}

func (s *Handlers) dataKey(ctx context.Context, c kms.Caller, q kmsapi.Request) (kms.Result, error) {
	return s.Service.DataKey(ctx, c, q.Key, kms.RandomKey(cmp.Or(q.Bytes, 32)), true, binding(q))
}

func (s *Handlers) open(ctx context.Context, c kms.Caller, q kmsapi.Request) (kms.Result, error) {
	return s.Service.Open(ctx, c, kms.Ciphertext{Key: q.Key, Blob: q.Ciphertext, Binding: binding(q)})
}

func (s *Handlers) reencrypt(ctx context.Context, c kms.Caller, q kmsapi.Request) (kms.Result, error) {
	return s.Service.Reencrypt(ctx, c, kms.Ciphertext{Blob: q.Ciphertext, Binding: binding(q)}, q.Key, binding(q))
}

var hashes = map[string]crypto.Hash{
	"SHA-1": crypto.SHA1, "SHA-224": crypto.SHA224, "SHA-256": crypto.SHA256, "SHA-384": crypto.SHA384, "SHA-512": crypto.SHA512,
}

func (s *Handlers) decrypt(ctx context.Context, c kms.Caller, q kmsapi.DecryptRequest) (kms.Result, error) {
	oaep := &rsa.OAEPOptions{Hash: hashes[q.Hash], MGFHash: hashes[cmp.Or(q.MGFHash, q.Hash)], Label: q.Label}
	if q.Padding == "pkcs1" {
		oaep = nil
	} else if q.Padding != "oaep" || oaep.Hash == 0 || oaep.MGFHash == 0 {
		return kms.Result{}, problem.New(problem.BadParameter, "padding must be pkcs1, or oaep with a hash such as SHA-256").
			At("/padding", "")
	}
	return s.Service.Decrypt(ctx, c, q.Key, q.Ciphertext, oaep)
}

func (s *Handlers) accessKey(ctx context.Context, c web.Context) (kms.AccessKey, error) {
	_, token, _ := strings.Cut(c.Request().Header.Get("Authorization"), " ")
	key, err := s.Service.AccessKey(ctx, strings.TrimSpace(token))
	if err != nil {
		return kms.AccessKey{}, err
	}
	c.Response().Header().Set("Cache-Control", "no-store")
	return key, nil
}

func (s *Handlers) list(ctx context.Context, c web.Context) (kmsapi.EncryptionKeys, error) {
	keys, err := s.Service.List(ctx, web.Principal(c))
	if err != nil {
		return kmsapi.EncryptionKeys{}, err
	}
	return kmsapi.EncryptionKeys{Keys: keys}, nil
}

func (s *Handlers) show(ctx context.Context, c web.Context) (kms.Description, error) {
	return s.Service.Show(ctx, web.Principal(c), c.Param("name"))
}

// readNumbers reads a query of numbers; a missing number is 0.
func readNumbers(c web.Context, names ...string) ([]uint64, error) {
	query, err := web.ReadQuery(c, names...)
	if err != nil {
		return nil, err
	}

	out := make([]uint64, len(names))
	for i, name := range names {
		if out[i], err = strconv.ParseUint(cmp.Or(query.Get(name), "0"), 10, 63); err != nil {
			return nil, problem.New(problem.BadParameter, "%s must be a number", name).At("", name)
		}
	}

	return out, nil
}

func (s *Handlers) history(ctx context.Context, c web.Context) (kms.Page, error) {
	n, err := readNumbers(c, "before")
	if err != nil {
		return kms.Page{}, err
	}
	return s.Service.History(ctx, c.Param("id"), n[0])
}

func (s *Handlers) pending(ctx context.Context, c web.Context) (kms.Page, error) {
	n, err := readNumbers(c, "version", "before")
	if err != nil {
		return kms.Page{}, err
	}
	return s.Service.Pending(ctx, web.Principal(c), c.Param("name"), int(max(1, n[0])), n[1])
}

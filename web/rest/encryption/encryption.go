// Package encryption serves Chancery's own routes for encryption: keys, their uses, and the histories of ciphertexts.
package encryption

import (
	"cmp"
	"context"
	"crypto"
	"crypto/rsa"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/kms/kmsapi"
	"chancery/web"
	"chancery/web/problem"
)

// Service is what the routes need of *kms.Service, which checks the permissions on each key.
type Service interface {
	Seal(ctx context.Context, c kms.Caller, key string, plaintext []byte, b blob.Binding) (kms.Result, error)
	DataKey(ctx context.Context, c kms.Caller, key string, g kms.Generator, reveal bool, b blob.Binding) (kms.Result, error)
	Open(ctx context.Context, c kms.Caller, in kms.Sealed) (kms.Result, error)
	Reseal(ctx context.Context, c kms.Caller, in kms.Sealed, key string, b blob.Binding) (kms.Result, error)
	Decrypt(ctx context.Context, c kms.Caller, key string, ciphertext []byte, oaep *rsa.OAEPOptions) (kms.Result, error)
	AccessKey(ctx context.Context, token string) (kms.AccessKey, error)
	List(ctx context.Context, p admin.Principal) ([]kms.Description, error)
	Show(ctx context.Context, p admin.Principal, name string) (kms.Description, error)
	History(ctx context.Context, id string, before uint64) (kms.Page, error)
	Pending(ctx context.Context, p admin.Principal, key string, version int, before uint64) (kms.Page, error)
}

// Face holds what these routes need.
type Face struct {
	Service Service
	Tenants Tenants
	Objects Objects
}

// Routes implements [web.Face].
func (s *Face) Routes(web.Site) []web.Route {
	return slices.Concat([]web.Route{
		web.Post("/api/v1/sealing/seal", rbac.SealData, keyHandler(rbac.SealData, s.seal)),
		web.Post("/api/v1/sealing/data-key", rbac.SealData, keyHandler(rbac.SealData, s.dataKey)),
		web.Post("/api/v1/sealing/reseal", rbac.SealData, keyHandler(rbac.SealData, s.reseal)),
		web.Post("/api/v1/sealing/open", rbac.OpenData, keyHandler(rbac.OpenData, s.open)),
		web.Post("/api/v1/sealing/decrypt", rbac.OpenData, keyHandler(rbac.OpenData, s.decrypt)),
		web.Get("/api/v1/sealing/access-key", web.Authenticated, s.accessKey),
		web.Get("/api/v1/sealing/keys", web.Authenticated, s.list),
		web.Get("/api/v1/sealing/keys/{name}", rbac.ReadKeys, s.show),
		web.Get("/api/v1/sealing/keys/{name}/pending", rbac.ReadLedger, s.pending),
		web.Get("/api/v1/sealing/ciphertexts/{id}", rbac.ReadLedger, s.history),
	}, s.tenantRoutes(), s.objectRoutes())
}

// keyRequest is a body that may name a key.
type keyRequest interface{ KeyName() string }

// keyHandler makes the handler of a route that uses a key. A caller without the permission on the named key is refused, whatever
// else is wrong with the request; the service's own refusals say more, so they are kept.
func keyHandler[Body keyRequest](needs rbac.Permission, do func(context.Context, kms.Caller, Body) (kms.Result, error)) web.Handler {
	return func(c web.Context) error {
		var body Body
		if err := web.ReadJSON(c, &body); err != nil {
			return err
		}

		r, err := do(c.Request().Context(),
			kms.Caller{Principal: web.Principal(c), Note: audit.AddressNote(web.ClientAddress(c))}, body)
		if err != nil {
			saysMore := refusal.Is(err, refusal.NoSuchItem, refusal.Denied, refusal.KeyDisabled, refusal.WrongState, refusal.WrongUsage)
			if body.KeyName() == "" || saysMore {
				return err
			}
			return cmp.Or(web.Require(c, needs, rbac.Resource{Key: body.KeyName()}), err)
		}

		return web.WriteJSON(c, http.StatusOK, kmsapi.Sealed{
			Plaintext: r.Plaintext, Ciphertext: r.Ciphertext, Key: r.Key, Version: r.Version, VersionEntry: r.Generated,
			Entry: r.Done, Use: r.Position,
		})
	}
}

func binding(q kmsapi.SealRequest) blob.Binding { return blob.Binding{Context: q.Context, AAD: q.AAD} }

func (s *Face) seal(ctx context.Context, c kms.Caller, q kmsapi.SealRequest) (kms.Result, error) {
	if q.Plaintext == nil {
		return kms.Result{}, problem.New(problem.BadParameter, "plaintext is missing; send it in base64").At("/plaintext", "")
	}
	return s.Service.Seal(ctx, c, q.Key, q.Plaintext, binding(q))
}

func (s *Face) dataKey(ctx context.Context, c kms.Caller, q kmsapi.SealRequest) (kms.Result, error) {
	return s.Service.DataKey(ctx, c, q.Key, kms.RandomKey(cmp.Or(q.Bytes, 32)), true, binding(q))
}

func (s *Face) open(ctx context.Context, c kms.Caller, q kmsapi.SealRequest) (kms.Result, error) {
	return s.Service.Open(ctx, c, kms.Sealed{Key: q.Key, Blob: q.Ciphertext, Binding: binding(q)})
}

func (s *Face) reseal(ctx context.Context, c kms.Caller, q kmsapi.SealRequest) (kms.Result, error) {
	return s.Service.Reseal(ctx, c, kms.Sealed{Blob: q.Ciphertext, Binding: binding(q)}, q.Key, binding(q))
}

var hashes = map[string]crypto.Hash{
	"SHA-1": crypto.SHA1, "SHA-224": crypto.SHA224, "SHA-256": crypto.SHA256, "SHA-384": crypto.SHA384, "SHA-512": crypto.SHA512,
}

func (s *Face) decrypt(ctx context.Context, c kms.Caller, q kmsapi.DecryptRequest) (kms.Result, error) {
	oaep := &rsa.OAEPOptions{Hash: hashes[q.Hash], MGFHash: hashes[cmp.Or(q.MGFHash, q.Hash)], Label: q.Label}
	if q.Padding == "pkcs1" {
		oaep = nil
	} else if q.Padding != "oaep" || oaep.Hash == 0 || oaep.MGFHash == 0 {
		return kms.Result{}, problem.New(problem.BadParameter, "padding must be pkcs1, or oaep with a hash such as SHA-256").
			At("/padding", "")
	}
	return s.Service.Decrypt(ctx, c, q.Key, q.Ciphertext, oaep)
}

func (s *Face) accessKey(c web.Context) error {
	_, token, _ := strings.Cut(c.Request().Header.Get("Authorization"), " ")
	key, err := s.Service.AccessKey(c.Request().Context(), strings.TrimSpace(token))
	if err != nil {
		return err
	}
	c.Response().Header().Set("Cache-Control", "no-store")
	return web.WriteJSON(c, http.StatusOK, key)
}

func (s *Face) list(c web.Context) error {
	keys, err := s.Service.List(c.Request().Context(), web.Principal(c))
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, kmsapi.SealingKeys{Keys: keys})
}

func (s *Face) show(c web.Context) error {
	name := web.Param(c, "name", "")
	if err := web.Require(c, rbac.ReadKeys, rbac.Resource{Key: name}); err != nil {
		return err
	}
	key, err := s.Service.Show(c.Request().Context(), web.Principal(c), name)
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, key)
}

// readNumbers reads a query of numbers; a missing one is 0.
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

func (s *Face) history(c web.Context) error {
	n, err := readNumbers(c, "before")
	if err != nil {
		return err
	}
	page, err := s.Service.History(c.Request().Context(), web.Param(c, "id", ""), n[0])
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, page)
}

func (s *Face) pending(c web.Context) error {
	n, err := readNumbers(c, "version", "before")
	if err != nil {
		return err
	}
	page, err := s.Service.Pending(c.Request().Context(), web.Principal(c), web.Param(c, "name", ""), int(max(1, n[0])), n[1])
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, page)
}

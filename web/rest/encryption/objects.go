package encryption

import (
	"context"
	"net/http"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/p11object"
	"chancery/kms"
	"chancery/web"
	"chancery/web/bodies"
)

// Objects is what the routes of the PKCS #11 agent need of kms.Objects, which checks the permissions on each family.
type Objects interface {
	List(ctx context.Context, p admin.Principal, family, label string) (p11object.List, error)
	Create(ctx context.Context, c kms.Caller, in p11object.New) (p11object.Object, error)
	Read(ctx context.Context, c kms.Caller, in p11object.Read) (p11object.Result, error)
	Use(ctx context.Context, c kms.Caller, in p11object.Use) (p11object.Result, error)
}

const objectsPath = "/api/v1/sealing/objects"

func (s *Face) objectRoutes() []web.Route {
	return []web.Route{
		web.Get(objectsPath, web.Authenticated, s.listObjects),
		web.Post(objectsPath+"/create", rbac.SealData, objectHandler(s, Objects.Create, bodies.Small)),
		web.Post(objectsPath+"/read", rbac.OpenData, objectHandler(s, Objects.Read, bodies.Small)),
		web.Post(objectsPath+"/use", rbac.SealData, objectHandler(s, Objects.Use, 2*p11object.MaxMessage)),
	}
}

func (s *Face) listObjects(c web.Context) error {
	query, err := web.ReadQuery(c, "family", "label")
	if err != nil {
		return err
	}
	list, err := s.Objects.List(c.Request().Context(), web.Principal(c), query.Get("family"), query.Get("label"))
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, list)
}

func objectHandler[In, Out any](s *Face, do func(Objects, context.Context, kms.Caller, In) (Out, error), limit int64) web.Handler {
	return func(c web.Context) error {
		var in In
		if err := web.ReadLongJSON(c, &in, limit); err != nil {
			return err
		}

		caller := kms.Caller{Principal: web.Principal(c), Note: audit.AddressNote(web.ClientAddress(c))}
		out, err := do(s.Objects, c.Request().Context(), caller, in)
		if err != nil {
			return err
		}

		return web.WriteJSON(c, http.StatusOK, out)
	}
}

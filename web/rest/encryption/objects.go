package encryption

import (
	"context"

	"chancery/admin"
	"chancery/internal/p11object"
	"chancery/kms"
	"chancery/kms/kmsapi"
	"chancery/web"
)

// Objects is what the routes of the PKCS #11 agent need of kms.Objects, which checks the permissions on each family.
type Objects interface {
	List(ctx context.Context, p admin.Principal, family, label string) (p11object.List, error)
	Create(ctx context.Context, c kms.Caller, in p11object.New) (p11object.Object, error)
	Read(ctx context.Context, c kms.Caller, in p11object.Read) (p11object.Result, error)
	Use(ctx context.Context, c kms.Caller, in p11object.Use) (p11object.Result, error)
}

func (s *Handlers) objectRoutes() []web.Route {
	return []web.Route{
		web.Query(kmsapi.ListObjects, s.listObjects),
		web.Action(kmsapi.CreateObject, s.createObject),
		web.Action(kmsapi.ReadObject, s.readObject),
		web.Action(kmsapi.UseObject, s.useObject),
	}
}

func (s *Handlers) listObjects(ctx context.Context, c web.Context) (p11object.List, error) {
	query, err := web.ReadQuery(c, "family", "label")
	if err != nil {
		return p11object.List{}, err
	}
	return s.Objects.List(ctx, web.Principal(c), query.Get("family"), query.Get("label"))
}

func (s *Handlers) createObject(ctx context.Context, c web.Context, body p11object.New) (p11object.Object, error) {
	return s.Objects.Create(ctx, callerOf(c), body)
}

func (s *Handlers) readObject(ctx context.Context, c web.Context, body p11object.Read) (p11object.Result, error) {
	return s.Objects.Read(ctx, callerOf(c), body)
}

func (s *Handlers) useObject(ctx context.Context, c web.Context, body p11object.Use) (p11object.Result, error) {
	return s.Objects.Use(ctx, callerOf(c), body)
}

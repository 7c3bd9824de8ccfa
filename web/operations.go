package web

import (
	"cmp"
	"context"

	"chancery/api"
	"chancery/web/bodies"
)

// Query returns the route of a GET operation. The handler returns the response's body.
func Query[Out any](op api.Query[Out], handle func(context.Context, Context) (Out, error)) Route {
	return Custom(op.Operation, func(c Context) error {
		response, err := handle(c.Request().Context(), c)
		if err != nil {
			return err
		}
		return WriteJSON(c, op.Status(), response)
	})
}

// Action returns the route of a POST operation. The handler gets the request's body, and returns the response's body.
func Action[In, Out any](op api.Action[In, Out], handle func(context.Context, Context, In) (Out, error)) Route {
	return CustomResponse(op, func(ctx context.Context, c Context, body In) error {
		response, err := handle(ctx, c, body)
		if err != nil {
			return err
		}
		return WriteJSON(c, op.Status(), response)
	})
}

// Command is [Action] for an operation without a result.
func Command[In any](op api.Action[In, api.Empty], handle func(context.Context, Context, In) error) Route {
	return Action(op, func(ctx context.Context, c Context, body In) (api.Empty, error) {
		return api.Empty{}, handle(ctx, c, body)
	})
}

// CustomResponse is [Action] for a handler that writes the response itself, because it has several kinds.
func CustomResponse[In, Out any](op api.Action[In, Out], handle func(context.Context, Context, In) error) Route {
	return Custom(op.Operation, func(c Context) error {
		body, err := Body(c, op)
		if err != nil {
			return err
		}

		ctx, cancel := contextOf(c, op.Operation)
		defer cancel()

		return handle(ctx, c, body)
	})
}

// Custom returns the route of an operation whose handler reads the request and writes the response itself.
//
// Every route is on the HTTPS listener, and its handler runs only for a caller who has the operation's permission on at least one
// resource. The service that the handler calls checks the permission on the resource.
func Custom(op api.Operation, handle Handler) Route {
	return Route{op: op, listeners: ListenerHTTPS, handle: handle}
}

// Body reads the request of an operation as [ReadJSON] does, within the operation's size limit.
func Body[In, Out any](c Context, op api.Action[In, Out]) (body In, err error) {
	if op.Has(api.OptionalBody) && c.Request().ContentLength == 0 {
		return body, nil
	}

	err = readJSON(c, &body, cmp.Or(op.MaxBody, bodies.Small))
	return body, err
}

// contextOf returns the context in which a POST operation runs.
func contextOf(c Context, op api.Operation) (context.Context, context.CancelFunc) {
	switch {
	case op.Has(api.Cancellable | api.ReadOnly):
		return c.Request().Context(), func() {}
	case op.Has(api.Slow):
		return DetachSlow(c)
	}
	return Detach(c)
}

package setup

import (
	"context"
	"encoding/json/v2"
	"time"

	"chancery/admin"
	"chancery/feature/connect"
	"chancery/internal/refusal"
)

// Connection is a request to connect a program, as its requester follows it.
type Connection struct {
	connect.Parameters
	Template connect.Template

	// These are set once the request is done.
	Result connect.Result
	Since  connect.Since
	Until  time.Time // the expiry of the request
}

// Read returns a requester's request to connect something. Errors: *refusal.Error, also for the request of somebody else.
func Read(templates connect.Templates, a *admin.Approval, requester string) (Connection, error) {
	c, err := ConnectionOf(templates, a)
	if err == nil && c.Owner != requester {
		return c, errNoConnection
	}
	return c, err
}

var errNoConnection = refusal.New(refusal.NoSuchItem, "id", "you have made no request with this id to connect a program")

// ConnectionOf is [Read] for anyone's request.
func ConnectionOf(templates connect.Templates, a *admin.Approval) (c Connection, err error) {
	if a.Asked.Action != admin.ConnectProgram {
		return c, errNoConnection
	}
	if c.Parameters, err = admin.DecodeParameters[connect.Parameters](a.Parameters); err != nil {
		return c, err
	}
	if c.Template, err = templates.Find(c.Use); err != nil {
		return c, errNoConnection
	}

	if a.State == admin.Done {
		c.Since = connect.Since{Time: a.Asked.NotBefore, Entry: a.EndLeaf}
		c.Until = a.Asked.Expires
		err = json.Unmarshal(a.Result, &c.Result)
	}
	return c, err
}

// Collect returns the lines with the secret that a request made, for its requester, or nil if there is none to collect.
func (s *Service) Collect(ctx context.Context, site connect.Site, p connect.Parameters, r connect.Result) ([]connect.Snippet, error) {
	collect := s.handler(p.Use).Collect
	if collect == nil {
		return nil, nil
	}
	return collect(ctx, site, p, r)
}

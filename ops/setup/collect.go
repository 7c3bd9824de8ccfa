package setup

import (
	"context"
	"encoding/json/v2"

	"chancery/admin"
	"chancery/feature/connect"
	"chancery/internal/refusal"
)

// Connection is a request to connect a program, as its requester follows it.
type Connection struct {
	connect.Parameters
	Offer  connect.Offer
	Result connect.Result // once the request is done
}

// Read returns a requester's request for a credential. Errors: *refusal.Error, also for the request of somebody else.
func Read(offers connect.Offers, a *admin.Approval, requester string) (c Connection, err error) {
	if a.Asked.Action == admin.ConnectProgram {
		if c.Parameters, err = admin.DecodeParameters[connect.Parameters](a.Parameters); err != nil {
			return c, err
		}
	}

	c.Offer, err = offers.Find(c.Use)
	hasCredential := err == nil && c.Offer.Gives != connect.NoCredential
	if c.Owner != requester || !hasCredential {
		return c, refusal.New(refusal.NoSuchItem, "id", "you have made no request with this id to connect a program")
	}

	if a.State == admin.Done {
		err = json.Unmarshal(a.Result, &c.Result)
	}
	return c, err
}

// Collect returns the lines with the secret that a request made, for its requester, or nil if there is none to collect.
func (s *Service) Collect(ctx context.Context, site connect.Site, p connect.Parameters, r connect.Result) ([]connect.Recipe, error) {
	collect := s.handler(p.Use).Collect
	if collect == nil {
		return nil, nil
	}
	return collect(ctx, site, p, r)
}

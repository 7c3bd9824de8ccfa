package credential

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"chancery/admin"
	"chancery/ca"
)

// Renewals finds the certificates that have renewed themselves; *ca.Inventory implements it.
type Renewals interface {
	UnexpiredRenewals(ctx context.Context) ([]ca.RenewalLink, error)
	Issued(ctx context.Context, serials []string) ([]*ca.Certificate, error)
}

// Survey lists current certificates that renew themselves at the API, and need a decision.
type Survey struct {
	Orphaned []*ca.Certificate // their first requester has lost access, so they will expire
	Endless  []*ca.Certificate // a release up to 0.5.0 issued them with a chosen end, which it did not record, so they renew beyond it
}

// Survey looks at every chain that has been renewed at the API, and has not been replaced or revoked.
func (c *Checker) Survey(ctx context.Context, renewals Renewals) (s Survey, err error) {
	links, err := renewals.UnexpiredRenewals(ctx)
	if err != nil {
		return s, fmt.Errorf("listing renewals: %w", err)
	}

	origins := map[string]Origin{}
	var serials []string
	for _, stored := range links {
		link := Link{Evidence: stored.Evidence}
		origin, stated := link.ownOrigin()
		if stated && strings.HasPrefix(link.fact("request"), renewalRequest) {
			origins[stored.Serial] = origin
			serials = append(serials, stored.Serial)
		}
	}

	certs, err := renewals.Issued(ctx, serials)
	if err != nil {
		return s, err
	}

	creators := knownCreators{Creators: c.Creators, found: map[string]admin.Principal{}}
	for _, cert := range certs {
		if cert.Renewed || cert.Revoked != nil || cert.Cut {
			continue
		}

		origin := origins[cert.Serial]
		err := checkRequester(ctx, creators, cert, origin)
		_, denied := errors.AsType[*Denial](err)
		switch {
		case denied:
			s.Orphaned = append(s.Orphaned, cert)
		case err != nil:
			return s, err
		case origin.Access == "" && hasChosenLifetime(cert):
			s.Endless = append(s.Endless, cert)
		}
	}
	return s, nil
}

// hasChosenLifetime recognizes a lifetime that a requester chose. A profile's lifetime is whole minutes, including the last second. A
// chosen one counts from the request, and has that second added.
func hasChosenLifetime(c *ca.Certificate) bool {
	lifetime := c.NotAfter.Sub(c.NotBefore) + time.Second
	return lifetime%time.Minute != 0 && !c.EndsWithIssuer
}

// knownCreators remembers the requesters that still have access, since a few of them have requested most certificates.
type knownCreators struct {
	admin.Creators
	found map[string]admin.Principal
}

func (k knownCreators) Creator(ctx context.Context, c admin.Creator) (admin.Principal, error) {
	access, err := c.Origin.Text()
	if err != nil {
		return admin.Principal{}, err
	}

	key := c.Requester + " " + access
	if who, known := k.found[key]; known && !who.Created.After(c.At) {
		return who, nil
	}

	who, err := k.Creators.Creator(ctx, c)
	if err == nil {
		k.found[key] = who
	}
	return who, err
}

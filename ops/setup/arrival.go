package setup

import (
	"context"
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/workload"
	"chancery/audit/activity"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/feature/connect"
)

// Traffic reads what clients have asked of the CA. Everybody who may make requests may read all of it.
type Traffic struct {
	Certificates func(context.Context, ca.Query) (ca.Page, error)
	Requests     func(context.Context, admin.State) ([]*admin.Approval, error)
	Refusals     func(context.Context) ([]workload.Refusal, error) // newest first
}

// watchTime is how long after a request its first use is looked for. It bounds what a search has to read.
const watchTime = 14 * 24 * time.Hour

// Arrival reports whether what a request has connected works. It returns nil before the request is done, and once it is old.
func (s *Service) Arrival(ctx context.Context, c Connection) (*connect.Arrival, error) {
	if c.Since.Entry == 0 || time.Since(c.Since.Time) > watchTime {
		return nil, nil
	}

	// Success comes first: a refusal before it was fixed, and a refusal after it belongs to another client.
	for _, find := range []func(context.Context, Connection) (*connect.Arrival, error){
		s.arrivalAtFeature, s.useOfKey, s.newestCertificate, s.pendingRequest, s.newestRefusal,
	} {
		if found, err := find(ctx, c); found != nil || err != nil {
			return found, err
		}
	}
	return &connect.Arrival{Progress: connect.Waiting}, nil
}

func (s *Service) arrivalAtFeature(ctx context.Context, c Connection) (*connect.Arrival, error) {
	find := s.handler(c.Use).Arrival
	if find == nil {
		return nil, nil
	}
	return find(ctx, c.Parameters, c.Since)
}

// isOwn reports whether a requester is the program that was connected.
func (c Connection) isOwn(requester string) bool {
	return slices.ContainsFunc(c.Template.TracesOf(c.Parameters).Requesters, func(beginning string) bool {
		return strings.HasPrefix(requester, beginning)
	})
}

func (s *Service) useOfKey(ctx context.Context, c Connection) (*connect.Arrival, error) {
	if !c.Template.IsForKey() {
		return nil, nil
	}

	var versions [][32]byte
	for _, k := range s.Keys.HSM.Keys() {
		if KeyName(k.Name) == c.Key {
			versions = append(versions, sha256.Sum256(k.SPKI))
		}
	}
	if versions == nil {
		return nil, nil
	}

	period := activity.Period{From: activity.DayOf(c.Since.Time), To: activity.DayOf(time.Now())}
	report, err := s.Keys.KeyService.Activity.Report(ctx, versions, period)
	if err != nil {
		return nil, err
	}

	slices.SortFunc(report.Uses, func(a, b activity.Use) int { return b.Last.Compare(a.Last) })
	for _, use := range report.Uses {
		if c.isOwn(use.Requester) && !use.Last.Before(c.Since.Time) {
			return &connect.Arrival{Progress: connect.Arrived, At: use.Last, Requester: use.Requester}, nil
		}
	}
	return nil, nil
}

func (s *Service) newestCertificate(ctx context.Context, c Connection) (*connect.Arrival, error) {
	if c.Template.IsForKey() {
		return nil, nil
	}

	for _, beginning := range c.Template.TracesOf(c.Parameters).Requesters {
		ofRequesters := []certsearch.Term{{Key: certsearch.ByAccount, Text: beginning + "*"}}
		page, err := ca.FillPage(ctx, s.Traffic.Certificates, ca.Query{Terms: ofRequesters, At: time.Now(), Limit: 1})
		if err != nil {
			return nil, err
		}
		if len(page.Certificates) == 0 || page.Certificates[0].Done < c.Since.Entry {
			continue
		}

		newest := page.Certificates[0]
		found := &connect.Arrival{Progress: connect.Arrived, At: newest.NotBefore, Requester: newest.Requester, Serial: newest.Serial}
		for _, name := range newest.Names {
			found.Names = append(found.Names, name.Value)
		}
		return found, nil
	}
	return nil, nil
}

// pendingRequest finds a signature that waits for approval.
func (s *Service) pendingRequest(ctx context.Context, c Connection) (*connect.Arrival, error) {
	if !c.Template.TakesApproval {
		return nil, nil
	}

	pending, err := s.Traffic.Requests(ctx, admin.Pending)
	if err != nil {
		return nil, err
	}

	for _, a := range pending {
		if c.isOwn(a.Asked.Requester) {
			return &connect.Arrival{Progress: connect.Arrived, At: a.Asked.NotBefore, Requester: a.Asked.Requester, Request: a.ID}, nil
		}
	}
	return nil, nil
}

func (s *Service) newestRefusal(ctx context.Context, c Connection) (*connect.Arrival, error) {
	all, err := s.Traffic.Refusals(ctx)
	if err != nil {
		return nil, err
	}

	traces := c.Template.TracesOf(c.Parameters)
	for _, r := range all {
		// Several connections may share a path, as the namespaces of a cluster do.
		atOwnPath := slices.ContainsFunc(traces.Paths, func(part string) bool { return strings.Contains("/"+r.Path+"/", part) })
		mayBeOwn := r.Requester == "" || traces.Requesters == nil
		if r.At.After(c.Since.Time) && (atOwnPath && mayBeOwn || c.isOwn(r.Requester)) {
			return &connect.Arrival{Progress: connect.Refused, At: r.At, Requester: r.Requester, Reason: r.Told, Remedy: r.Cause}, nil
		}
	}
	return nil, nil
}

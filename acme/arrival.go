package acme

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"chancery/feature/connect"
)

// arrival finds the newest certificate of a provisioner that a request has made, or else the newest reason why there is none.
func (off *Office) arrival(ctx context.Context, p connect.Parameters, since connect.Since) (*connect.Arrival, error) {
	filter := OrderFilter{Provisioner: p.Name, Since: since.Time, Status: Valid, Now: off.cfg.Now()}
	issued, err := off.cfg.Storage.Inspector.ACMESearchOrders(ctx, filter, Cursor{}, 1)
	if err != nil {
		return nil, err
	}
	if len(issued) > 0 {
		return arrivalOf(connect.Arrived, issued[0]), nil
	}

	filter.Status = Invalid
	failed, err := off.failedOrder(ctx, filter)
	if err != nil {
		return nil, err
	}

	// A registration or a name that is refused leaves no order.
	const searched = 200
	incidents, err := off.cfg.Storage.Inspector.ACMERefusals(ctx, "", "", searched)
	if err != nil {
		return nil, err
	}

	for _, i := range incidents {
		isNewest := i.At.After(since.Time) && (failed == nil || i.At.After(failed.At))
		if isNewest && strings.HasPrefix(i.Path, p.Name+"/") && i.Problem != nil {
			return refusalOf(i, p.Domains), nil
		}
	}
	return failed, nil
}

func refusalOf(i Incident, domains []string) *connect.Arrival {
	found := &connect.Arrival{Progress: connect.Refused, At: i.At, Reason: i.Problem.Detail}
	for _, about := range i.Problem.Subproblems {
		if about.Identifier != nil {
			found.Names = append(found.Names, about.Identifier.Value)
		}
	}

	if i.Problem.Type == RejectedIdentifier {
		found.Remedy = fmt.Sprintf("the provisioner was created for %s; ask for a full name below one of these",
			strings.Join(domains, ", "))
	}
	return found
}

// failedOrder explains the newest order of a filter, or returns nil if there is none.
func (off *Office) failedOrder(ctx context.Context, filter OrderFilter) (*connect.Arrival, error) {
	orders, err := off.cfg.Storage.Inspector.ACMESearchOrders(ctx, filter, Cursor{}, 1)
	if err != nil || len(orders) == 0 {
		return nil, err
	}
	timeline, err := off.Inspect(ctx, orders[0].ID)
	if err != nil {
		return nil, err
	}

	var problem *Problem
	for _, authz := range timeline.Authzs {
		for _, challenge := range authz.Challenges {
			problem = cmp.Or(problem, challenge.Error)
		}
	}

	found := arrivalOf(connect.Refused, timeline.Order)
	found.Remedy = timeline.Remedy.Text
	if problem = cmp.Or(problem, timeline.Order.Error); problem != nil {
		found.Reason = problem.Detail
	}
	return found, nil
}

func arrivalOf(progress connect.Progress, o Order) *connect.Arrival {
	found := &connect.Arrival{Progress: progress, At: o.Created, Requester: requester(o.Account)}
	if progress == connect.Arrived {
		found.Serial = o.Serial
	}
	for _, name := range o.Names {
		found.Names = append(found.Names, name.Value)
	}
	return found
}

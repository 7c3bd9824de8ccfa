package vault

import (
	"context"

	"golang.org/x/sync/errgroup"

	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/kms/gateway"
)

// batchItem is a request or an answer in a batch. The answer repeats the reference of its request.
type batchItem[T any] struct {
	Members   T      `json:",embed"`
	Reference string `json:"reference"`
}

// batchRequest is one request, or a batch of them.
type batchRequest[Request any] struct {
	batchItem[Request]
	Batch []batchItem[Request] `json:"batch_input"`
}

type batchAnswer[Answer any] struct {
	Results []batchItem[*Answer] `json:"batch_results"`
}

// each does an operation for a request, or for each item of its batch. A batch succeeds or fails as a whole.
func each[Request, Answer any](
	ctx context.Context, key string, body []byte, do func(ctx context.Context, key string, in Request) (*Answer, error),
) (any, error) {
	var in batchRequest[Request]
	if err := gateway.Decode(body, &in); err != nil {
		return nil, err
	}
	if in.Batch == nil {
		return do(ctx, key, in.Members)
	}
	if len(in.Batch) > 1000 {
		return nil, kms.Refuse(refusal.Invalid, "batch_input has more than 1000 items")
	}
	results := make([]batchItem[*Answer], len(in.Batch))
	var g errgroup.Group
	g.SetLimit(audit.MaxUses)
	for i, item := range in.Batch {
		g.Go(func() error {
			out, err := do(ctx, key, item.Members)
			if refused := refusal.As(err); refused != nil {
				return kms.Refuse(refused.Code, "batch_input[%d]: %s", i, refused.Detail)
			}
			if err != nil {
				return err
			}
			results[i] = batchItem[*Answer]{Members: out, Reference: item.Reference}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return batchAnswer[Answer]{Results: results}, nil
}

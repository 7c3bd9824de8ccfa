package batching

import (
	"context"
	"fmt"
)

// MaxTogether is how many uses one caller may bring at once. With the longest requester they still fit into one entry.
const MaxTogether = 32

// DoTogether is Do for a caller who has collected uses itself. They form a batch of their own, which waits for nobody. If the quota or the
// rate runs out among them, it returns the results of the first uses together with the error of that limit. Any other failure, of whichever
// use, is returned without results.
func (g *Batcher) DoTogether(ctx context.Context, lane Lane, uses []Use) ([]Result, error) {
	if len(uses) == 0 || len(uses) > MaxTogether {
		return nil, fmt.Errorf("%d uses at once; must be 1 to %d", len(uses), MaxTogether)
	}

	if len(uses) == 1 {
		result, err := g.Do(ctx, lane, uses[0])
		if err != nil {
			return nil, err
		}
		return []Result{result}, nil
	}

	batch := make([]*call, len(uses))
	for i, use := range uses {
		if err := lane.Key.Check(lane.Op, use.Message); err != nil {
			return nil, err
		}
		batch[i] = &call{Use: use}
	}

	runWithinQuota(lane, batch)

	// A limit is spent in the order of the uses, so the uses that succeeded come first.
	var results []Result
	for _, c := range batch {
		if isAboveLimit(c.err) {
			return results, c.err
		}
		if c.err != nil {
			return nil, c.err
		}
		results = append(results, c.result)
	}

	return results, nil
}

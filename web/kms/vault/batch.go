package vault

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/kms/gateway"
)

const maxItems = 1000

// batchItem is a request or an answer in a batch. The answer repeats the reference of its request.
type batchItem[T any] struct {
	Members   T    `json:",embed"`
	Reference text `json:"reference"`
}

// batchRequest is one request, or a batch of them.
type batchRequest[Request any] struct {
	batchItem[Request]
	Batch       jsontext.Value `json:"batch_input"`
	PartialCode number         `json:"partial_failure_response_code"`
	Unknown     jsontext.Value `json:",embed"`
}

// layout says where the members of a batch belong. Those that are not shared belong in the items.
type layout struct {
	shared []string // hold for the whole batch
	// decisive members change the result, so a batch is refused if it has one beside an item that lacks it.
	decisive []string
}

var (
	sealingLayout = layout{decisive: []string{"context", "associated_data", "bits", "nonce", "padding_scheme", "encrypt_padding_scheme"}}
	// what Vault's clients have encrypted with a misplaced context must stay readable
	openingLayout = layout{}
	rewrapLayout  = layout{decisive: []string{"nonce", "encrypt_padding_scheme"}} // it keeps the binding that exists
	signingLayout = layout{shared: []string{
		"prehashed", "hash_algorithm", "algorithm", "signature_algorithm", "marshaling_algorithm", "salt_length", "key_version",
	}}
)

// checkBeside looks at the members beside batch_input, most of which Vault drops in silence.
func checkBeside[Request any](c *call, l layout, all Request, items []batchItem[Request]) error {
	ignored := slices.DeleteFunc(givenMembers(all), func(name string) bool { return slices.Contains(l.shared, name) })
	for _, name := range ignored {
		lacks := func(item batchItem[Request]) bool { return !slices.Contains(givenMembers(item.Members), name) }
		if slices.Contains(l.decisive, name) && slices.ContainsFunc(items, lacks) {
			return kms.Refuse(refusal.Invalid, "%s beside batch_input does not apply to the items; give it in each of them", name)
		}
	}
	if len(ignored) > 0 {
		c.warnings = append(c.warnings, "Endpoint ignored these parameters beside batch_input: ["+strings.Join(ignored, " ")+"]")
	}
	return nil
}

type batchAnswer[Answer any] struct {
	Results []batchItem[*Answer] `json:"batch_results"`
}

// operation answers one item. Members that hold for a whole batch are read from all; without a batch, the two are the same.
type operation[Request, Answer any] func(c *call, ctx context.Context, all, item Request) (*Answer, error)

// each does an operation for a request, or for each item of its batch. A batch succeeds or fails as a whole.
func each[Request, Answer any](do operation[Request, Answer], l layout) func(*call, context.Context) (any, error) {
	return func(c *call, ctx context.Context) (any, error) {
		var in batchRequest[Request]
		if err := gateway.Decode(c.body, &in); err != nil {
			return nil, err
		}
		c.warnOfUnknown("", addNames(nil, in.Unknown))
		if in.Batch == nil || in.Batch.Kind() == 'n' {
			return do(c, ctx, in.Members, in.Members)
		}
		out, err := do.batch(c, l, in)
		if refused := refusal.As(err); refused != nil && in.PartialCode != 0 {
			return nil, kms.Refuse(refused.Code,
				"%s; partial_failure_response_code is not supported: a batch fails as a whole", refused.Detail)
		}
		return out, err
	}
}

func (do operation[Request, Answer]) batch(c *call, l layout, in batchRequest[Request]) (*batchAnswer[Answer], error) {
	items, err := readItems[Request](c, in.Batch)
	if err != nil {
		return nil, err
	}
	if err := checkBeside(c, l, in.Members, items); err != nil {
		return nil, err
	}
	results := make([]batchItem[*Answer], len(items))
	g, running := errgroup.WithContext(c.untimed)
	g.SetLimit(audit.MaxUses)
	for i, item := range items {
		g.Go(func() error {
			if err := running.Err(); err != nil { // no answer will be sent, so the key is not used further
				return err
			}
			ctx, cancel := context.WithTimeout(c.untimed, c.Timeout)
			defer cancel()
			out, err := do(c, ctx, in.Members, item.Members)
			if err != nil {
				return atItem(i, err)
			}
			results[i] = batchItem[*Answer]{Members: out, Reference: item.Reference}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return &batchAnswer[Answer]{Results: results}, nil
}

// readItems reads them one by one, because a body can hold millions of empty ones.
func readItems[Request any](c *call, list jsontext.Value) ([]batchItem[Request], error) {
	if list.Kind() != '[' {
		return nil, kms.Refuse(refusal.Invalid, "batch_input must be a list of objects")
	}
	d := jsontext.NewDecoder(bytes.NewBuffer(list))
	if _, err := d.ReadToken(); err != nil {
		return nil, err
	}
	var items []batchItem[Request]
	var unknown []string
	for d.PeekKind() != ']' {
		if len(items) == maxItems {
			return nil, kms.Refuse(refusal.Invalid, "batch_input has more than %d items", maxItems)
		}
		object, err := d.ReadValue()
		if err != nil {
			return nil, err
		}
		var item struct {
			batchItem[Request]
			Unknown jsontext.Value `json:",embed"`
		}
		if err := gateway.Decode(object, &item); err != nil {
			return nil, atItem(len(items), err)
		}
		items = append(items, item.batchItem)
		unknown = addNames(unknown, item.Unknown)
	}
	c.warnOfUnknown(" in batch_input", unknown)
	return items, nil
}

// atItem has a refusal name its item. Other errors stay as they are.
func atItem(i int, err error) error {
	if refused := refusal.As(err); refused != nil {
		return kms.Refuse(refused.Code, "batch_input[%d]: %s", i, refused.Detail)
	}
	return err
}

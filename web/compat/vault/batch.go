package vault

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/compat/gateway"
	"chancery/web/problem"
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

// layout says where the members of a batch belong. Members that are not shared belong in the items.
type layout struct {
	shared []string // hold for the whole batch
	// decisive members change the result, so a batch is refused if it has such a member beside an item that lacks it.
	decisive []string
	// failsLoudly batches have the status 400 if an item fails, or the status that partial_failure_response_code names.
	failsLoudly bool
}

var (
	encryptionLayout = layout{decisive: []string{"context", "associated_data", "bits", "nonce", "padding_scheme", "encrypt_padding_scheme"}}
	encryptLayout    = layout{decisive: encryptionLayout.decisive, failsLoudly: true}
	hmacLayout       = layout{shared: []string{"algorithm", "key_version"}}
	// what Vault's clients have encrypted with a misplaced context must stay readable
	openingLayout = layout{failsLoudly: true}
	rewrapLayout  = layout{decisive: []string{"nonce", "encrypt_padding_scheme"}} // it keeps the binding that exists
	signingLayout = layout{shared: []string{
		"prehashed", "hash_algorithm", "algorithm", "signature_algorithm", "marshaling_algorithm", "salt_length", "key_version",
	}}
)

// checkBeside looks at the members beside batch_input, most of which Vault drops in silence.
func checkBeside[Request any](c *call, l layout, all Request, items []readItem[Request]) error {
	ignored := slices.DeleteFunc(givenMembers(all), func(name string) bool { return slices.Contains(l.shared, name) })
	for _, name := range ignored {
		lacks := func(item readItem[Request]) bool {
			return item.err == nil && !slices.Contains(givenMembers(item.Members), name)
		}
		if slices.Contains(l.decisive, name) && slices.ContainsFunc(items, lacks) {
			return kms.Refuse(refusal.Invalid, "%s beside batch_input does not apply to the items; give it in each of them", name)
		}
	}

	if len(ignored) > 0 {
		c.warnings = append(c.warnings, "Endpoint ignored these parameters beside batch_input: ["+strings.Join(ignored, " ")+"]")
	}

	return nil
}

type batchAnswer struct {
	Results []any `json:"batch_results"` // a batchItem with the answer, or with an itemFailure
}

type itemFailure struct {
	Error string `json:"error"`
}

// operation answers one item. Members that hold for a whole batch are read from all; without a batch, the two are the same.
type operation[Request, Answer any] func(c *call, ctx context.Context, all, item Request) (*Answer, error)

// each does an operation for a request, or for each item of its batch.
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
		return do.batch(c, l, in)
	}
}

// batch does all items that can be done. An error that is not a refusal, such as an outage, fails it as a whole.
func (do operation[Request, Answer]) batch(c *call, l layout, in batchRequest[Request]) (any, error) {
	if in.PartialCode != 0 && (in.PartialCode < 200 || in.PartialCode > 599) {
		return nil, kms.Refuse(refusal.Invalid, "partial_failure_response_code must be an HTTP status from 200 to 599")
	}

	items, err := readItems[Request](c, in.Batch)
	if err != nil {
		return nil, err
	}
	if err := checkBeside(c, l, in.Members, items); err != nil {
		return nil, err
	}

	out := &batchAnswer{Results: make([]any, len(items))}
	refusals := make([]*refusal.Error, len(items))
	g, running := errgroup.WithContext(c.untimed)
	g.SetLimit(audit.MaxUses)

	for i, item := range items {
		g.Go(func() error {
			if err := running.Err(); err != nil { // no answer will be sent, so the key is not used further
				return err
			}

			answer, err := do.item(c, in.Members, item)
			out.Results[i] = batchItem[*Answer]{Members: answer, Reference: item.Reference}
			refusals[i] = refusal.As(err)
			if refusals[i] == nil {
				return err
			}

			failure := itemFailure{Error: problem.PrintableText(refusals[i].Detail)}
			out.Results[i] = batchItem[itemFailure]{Members: failure, Reference: item.Reference}
			return nil
		})
	}

	if err := g.Wait(); err != nil {
		return nil, err
	}

	return conclude(c, l, int(in.PartialCode), out, refusals)
}

func (do operation[Request, Answer]) item(c *call, all Request, item readItem[Request]) (*Answer, error) {
	if item.err != nil {
		return nil, item.err
	}
	ctx, cancel := context.WithTimeout(c.untimed, c.Timeout)
	defer cancel()
	return do(c, ctx, all, item.Members)
}

// conclude gives a batch its status. If no item was done, the cause is usually the key or the caller, and the first refusal is the
// answer; only bad plaintexts and ciphertexts are then still reported one by one.
func conclude(c *call, l layout, partialStatus int, out *batchAnswer, refusals []*refusal.Error) (any, error) {
	first := cmp.Or(refusals...)
	if first == nil {
		return out, nil
	}

	someDone := slices.Contains(refusals, nil)
	for i, r := range refusals {
		if !someDone && !(l.failsLoudly && refusal.Is(r, refusal.Invalid, refusal.BadCiphertext, refusal.WrongKey)) {
			return nil, kms.Refuse(r.Code, "batch_input[%d]: %s", i, r.Detail)
		}
	}

	c.Refused(audit.Refusal{Kind: "kms:" + string(first.Code), Detail: "vault", Client: c.caller.Note.Get("address")})
	if !l.failsLoudly {
		return out, nil
	}

	status := http.StatusBadRequest
	if someDone {
		status = cmp.Or(partialStatus, status)
	}

	body, err := json.Marshal(c.wrap("", "", out)) // Vault names no mount here
	if err != nil {
		return nil, err
	}

	return gateway.Raw{Status: status, Body: body}, nil
}

// readItem is an item of a request, or why it cannot be read.
type readItem[Request any] struct {
	batchItem[Request]
	err error
}

// readItems reads the items one by one, because a body can hold millions of empty items.
func readItems[Request any](c *call, list jsontext.Value) ([]readItem[Request], error) {
	if list.Kind() != '[' {
		return nil, kms.Refuse(refusal.Invalid, "batch_input must be a list of objects")
	}

	d := jsontext.NewDecoder(bytes.NewBuffer(list))
	if _, err := d.ReadToken(); err != nil {
		return nil, err
	}

	var items []readItem[Request]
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
		unreadable := gateway.Decode(object, &item)
		if unreadable != nil { // its reference may come after the member at fault
			var rest batchItem[struct{}]
			_ = gateway.Decode(object, &rest)
			item.Reference = rest.Reference
		}

		items = append(items, readItem[Request]{batchItem: item.batchItem, err: unreadable})
		unknown = addNames(unknown, item.Unknown)
	}

	c.warnOfUnknown(" in batch_input", unknown)
	return items, nil
}

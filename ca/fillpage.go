package ca

import "context"

// maxFillSearches bounds the work of [FillPage], for which somebody waits.
const maxFillSearches = 10

// FillPage continues a search that has stopped early, until it has q.Limit certificates or there are no more. It is for callers that
// show the first results and offer no next page. find is [Inventory.Certificates], or the same search in another order.
//
// After maxFillSearches the page may still be short. Code that must see every result follows [Page.Next] to its end instead.
func FillPage(ctx context.Context, find func(context.Context, Query) (Page, error), q Query) (Page, error) {
	var filled Page
	for range maxFillSearches {
		page, err := find(ctx, q)
		if err != nil {
			return Page{}, err
		}
		filled.Certificates = append(filled.Certificates, page.Certificates...)
		filled.Next = page.Next

		q.Before = page.Next
		q.Limit -= len(page.Certificates)
		if page.Next == 0 || q.Limit <= 0 {
			break
		}
	}

	return filled, nil
}

package acme

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chancery/acme/acmeapi"
	"chancery/cmd/internal/cli/client"
	"chancery/internal/plaintext"
)

var (
	orders   = client.Listing[acmeapi.Order]{Noun: "order", List: acmeapi.ListOrders.Operation, Member: "orders", Table: orderTable}
	accounts = client.Listing[acmeapi.Account]{
		Noun: "account", List: acmeapi.ListAccounts.Operation, Member: "accounts", Table: accountTable,
	}
	bindings = client.Listing[acmeapi.Binding]{
		Noun: "external account key", List: acmeapi.ListBindings.Operation, Member: "bindings", Table: bindingTable,
	}
)

// withOrder operates on the order that an argument identifies: its ID, its URL, or a name in it.
func withOrder(c *cobra.Command, v *client.View, word string, act func(*cobra.Command, *client.View, string) error) error {
	byName := func() (string, error) {
		order, err := orders.Only(c, &v.API, word, url.Values{"name": {word}}, func(acmeapi.Order) bool { return true })
		return order.ID, err
	}

	id := word[strings.LastIndex(word, "/")+1:]
	return client.ByIDOrName(id, func(id string) error { return act(c, v, id) }, byName)
}

// accountID finds an account by its contact, with or without "mailto:".
func accountID(c *cobra.Command, r *client.Remote, contact string) (string, error) {
	isMeant := func(given string) bool {
		return strings.EqualFold(given, contact) || strings.EqualFold(given, "mailto:"+contact)
	}
	account, err := accounts.Only(c, r, contact, url.Values{}, func(a acmeapi.Account) bool {
		return slices.ContainsFunc(a.Contact, isMeant)
	})
	return account.ID, err
}

// refuseContact only names the account that has a contact. Clients choose their contacts, so a thief could register a decoy.
func refuseContact(c *cobra.Command, r *client.Remote, contact string) (string, error) {
	id, err := accountID(c, r, contact)
	if err != nil {
		return "", err
	}
	return "", fmt.Errorf("account %s has that contact, but clients choose their own; check its orders, and give the ID",
		plaintext.Visible(id))
}

// bindingID counts revoked keys too, so that a label never stands for the replacement of a key that has leaked.
func bindingID(c *cobra.Command, r *client.Remote, label string) (string, error) {
	binding, err := bindings.Only(c, r, label, url.Values{}, func(b acmeapi.Binding) bool { return b.Label == label })
	return binding.KID, err
}

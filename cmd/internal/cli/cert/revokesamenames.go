package cert

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/ca"
	"chancery/cmd/internal/cli/client"
)

// maxNamesakeSearches is the number of revoked certificates above which the command does not look for others with their names.
const maxNamesakeSearches = 10

// noteSameNames lists the valid certificates that have the first name and the profile of a revoked one. They were issued separately, as
// with ACME, so only the user can tell whether they have the same holder. A user who may not search gets no list.
func (v *revoker) noteSameNames(c *cobra.Command, args []string) {
	serials, _ := serialsOf(args) // the revocation has read these files
	if v.reason == ca.Superseded.String() || v.only || len(serials) > maxNamesakeSearches {
		return
	}

	var all []api.Summary
	for _, number := range serials {
		for _, one := range v.sameNames(c, number) {
			if !slices.ContainsFunc(all, func(known api.Summary) bool { return known.Serial == one.Serial }) {
				all = append(all, one)
			}
		}
	}

	const heading = "Still valid, with the same name: %s. These were issued separately; if they have the same holder, revoke them too:"
	printSome(c.ErrOrStderr(), heading, len(all), all[:min(len(all), maxNamesakeSearches)])
}

func (v *revoker) sameNames(c *cobra.Command, text string) []api.Summary {
	number, err := client.PlainSerial(text)
	if err != nil {
		return nil
	}
	revoked, err := v.r.Get(c.Context(), api.ShowCertificate.For(number))
	if err != nil {
		return nil
	}

	name := revoked.CommonName
	if len(revoked.Names) > 0 {
		name = cmp.Or(revoked.Names[0].Value, name)
	}
	if name == "" {
		return nil
	}

	query := url.Values{"q": {fmt.Sprintf(`"%s" state:good`, name)}}
	listing := client.Listing[api.Summary]{Noun: "certificate", List: api.ListCertificates.Operation, Member: "certificates"}
	found, _ := listing.Find(c, &v.r, query, func(one api.Summary) bool {
		return one.Profile == revoked.Profile && hasName(one, name)
	})
	return found
}

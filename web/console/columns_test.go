package console_test

import (
	"strings"
	"testing"

	. "chancery/test/kit/consoletest"
)

func TestListsShowWhatHelps(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	Lacks(t, Has(t, v.Get("/console/certificates"), 200, ">Requested by<"), `<th scope="col">Serial`)
	Has(t, v.Get("/console/keys"), 200, `<th scope="col">HSMs</th>`, "<td>"+strings.Join(f.Keys[1].Members, ", ")+"</td>")
	Lacks(t, Has(t, v.Get("/console/acme/orders"), 200, "Connect ACME clients"), "Set up client")
}

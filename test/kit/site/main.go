// Package site runs the assembled program as a CA in a folder of the test, on SoftHSM tokens, and reaches it as its users do:
// through the API, ACME, the command line and a browser.
package site

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"chancery/test/kit/browse"
	"chancery/test/kit/loopback"
	"chancery/test/kit/program"
	"chancery/test/kit/tier"
)

// Main is the TestMain of a package whose tests start sites.
func Main(m *testing.M) {
	loopback.RunIfFirstProcess()
	flag.Parse()

	if tier.Includes(tier.Journeys) {
		if err := program.BuildChancery(); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
	}

	m.Run()
	browse.Close()
	os.RemoveAll(template.dir)
}

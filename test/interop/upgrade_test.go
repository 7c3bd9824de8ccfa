package interop

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// Two nodes of the previous release are upgraded one by one, while clients issue and revoke through the node that runs.
func TestRollingUpgrade(t *testing.T) {
	previous := program.Previous(t)
	first, monitor := site.NewOn(t, pgcluster.New(t).Database()), ports.Addr(t)
	first.Overlay(string(must1(os.ReadFile(first.OverlayFile))) + "ledger:\n  sweep: 100ms\nlisten:\n  metrics: " + monitor + "\n")

	// The previous release opens CRL shards by default, after 10,000 certificates.
	var second *site.Site
	withProgram(previous, func() {
		first.Start()
		first.PutInForce(map[string]string{"issuers/issuing": `{"crl": {"shard_size": 20}}`})
		await.Until(t, "certificates name the second shard", func() bool {
			return crlOf(must1(first.Issue(first.Client(), first.Token(), "filler.example"))) == "issuing/1"
		})
		first.PutInForce(map[string]string{"issuers/issuing": `{}`})

		second = first.AnotherNode("second")
		second.Start()
	})

	onFirst := first.Load(2)
	onFirst.Begun()
	second.Stop()
	second.Start()
	onSecond := second.Load(2)
	onSecond.AllServed()
	onFirst.AllServed()

	// Versions are mixed. Each node issues and revokes, and the old node accepts what the new one writes.
	create := []string{"key", "create", "release", "--purpose", "code"}
	expect.Contains(t, "a request", second.Command(1, create...), "an older version of Chancery runs on 1 of the nodes")
	second.OneOrder()
	for _, issuing := range []*site.Site{first, second} {
		issued := must1(issuing.Issue(issuing.Client(), issuing.Token(), "revoked.example"))
		second.Command(0, "cert", "revoke", issued.Serial, "--cause", "keyCompromise")
		for _, serving := range []*site.Site{first, second} {
			await.Until(t, "the CRL has the revocation", func() bool { return serving.OnCRL(crlOf(issued), issued.Serial) })
		}
	}

	onFirst.End()
	size := second.AuditVerify().Size
	await.Until(t, "the old node has checked what the new one wrote", func() bool {
		return sweptEntries(monitor) >= size || strings.Contains(first.Log.String(), "ALARM")
	})
	first.OneOrder()

	first.Stop()
	first.Start()
	onSecond.AllServed()
	onSecond.End()
	second.Decided(create...)

	expect.Equal(t, "the errors of the first node's clients", onFirst.Failed(), []error(nil))
	expect.Equal(t, "the errors of the second node's clients", onSecond.Failed(), []error(nil))
	for _, serial := range append(onFirst.Revoked, onSecond.Revoked...) {
		await.Until(t, "the CRL of the whole CA has "+serial, func() bool { return first.OnCRL("issuing", serial) })
	}
	for _, node := range []*site.Site{first, second} {
		expect.Equal(t, "whether a node raised an alarm", strings.Contains(node.Log.String(), "ALARM"), false)
	}
	first.AuditVerify()
	first.ExportVerify()
}

// withProgram makes another program the server and the command line of what do starts.
func withProgram(path string, do func()) {
	current := program.Chancery
	defer func() { program.Chancery = current }()

	program.Chancery = path
	do()
}

// sweptEntries returns how many entries of the audit log a node has verified.
func sweptEntries(metricsAddress string) (swept uint64) {
	response := must1(await.Client.Get("http://" + metricsAddress + "/metrics"))
	defer response.Body.Close()

	_, value, _ := strings.Cut(string(must1(io.ReadAll(response.Body))), "\nchancery_ledger_swept ")
	must1(fmt.Sscan(value, &swept))
	return swept
}

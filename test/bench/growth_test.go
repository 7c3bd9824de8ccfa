package bench

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/test/kit/await"
	"chancery/test/kit/meter"
	"chancery/test/kit/ports"
	"chancery/test/kit/site"
)

// BenchmarkGrowth compares a CA with a million certificates and orders and 100,000 accounts with a new one.
func BenchmarkGrowth(b *testing.B) {
	a := newArena(b)
	many, _ := manySite(b)
	a.start(many).Stop() // migrations, and CRLs that have become due in the cache
	monitor, began := ports.Addr(b), time.Now()
	a.start(many, "listen:", "  metrics: "+monitor)
	fmt.Printf("start: %v\n", time.Since(began).Round(time.Millisecond))
	for range time.Tick(time.Second) {
		resp := must1(await.Client.Get("http://" + monitor + "/metrics"))
		text := string(must1(io.ReadAll(resp.Body)))
		resp.Body.Close()
		if !strings.Contains(text, "swept_age_seconds -1") {
			break
		}
	}
	fmt.Printf("the sweeper has read the ledger after %v, with %v of CPU\n",
		time.Since(began).Round(time.Second), meter.Alone(many.Cmd.Process.Pid).CPU)

	both := []*contender{a.chancery("new", nil, a.start(site.New(b))), a.chancery("a million", nil, many)}
	for _, way := range []string{"ACME", "API"} {
		readIntoCache(b, filepath.Join(many.Dir, "chancery.db"))
		a.compare(b, way, 32, both...)
	}

	const idle = time.Minute
	before := []meter.Usage{meter.Of(both[0].pids...), meter.Of(both[1].pids...)}
	time.Sleep(idle)
	for i, c := range both {
		fmt.Printf("%s: idle %.2f%% of a core with the workers; the server alone has %d MB\n", c.name,
			100*meter.Of(c.pids...).Since(before[i]).CPU.Seconds()/idle.Seconds(), meter.Alone(c.pids[0]).Memory/1e6)
	}
}

// readIntoCache has the kernel keep a file in memory, as it does on a server that has room for its database. A virtual machine may give
// idle pages back to its host.
func readIntoCache(b *testing.B, path string) {
	file := must1(os.Open(path))
	defer file.Close()
	if _, err := io.Copy(io.Discard, file); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkNodes spreads one load over one, two and four nodes on one PostgreSQL. They share this machine's cores, so it shows
// where the CPU time goes, not the rate that as many machines would reach.
func BenchmarkNodes(b *testing.B) {
	a := newArena(b)
	pg := a.postgres()
	nodes := []*site.Site{a.start(site.NewOn(b, pg.Database()))}
	for _, n := range []int{1, 2, 4} {
		for len(nodes) < n {
			nodes = append(nodes, a.start(nodes[0].AnotherNode(fmt.Sprint("node", len(nodes)))))
		}
		c := a.chancery(fmt.Sprint("nodes: ", n), pg, nodes...)
		all, database := meter.Of(c.pids...), meter.Of(pg.Postmaster())
		cpu := a.compare(b, "ACME", mostClients, c)[0][figureCPU]
		shared := cpu * meter.Of(pg.Postmaster()).Since(database).CPU.Seconds() / meter.Of(c.pids...).Since(all).CPU.Seconds()
		fmt.Printf("per order of the cluster: PostgreSQL %.2f ms, each node %.2f ms\n", shared, (cpu-shared)/float64(n))
	}
}

package bench

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"chancery/test/kit/meter"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/site"
)

// distances are the round-trip times to PostgreSQL: on the same machine, in another zone, and in another region.
var distances = []time.Duration{0, 2 * time.Millisecond, 20 * time.Millisecond}

const distanceClients = 64

// BenchmarkDistance measures a CA whose PostgreSQL is behind a proxy that delays its answers. The proxy is there without a delay too, so
// the ratios show the cost of the distance, and not of the proxy.
func BenchmarkDistance(b *testing.B) {
	a := newArena(b)
	pg := a.postgres()
	proxy := pg.Distant(b)
	first := a.start(site.NewOn(b, proxy.URL(pg.Database())))
	one := a.chancery("one node", pg, first)

	b.Run("idle", func(*testing.B) { printIdleTrips(proxy) })

	rates := map[string][]float64{}
	for _, way := range []string{"API", "ACME"} {
		b.Run(way, func(b *testing.B) { rates[way] = a.atDistances(b, proxy, way, one, nil) })
	}
	b.Run("overload", func(b *testing.B) { overloadAtDistance(b, proxy, first) })

	b.Run("two nodes", func(b *testing.B) {
		proxy.SetDelay(0)
		two := a.chancery("two nodes", pg, first, a.start(first.AnotherNode("second")))
		for _, way := range []string{"API", "ACME"} {
			b.Run(way, func(b *testing.B) { a.atDistances(b, proxy, way, two, rates[way]) })
		}
	})
}

// atDistances prints and returns the rate at each distance. The ratios are to the rates of base, or without it to the local rate.
func (a *arena) atDistances(b *testing.B, proxy *pgcluster.Distant, way string, c *contender, base []float64) (rates []float64) {
	alone, many := make([]meter.Load, len(distances)), make([]meter.Load, len(distances))
	turn := func(load *meter.Load, clients int, length time.Duration) {
		if err := load.Turn(clients, length, func(caller int) error { return a.request(c, way, caller) }); err != nil {
			b.Fatalf("a turn of %s: %v", c.name, err)
		}
	}

	proxy.SetDelay(0)
	turn(&meter.Load{}, distanceClients, time.Second) // opens the connections, and prepares their statements
	for range a.rounds {
		for i, distance := range distances {
			proxy.SetDelay(distance)
			turn(&many[i], distanceClients, a.turn)
			turn(&alone[i], 1, a.turn/3)
		}
	}

	fmt.Printf("\n%-22s %14s %22s %10s %10s\n",
		way+", "+c.name, "1 client: ms", fmt.Sprint(distanceClients, ": per second"), "p50 ms", "p99 ms")
	for i, distance := range distances {
		rates = append(rates, many[i].Rate())
		reference := rates[0]
		if base != nil {
			reference = base[i]
		}
		fmt.Printf("%-22v %14.1f %15.0f %5.2f× %10.0f %10.0f\n", distance, milliseconds(alone[i].Percentile(50)),
			rates[i], rates[i]/reference, milliseconds(many[i].Percentile(50)), milliseconds(many[i].Percentile(99)))
	}
	return rates
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1e3 }

// printIdleTrips counts the round trips of a node that has finished the work of its start.
func printIdleTrips(proxy *pgcluster.Distant) {
	const settling, watched = 15 * time.Second, 2 * time.Minute

	time.Sleep(settling)
	recorded := proxy.Record(func() { time.Sleep(watched) })
	fmt.Printf("\nan idle node makes %.1f round trips a second\n", float64(len(recorded.Trips))/watched.Seconds())
}

// overloadAtDistance asks for more certificates than the node can issue at the greatest distance. Each must be issued or refused.
func overloadAtDistance(b *testing.B, proxy *pgcluster.Distant, s *site.Site) {
	const perSecond, length = 1000, 20 * time.Second

	client := s.Client()
	client.Transport.(*http.Transport).ForceAttemptHTTP2 = true
	proxy.SetDelay(slices.Max(distances))

	f := startFlood(perSecond, certificateRequest(s, client))
	time.Sleep(length)
	issued, refused := f.forget()
	if err := f.stop(); err != nil {
		b.Errorf("a request was neither served nor told to try later: %v", err)
	}

	fmt.Printf("\n%d certificates a second are asked for: %.0f are issued, the slowest in %.0f ms\n",
		perSecond, float64(len(issued))/length.Seconds(), milliseconds(slices.Max(issued)))
	if len(refused) > 0 {
		fmt.Printf("%.0f are refused, the slowest in %.0f ms: %v\n",
			float64(len(refused))/length.Seconds(), milliseconds(slices.Max(refused)), f.lastRefusal())
	}
}

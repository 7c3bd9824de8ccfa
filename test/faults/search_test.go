package faults

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"

	"chancery/test/kit/await"
	"chancery/test/kit/tier"
)

// TestSearch is make faults. Without options it has a fixed seed and one deck of faults, which take a few minutes.
func TestSearch(t *testing.T) {
	tier.Long(t)

	sizes := []int{1, 3}
	if *onlyNodes > 0 {
		sizes = []int{*onlyNodes}
	}

	for _, nodes := range sizes {
		t.Run(fmt.Sprint("nodes=", nodes), func(t *testing.T) {
			t.Parallel()
			search(newCluster(t, nodes, usersFor(t, nodes)))
		})
	}
}

// decksPerCalm is how many decks of faults come between two calms.
const decksPerCalm = 4

func search(c *cluster) {
	c.awaitClients(c.history.Now())

	random := rand.New(rand.NewPCG(*seed, uint64(len(c.nodes))))
	began := time.Now()
	enough := func() bool {
		return c.report.faults >= *minFaults && c.report.byKind[powerCut] >= *minPowerCuts && time.Since(began) >= *minDuration
	}

	// Every kind of fault is in the first deck, which is always played to its end.
	for decks := 1; decks == 1 || !enough(); decks++ {
		for _, next := range deal(c, random) {
			if decks > 1 && enough() {
				break
			}
			// A short history is quickly checked, and a gross fault then ends the run at once.
			if decks == 1 {
				c.checkHistory()
			}
			c.play(next)
		}

		if decks%decksPerCalm == 0 && !enough() {
			c.calm()
			c.checkHistory()
			c.report.progress()
		}
	}

	c.calm()
	c.evaluate()
}

// episode is a few faults that overlap. When it ends, all are healed and all nodes are ready.
type episode struct {
	faults []drawn
	before time.Duration // without faults
	hold   time.Duration // with all of them
}

// drawn is a fault with all that chance decides about it. Nothing is drawn later, so timing does not change what a seed means.
type drawn struct {
	*fault
	node    int
	variant int           // any number, by which the fault chooses among its forms
	gap     time.Duration // after its beginning, and after its healing
	healing int           // its rank among the healings of its episode
}

// choose returns the form of a fault.
func choose[T any](d drawn, forms ...T) T { return forms[d.variant%len(forms)] }

// deal shuffles a deck of all faults that the cluster can have, and cuts it into episodes.
func deal(c *cluster, random *rand.Rand) (episodes []episode) {
	upTo := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }

	var deck []drawn
	for _, f := range faults {
		if f.possible != nil && !f.possible(c) {
			continue
		}
		for range f.cards {
			deck = append(deck, drawn{f, random.IntN(len(c.nodes)), random.IntN(1 << 30), upTo(400 * time.Millisecond), random.Int()})
		}
	}
	random.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })

	for len(deck) > 0 {
		size := withOneDisaster(deck[:min(len(deck), 1+random.IntN(4))])
		e := episode{faults: deck[:size], before: upTo(2 * time.Second), hold: upTo(time.Second)}
		deck = deck[size:]

		// Some outlast the timeouts after which PostgreSQL drops a node, and a server gives up on an HSM.
		if random.IntN(12) == 0 {
			e.hold += 11 * time.Second
		}
		episodes = append(episodes, e)
	}

	return episodes
}

// withOneDisaster returns how many of the faults can share an episode. Each disaster begins with a copy that an earlier one would outdate.
func withOneDisaster(faults []drawn) int {
	seen := false
	for i, d := range faults {
		if d.layer == disasterLayer && seen {
			return i
		}
		seen = seen || d.layer == disasterLayer
	}
	return len(faults)
}

// play carries out an episode. Its pauses choose the moments of faults, and wait for nothing.
func (c *cluster) play(e episode) {
	time.Sleep(e.before)

	type begun struct {
		drawn
		heal func()
	}
	var all []begun

	slices.SortStableFunc(e.faults, func(a, b drawn) int { return cmp.Compare(b.layer, a.layer) })
	for _, d := range e.faults {
		c.report.count(d.name)
		all = append(all, begun{d, d.begin(c, d)})
		time.Sleep(d.gap)
	}
	time.Sleep(e.hold)

	slices.SortFunc(all, func(a, b begun) int { return cmp.Or(cmp.Compare(a.layer, b.layer), cmp.Compare(a.healing, b.healing)) })
	for _, b := range all {
		c.report.note("healing: %s", b.name)
		b.heal()
		time.Sleep(b.gap)
	}

	c.startAll()
	c.report.note("all nodes are ready")
	c.checkRefusals()
	c.checkCatchUp()
	c.noteSize()
}

// longestLag is how long a revocation may take to reach the CRL and OCSP (P4). The other lags that the manual allows are shorter.
const longestLag = 10 * time.Second

// calm is a time without faults. Every client must be served again, and every node must catch up within the lag that is promised.
// On an overloaded machine that is stretched, up to three times.
func (c *cluster) calm() {
	c.report.note("a calm begins")
	c.awaitClients(c.history.Now())

	from := c.history.Now()
	time.Sleep(min(max(longestLag, await.Scaled(longestLag)), 3*longestLag))
	c.history.Calm(from, c.history.Now())

	// Races between clients are no excuse for an internal error.
	for _, call := range c.history.Calls() {
		if call.Start > from && call.Status == http.StatusInternalServerError {
			c.t.Errorf("an internal error without any fault: %s: %s", call, call.Error)
		}
	}
}

// awaitClients waits until every client has completed a round that began after a time.
func (c *cluster) awaitClients(since time.Duration) {
	c.await(func() error { return c.clients.Unserved(since) })
}

// await waits until a check passes, and otherwise fails with its last error. No server or signer may end meanwhile.
func (c *cluster) await(check func() error) {
	c.t.Helper()

	giveUp := await.Deadline(c.t).Add(-time.Second)
	await.Until(c.t, "a check passes", func() bool {
		for _, n := range c.nodes {
			n.running()
			n.signerRunning()
		}

		err := check()
		if err != nil && time.Now().After(giveUp) {
			c.t.Fatalf("long after the last fault: %v", err)
		}
		return err == nil
	})
}

package faults

import (
	"flag"
	"fmt"
	"testing"

	"chancery/test/kit/disk"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// The options of a run, which make faults passes on. It continues until it has reached all three minimums.
var (
	seed         = flag.Uint64("seed", 1, "decides which faults come, and in what order")
	minFaults    = flag.Int("faults", 0, "at least so many faults; with no minimum at all, one deck of them")
	minPowerCuts = flag.Int("power-cuts", 0, "at least so many power cuts")
	minDuration  = flag.Duration("duration", 0, "faults for at least so long")
	onlyNodes    = flag.Int("nodes", 0, "1 for SQLite, more for PostgreSQL; 0: one run with 1 and one with 3, side by side")
	onlyUsers    = flag.Int("users", 0, "2 gives each node a signer, 1 does not; 0: only a single node has one")
)

// The options by which the search itself is tested.
var (
	tryPlanted   = flag.Bool("planted", false, "search for each planted fault")
	otherProgram = flag.String("program", "", "a build with a movable clock to search instead")
	plant        = flag.String("plant", "", "the planted fault of that build that is in effect")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if tier.Includes(tier.Full) {
		disk.Isolate()
	}
	m.Run()
}

// repeatCommand returns the command that draws the same faults again. The timing of clients and servers is not repeated.
func repeatCommand(nodes, users, faults int) string {
	return fmt.Sprintf("make faults SEED=%d NODES=%d USERS=%d FAULTS=%d", *seed, nodes, users, max(faults, 1))
}

// usersFor returns how many users each node of a run has. Without the option, the two runs of the default deck cover both kinds.
func usersFor(t *testing.T, nodes int) int {
	if *onlyUsers < 0 || *onlyUsers > 2 {
		t.Fatalf("the number of users is %d, want 1 or 2", *onlyUsers)
	}

	wantsSigners := *onlyUsers == 2 || *onlyUsers == 0 && nodes == 1
	if wantsSigners && site.CanHaveSigner(t) {
		return 2
	}
	return 1
}

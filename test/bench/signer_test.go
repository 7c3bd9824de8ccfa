package bench

import (
	"fmt"
	"testing"

	"chancery/test/kit/site"
)

// mostForSigner is the goal for the CPU of a certificate behind a signer, as a ratio to that with one user.
const mostForSigner = 1.05

// BenchmarkTwoUsers compares a CA behind a signer, under signing limits, with one that has one user and none. CPU, writes and memory are
// those of the server, the signer and all workers.
func BenchmarkTwoUsers(b *testing.B) {
	if !site.CanHaveSigner(b) {
		b.Skip("only root can become another user")
	}

	// The difference is smaller than what the machine's speed varies by within seconds, so the turns are many and short.
	a := newArena(b)
	a.rounds *= 20
	a.turn /= 10

	alone := a.start(site.New(b))
	guarded := a.start(site.New(b))
	guarded.ApproveSigningLimits()

	// Both servers start again, so that neither process has the genesis behind it.
	alone.Stop()
	guarded.Stop()
	guarded.MoveBehindSigner()
	alone.Start()
	guarded.Start()

	oneUser := a.chancery("one user", nil, alone)
	twoUsers := a.chancery("behind a signer", nil, guarded)
	twoUsers.pids = append(twoUsers.pids, guarded.Signer.Cmd.Process.Pid)

	for _, clients := range []int{1, goalClients} {
		b.Run(fmt.Sprintf("clients=%d", clients), func(b *testing.B) {
			both := a.compare(b, "API", clients, oneUser, twoUsers)
			ratio := both[1][figureCPU] / both[0][figureCPU]
			fmt.Printf("CPU behind a signer: %.3f×; the goal of at most %.2f× is %s\n", ratio, mostForSigner, verdict(ratio, mostForSigner))
		})
	}
}

package bench

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"chancery/test/kit/await"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// BenchmarkEvidence makes and verifies the evidence of a million entries, all in the period. Half a million certificates are the most
// that so many entries can record, and the most work.
func BenchmarkEvidence(b *testing.B) {
	s := site.New(b)
	s.Start()
	must1(s.Issue(s.Client(), s.Token(), firstHost+".eu.corp.example"))
	await.Until(b, "the inventory has it", func() bool { return inventoryHasAll(b, s) })
	s.Stop()

	fillWith(s, b, 500_000)

	// The server signs a checkpoint over what was filled in.
	s.Start()
	s.AwaitCheckpoint()
	s.Stop()

	file := filepath.Join(b.TempDir(), "evidence.zip")
	measured(b, "making it", program.Chancery, "audit", "evidence", "--dir", s.Dir, "--period", "all", "--out", file)
	measured(b, "verifying it", program.Verifier(b), "--any-ledger", file)
	fmt.Printf("the file: %d MB\n", must1(os.Stat(file)).Size()/1e6)
}

func inventoryHasAll(b *testing.B, s *site.Site) bool {
	db := s.Database()
	defer db.Close()
	newest := must1(db.Inventory().Newest(b.Context(), 0, 0, 1))[0]
	return must1(db.Inventory().InventoryMark(b.Context())) == newest.Done
}

// measured runs a program, and prints its time and its most memory.
func measured(b *testing.B, what, name string, args ...string) {
	cmd := exec.CommandContext(b.Context(), name, args...)
	began := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		b.Fatalf("%s: %v\n%s", what, err, out)
	}

	most := cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss << 10
	fmt.Printf("%s: %v, %d MB\n", what, time.Since(began).Round(100*time.Millisecond), most/1e6)
}

package faults

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"chancery/test/faults/planted"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
)

// TestPlantedFaultsAreFound is make faults-planted. For each fault it runs the search in another process, which must fail and say why.
func TestPlantedFaultsAreFound(t *testing.T) {
	if !*tryPlanted {
		t.Skip("compiles the server again: make faults-planted")
	}

	replaced, err := planted.Overlay(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if err := program.BuildWithMovableClock("chancery-planted", replaced); err != nil {
		t.Fatal(err)
	}

	for _, f := range planted.Faults {
		t.Run(f.Name, func(t *testing.T) {
			// Asking for a power cut makes a machine that has none say so.
			search := exec.Command(os.Args[0], "-test.run=TestSearch", "-power-cuts=1", "-users=1", fmt.Sprint("-seed=", *seed),
				fmt.Sprint("-nodes=", f.Nodes), "-program="+repo.Path("bin/test/chancery-planted"), "-plant="+f.Name)
			out, err := search.CombinedOutput()
			said := string(out)
			expect.Error(t, "the search", err, "exit status 1")

			finding := regexp.MustCompile(`.*` + f.Finding + `.*`).FindString(said)
			if finding == "" {
				t.Fatalf("the search does not say %q:\n%s", f.Finding, said)
			}
			t.Log("found:", finding)

			kept := keptFolder.FindStringSubmatch(said)
			if kept == nil {
				t.Fatalf("the search names no folder with its history:\n%s", said)
			}
			_, err = os.Stat(kept[1] + "/history.jsonl")
			expect.Outcome(t, "the history", err, "")
			expect.Contains(t, "what the search says", said, fmt.Sprintf("make faults SEED=%d NODES=%d", *seed, f.Nodes))
			expect.Outcome(t, "removing the folder", os.RemoveAll(kept[1]), "")
		})
	}
}

var keptFolder = regexp.MustCompile(`are in (/\S+/chancery-faults-\d+)\.`)

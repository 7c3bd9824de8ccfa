package signer

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

func TestSOPINsAreSuppliedForOneRequest(whole *testing.T) {
	whole.Parallel()
	p := site.NewWithSigner(whole)
	t := story.Of(whole)
	p.Init("--designate", "far")

	safe := t.TempDir()
	run := filepath.Dir(p.Socket)
	for _, token := range []string{"alpha", "beta", "far"} {
		site.SecretFile(t, safe, token+"-so-pin", "so-pin")
		p.ReplaceInConfiguration(p.TokenFile(token, "so-pin"), filepath.Join(run, token+"-so-pin"))
	}
	p.StartSigner()
	p.Start()

	supplied := func() []string { return must(filepath.Glob(filepath.Join(run, "*so-pin*"))) } // with their leases
	asked := p.Run(5, "key", "create", "orders", "--purpose", "sealing")
	id := regexp.MustCompile(`([0-9a-f]{16}) waits for`).FindStringSubmatch(asked)[1]
	supply := []string{"hsm", "supply-so-pins", id, "--from", safe}

	t.Step("the request names the command once", func() {
		expect.Contains(t, "key create", asked, "SO PINs are needed for alpha, beta, far;")
		expect.Equal(t, "mentions of the command", strings.Count(asked, "supply-so-pins"), 1)
	})

	t.Step("they are removed after a timeout or a signal", func() {
		asRoot(p, 5, append(supply, "--timeout", "1s")...)
		expect.Equal(t, "the files after a timeout", len(supplied()), 0)

		for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGHUP} {
			cmd := exec.Command(p.Bin, append(supply, "--config", p.Config)...)
			expect.Outcome(t, "starting the command", cmd.Start(), "")
			await.Until(t, "the PINs are there", func() bool { return len(supplied()) >= 6 })
			expect.Outcome(t, "sending the signal", cmd.Process.Signal(signal), "")
			_ = cmd.Wait() // it fails, as it should
			expect.Equal(t, "the files after "+signal.String(), len(supplied()), 0)
		}
	})

	t.Step("a file that was there stays", func() {
		only := site.SecretFile(t, run, "far-so-pin", "the only copy")
		expect.Contains(t, "the command", asRoot(p, 5, append(supply, "--timeout", "1s")...), "is already there")
		expect.Equal(t, "the file", string(must(os.ReadFile(only))), "the only copy\n")

		program.Must(t, nil, "chown", site.SignerUser, only)
		await.Until(t, "the status names the file", func() bool {
			status, _ := p.Try("status")
			return strings.Contains(status, "sudo mv "+only)
		})
		program.Must(t, nil, "rm", only)
	})

	supplyAndKill := func(more ...string) {
		cmd := exec.Command(p.Bin, slices.Concat(supply, more, []string{"--config", p.Config})...)
		expect.Outcome(t, "starting the command", cmd.Start(), "")
		await.Until(t, "the PINs are there", func() bool { return len(supplied()) >= 6 })
		expect.Outcome(t, "killing the command", cmd.Process.Kill(), "")
		_ = cmd.Wait() // it was killed
	}
	areRemoved := func() bool { return len(supplied()) == 0 }

	t.Step("if the command is killed, the signer removes them after the timeout, or when it starts", func() {
		supplyAndKill("--timeout", "5s")
		await.Until(t, "the PINs are removed", areRemoved)

		supplyAndKill()
		p.StopSigner(syscall.SIGTERM)
		p.StartSigner()
		expect.Equal(t, "the files after a restart", len(supplied()), 0)
	})

	t.Step("the approved request runs, and they are removed", func() {
		supplyAndKill()
		for _, officer := range []string{"alice", "bob"} {
			p.Run(0, "approve", "sign", id, "--yes", "--officer", officer, "--officer-key", filepath.Join(p.Dir, officer+".pem"))
		}
		expect.Contains(t, "the command", asRoot(p, 0, supply...), id+": done")
		await.Until(t, "the PINs are removed", areRemoved)
		p.Run(0, "key", "show", "orders")
	})
}

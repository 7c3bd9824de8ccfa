package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

func TestServerSupervisesItsSigner(whole *testing.T) {
	whole.Parallel()
	s := site.New(whole)
	t := story.Of(whole)
	s.Start()

	client := s.Client()
	defer client.CloseIdleConnections()
	issues := func() bool {
		_, err := s.Issue(client, s.Token(), "www.example.internal")
		return err == nil
	}

	t.Step("only the signer starts workers", func() {
		expect.Equal(t, "the server's children", len(s.SignerPIDs()), 1)
		expect.Equal(t, "the signer's children", len(s.Workers()), 2)
		expect.Contains(t, "hsm ceilings show", s.Command(0, "hsm", "ceilings", "show"), "allow what the policies need")
	})

	t.Step("a killed signer is started again", func() {
		killed := s.SignerPIDs()[0]
		expect.ErrorIs(t, "killing the signer", syscall.Kill(killed, syscall.SIGKILL), nil)
		await.Until(t, "another signer has workers", func() bool {
			return !slices.Contains(s.SignerPIDs(), killed) && len(s.Workers()) == 2
		})
		await.Until(t, "a certificate is issued", issues)
	})

	t.Step("the signer ends with a killed server", func() {
		processes := append(s.Workers(), s.SignerPIDs()...)
		s.Kill()
		await.Until(t, "no process is left", func() bool { return !slices.ContainsFunc(processes, isAlive) })

		s.Start()
		await.Until(t, "a certificate is issued", issues)
	})
}

// isAlive reports whether a process exists and is no zombie (proc_pid_stat(5)).
func isAlive(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !strings.Contains(string(stat), ") Z ")
}

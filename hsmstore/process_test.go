package hsmstore_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/test/kit/await"
)

// reportVariable names the file in which a process reports on SIGUSR1 what only it and root can see: a worker is not
// dumpable, so its parent cannot list its descriptors unless it is root (proc(5)).
const reportVariable = "TEST_REPORT_OF_PROCESS"

// report is what a process has.
type report struct {
	Arguments, Environment []string
	Descriptors            []string // what each leads to
}

// reportSelf makes this process ready for [cluster.report].
func reportSelf() {
	path := os.Getenv(reportVariable)
	if path == "" {
		return
	}

	asked := make(chan os.Signal, 1)
	signal.Notify(asked, syscall.SIGUSR1)

	go func() {
		for range asked {
			r := report{Arguments: os.Args, Environment: os.Environ()}
			fds, err := os.ReadDir("/proc/self/fd")
			must(err)
			for _, fd := range fds {
				if link, err := os.Readlink("/proc/self/fd/" + fd.Name()); err == nil { // that of the folder is closed again
					r.Descriptors = append(r.Descriptors, link)
				}
			}

			text, err := json.Marshal(r)
			must(err)
			must(os.WriteFile(path+".new", text, 0o600))
			must(os.Rename(path+".new", path))
		}
	}()
}

// reporting returns a cluster whose first worker says what it has.
func reporting(t *testing.T) (c *cluster, pid int, r report) {
	t.Helper()

	path := filepath.Join(t.TempDir(), "report")
	c = newCluster(t, func(cfg *hsmstore.Config) {
		cfg.HSMs = slices.Clone(cfg.HSMs)
		cfg.HSMs[0].Env = append(slices.Clone(cfg.HSMs[0].Env), reportVariable+"="+path)
	})
	pid = hsmstore.ForTest(c.Store).WorkerProcess("m1").Pid
	must(syscall.Kill(pid, syscall.SIGUSR1))
	await.Until(t, "the worker has said what it has", func() bool { _, err := os.Stat(path); return err == nil })

	text, err := os.ReadFile(path)
	must(err)
	must(json.Unmarshal(text, &r))
	return c, pid, r
}

// A PIN is in no argument and no environment of a worker and in no log, and a core
// dump is impossible.
//
// Threat HSM-02 (HSMs and officers): PIN leaks from a process. Defence: passed by pipe; no core dumps.
func TestAttack_HSM_02_SecretsOfWorker(t *testing.T) {
	c, pid, r := reporting(t)
	pin, err := c.HSMs[0].PIN()
	must(err)
	if own := strings.Join(append(r.Arguments, r.Environment...), "\n"); !strings.Contains(own, "SOFTHSM2_CONF=") ||
		strings.Contains(own, pin) {
		t.Errorf("the PIN is in the arguments or the environment, or these are not all: %q", own)
	}

	limits, err := os.ReadFile(fmt.Sprintf("/proc/%d/limits", pid))
	must(err)
	if !strings.Contains(string(limits), "Max core file size        0                    0 ") {
		t.Errorf("core dumps are possible:\n%s", limits)
	}
	if strings.Contains(c.Log.String(), pin) {
		t.Error("the PIN is in the log")
	}

	// The terminal's signals do not end it.
	must(syscall.Kill(pid, syscall.SIGINT))
	must(syscall.Kill(pid, syscall.SIGTERM))
	time.Sleep(50 * time.Millisecond)
	if err := signAndCommit(t.Context(), c.Key(t, "issuing"), issue(t, nil)); err != nil || c.status("m1").Starts != 1 {
		t.Errorf("after SIGINT: %v, %d starts", err, c.status("m1").Starts)
	}
}

// parentProcess opens a store and waits to be killed.
func parentProcess() {
	c := &cluster{storetest.Empty(os.Args[2])}
	for _, n := range []string{"m1", "m2"} {
		c.HSMs = append(c.HSMs, storetest.Layout(c.Dir, n))
	}
	_, err := c.Open(context.Background())
	must(err)
	for _, m := range c.HSMs {
		fmt.Println(hsmstore.ForTest(c.Store).WorkerProcess(m.Name).Pid)
	}
	time.Sleep(await.Patience)
}

func TestWorkersEndWithKilledParent(t *testing.T) {
	c := copyCluster(t)
	cmd := exec.Command("/proc/self/exe", "parent", c.Dir)
	out, err := cmd.StdoutPipe()
	must(err)
	must(cmd.Start())
	var a, b int
	if _, err := fmt.Fscan(out, &a, &b); err != nil {
		t.Fatal(err)
	}

	must(cmd.Process.Kill())
	_ = cmd.Wait()
	for _, pid := range []int{a, b} {
		await.Until(t, "the worker has ended after its parent", func() bool { return syscall.Kill(pid, 0) != nil || zombie(pid) })
	}
}

func zombie(pid int) bool {
	b, err := os.ReadFile(filepath.Join("/proc", fmt.Sprint(pid), "stat"))
	return err != nil || strings.Contains(string(b), ") Z ")
}

// Nobody but the server can talk to a worker: its socket is one half of a pair without
// a name, it listens on nothing, and the program does not play worker for a shell.
//
// Threat HSM-18 (HSMs and officers): Another process talks to a worker. Defence: unnamed socket pair.
func TestAttack_HSM_18_WorkerSocket(t *testing.T) {
	t.Parallel()

	_, _, r := reporting(t)
	table, err := os.ReadFile("/proc/net/unix")
	must(err)

	sockets := 0
	for _, link := range r.Descriptors {
		if !strings.HasPrefix(link, "socket:[") {
			continue
		}

		sockets++
		inode := strings.TrimSuffix(strings.TrimPrefix(link, "socket:["), "]")
		for line := range strings.Lines(string(table)) {
			f := strings.Fields(line) // Num RefCount Protocol Flags Type St Inode Path
			if len(f) >= 7 && f[6] == inode && (len(f) > 7 || f[3] != "00000000") {
				t.Errorf("the worker's socket has a name or listens: %s", line)
			}
		}
	}

	if sockets != 1 {
		t.Errorf("the worker has %d sockets, one is expected", sockets)
	}

	cmd := exec.Command("/proc/self/exe", "hsm-worker", "m1")
	out, err := cmd.CombinedOutput()
	if err == nil || !bytes.Contains(out, []byte("not by hand")) {
		t.Errorf("started by hand: %v, %s", err, out)
	}
}

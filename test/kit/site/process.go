package site

import (
	"bufio"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"chancery/test/kit/await"
	"chancery/test/kit/program"
)

// Launch starts the server without waiting for it to be ready.
func (s *Site) Launch() (ready <-chan struct{}) {
	s.T.Helper()

	if s.inProduction {
		return s.launchInProduction()
	}
	if s.likeTemplate() {
		s.copyTemplate()
	}

	s.prepareServer("dev", "--dir", s.Dir, "--https", s.HTTPS, "--http", s.HTTP, "--log", "info")
	out, err := s.Cmd.StdoutPipe()
	if err != nil {
		s.T.Fatal(err)
	}
	s.startServer()

	is := make(chan struct{})
	go func(cmd *exec.Cmd, exited chan<- error) {
		sc := bufio.NewScanner(out)
		var text strings.Builder
		for sc.Scan() {
			text.WriteString(sc.Text() + "\n")
			if strings.Contains(sc.Text(), "audit verify") { // the last line of the banner
				s.Banner = text.String()
				close(is)
			}
		}

		exited <- cmd.Wait()
	}(s.Cmd, s.Exited)

	return is
}

// prepareServer sets Cmd to a command of chancery.
func (s *Site) prepareServer(args ...string) {
	s.T.Helper()
	s.giveDatabaseSecret()

	command := slices.Concat(s.Under, []string{cmp.Or(s.Program, program.Chancery)}, args, s.Args)
	s.Cmd = exec.Command(command[0], command[1:]...)
	s.Cmd.Env = append(os.Environ(), s.Env...)
	if s.Signer != nil {
		s.Cmd.SysProcAttr = &syscall.SysProcAttr{Credential: credentialOf(s.T, ServerUser)}
	}

	if s.Log == nil {
		s.Log = &program.Output{}
	}
	s.Cmd.Stderr = s.Log.File()
}

func (s *Site) startServer() {
	s.T.Helper()

	s.launched = time.Now()
	s.Exited = make(chan error, 1)
	if err := s.Cmd.Start(); err != nil {
		s.Cmd = nil // there is nothing to stop
		s.T.Fatalf("starting the server: %v", err)
	}
}

// Start starts the server and waits until it is ready.
func (s *Site) Start() {
	s.T.Helper()

	ready := s.Launch()
	await.Until(s.T, "the server is ready", func() bool {
		select {
		case <-ready:
			return true
		case err := <-s.Exited:
			s.Cmd = nil
			s.T.Fatalf("server ended before it was ready: %v\n%s", err, s.Log)
		default:
		}
		return false
	})
}

// Stop asks the server to end and returns how long that took.
func (s *Site) Stop() time.Duration {
	s.T.Helper()
	begin := time.Now()
	if err := s.Cmd.Process.Signal(syscall.SIGTERM); err != nil {
		s.T.Error(err)
	}
	s.Wait(0)
	return time.Since(begin)
}

// Kill ends the server as a power cut would, as far as a process can.
func (s *Site) Kill() {
	s.T.Helper()
	if err := s.Cmd.Process.Kill(); err != nil {
		s.T.Error(err)
	}
	s.Ended()
}

func (s *Site) Wait(want int) {
	s.T.Helper()
	if got := s.Ended(); got != want {
		s.T.Errorf("server ended with code %d, want %d\n%s", got, want, program.Tail(s.Log.String(), 3000))
	}
}

// Ended waits until the server has ended and returns its exit code.
func (s *Site) Ended() int {
	s.T.Helper()
	cmd := s.Cmd
	s.Cmd = nil
	defer func() { _ = cmd.Process.Kill() }() // if it does not end
	_ = await.Receive(s.T, "the end of the server", s.Exited)
	return cmd.ProcessState.ExitCode()
}

// Memory returns a figure of the server's memory in bytes (proc(5), status).
func (s *Site) Memory(b testing.TB, figure string) int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.Cmd.Process.Pid))
	if err != nil {
		b.Fatal(err)
	}
	m := regexp.MustCompile(figure + `:\s+(\d+) kB`).FindSubmatch(text)
	kB, err := strconv.Atoi(string(m[1]))
	if err != nil {
		b.Fatal(err)
	}
	return kB << 10
}

// Workers returns the pids of the HSM workers, which are the signer's children.
func (s *Site) Workers() (pids []int) {
	s.T.Helper()

	for _, signer := range s.SignerPIDs() {
		pids = append(pids, s.childrenOf(signer)...)
	}
	return pids
}

// SignerPIDs returns the pid of the signer's service, if that runs.
func (s *Site) SignerPIDs() []int {
	s.T.Helper()

	switch {
	case s.Signer != nil && s.Signer.Cmd != nil:
		return []int{s.Signer.Cmd.Process.Pid}
	case s.Signer == nil && s.Cmd != nil:
		return s.childrenOf(s.Cmd.Process.Pid)
	}
	return nil
}

// childrenOf reads the children of each thread of a process (proc(5)).
func (s *Site) childrenOf(parent int) (pids []int) {
	s.T.Helper()

	tasks, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", parent))
	if err != nil {
		s.T.Fatal(err)
	}

	var all strings.Builder
	for _, task := range tasks {
		if c, err := os.ReadFile(task); err == nil {
			all.WriteString(" " + string(c))
		}
	}

	for f := range strings.FieldsSeq(all.String()) {
		if pid, err := strconv.Atoi(f); err == nil {
			pids = append(pids, pid)
		}
	}

	return pids
}

package site

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/program"
)

// The users of the two services. Debian and Ubuntu have both, in the same group.
const (
	ServerUser = "nobody"
	SignerUser = "sync"
)

// SignerService is chancery-hsm serve under the signer's user. It may be started, killed and started again.
type SignerService struct {
	Program string
	Log     *program.Output
	Cmd     *exec.Cmd // nil: it is not started

	t      testing.TB
	config string
	soPINs string // a pattern for their files
	exited chan error
}

// Start starts the service and waits until it is ready. It must not find an SO PIN then, so those are the signer's only once it runs.
func (s *SignerService) Start(env ...string) {
	s.t.Helper()

	user := credentialOf(s.t, SignerUser)
	s.giveSOPINs(0)
	defer s.giveSOPINs(user.Uid)

	l := listenForReadiness(s.t)
	defer l.Close()

	cmd := exec.Command(s.Program, "serve", "--config", s.config)
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+l.LocalAddr().String())
	cmd.Env = append(cmd.Env, env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: user}
	cmd.Stderr = s.Log.File()
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}

	exited := make(chan error, 1)
	go func() {
		exited <- cmd.Wait()
		l.Close()
	}()

	s.Cmd = cmd
	s.exited = exited
	awaitReadiness(s.t, l, s.Log)
}

func (s *SignerService) giveSOPINs(to uint32) {
	for _, file := range must1(filepath.Glob(s.soPINs)) {
		if err := os.Chown(file, int(to), -1); err != nil {
			s.t.Fatal(err)
		}
	}
}

// Running reports whether the service is started. If it has ended by itself since, the test fails.
func (s *SignerService) Running() bool {
	s.t.Helper()
	if s.Cmd == nil {
		return false
	}

	select {
	case err := <-s.exited:
		s.Cmd = nil
		s.t.Fatalf("the signer has ended by itself: %v\n%s", err, program.Tail(s.Log.String(), 2000))
	default:
	}
	return true
}

// Stop sends the service a signal, and waits for its end. Like systemd, it also wakes one that is paused (systemd.kill(5)).
func (s *SignerService) Stop(by syscall.Signal) {
	s.t.Helper()

	for _, signal := range []syscall.Signal{by, syscall.SIGCONT} {
		_ = s.Cmd.Process.Signal(signal) // it may have ended already
	}
	err := await.Receive(s.t, "the end of the signer", s.exited)
	s.Cmd = nil
	if by == syscall.SIGTERM && err != nil {
		s.t.Errorf("the signer ended with %v", err)
	}
}

// try runs a command of chancery-hsm as root.
func (s *SignerService) try(command ...string) (out string, code int) {
	s.t.Helper()
	return program.Run(s.t, nil, s.Program, slices.Concat(command, []string{"--config", s.config})...)
}

// CheckNoRefusal expects that the signer has refused nothing, which is true of an honest server. The service need not run.
func (s *SignerService) CheckNoRefusal() {
	s.t.Helper()
	if out, _ := s.try("status"); !strings.Contains(out, "Refusals     none") {
		s.t.Errorf("chancery-hsm status, want no refusal:\n%s", out)
	}
}

// close is for the end of a test.
func (s *SignerService) close() {
	if s.Cmd != nil {
		s.Stop(syscall.SIGTERM)
	}
	if s.t.Failed() {
		s.t.Logf("signer log:\n%s", program.Tail(s.Log.String(), 6000))
	}
}

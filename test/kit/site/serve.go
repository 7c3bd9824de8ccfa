package site

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"

	"chancery/test/kit/program"
)

// UseProductionMode has the site start chancery serve, with the chancery.yaml that the test writes into its folder. That must name the
// SO PINs below [Site.SOPINFolder], which then leads to the folder soPINs.
func (s *Site) UseProductionMode(soPINs string) {
	s.inProduction = true
	s.soPINs = soPINs
	s.Args = nil
}

// SOPINFolder is a path that leads nowhere while the server starts, because the server refuses to start if it can read an SO PIN.
func (s *Site) SOPINFolder() string { return filepath.Join(s.Dir, "so-pins") }

func (s *Site) configFile() string { return filepath.Join(s.Dir, "chancery.yaml") }

// Init runs chancery init and starts the server. The site's folder gets the token, officers and root of a development CA, so that
// commands with --dir work.
func (s *Site) Init(more ...string) {
	s.T.Helper()

	chancery := cmp.Or(s.Program, program.Chancery)
	args := []string{"init", "--config", s.configFile(), "--admin-token", filepath.Join(s.Dir, "admin.token")}
	if s.Program == s.clockProgram { // an earlier release has neither flag, and allows all
		args = append(args, "--domain", "any", "--features", allFeatures)
	}

	program.Must(s.T, nil, "mkdir", "-p", filepath.Join(s.Dir, "officers"))
	for _, name := range []string{"officer-1", "officer-2"} {
		key := filepath.Join(s.Dir, "officers", name+".pem")
		program.Must(s.T, nil, chancery, "people", "new-key", name, "--out", key)
		args = append(args, "--officer", name+"="+key+".pub")
	}

	s.giveDatabaseSecret()
	if err := os.Symlink(s.soPINs, s.SOPINFolder()); err != nil {
		s.T.Fatal(err)
	}
	program.Must(s.T, s.Env, chancery, append(args, more...)...)

	s.Start()
	write(s.T, s.Dir, "root.pem", s.Published("/roots.pem"))
}

func (s *Site) launchInProduction() (ready <-chan struct{}) {
	s.T.Helper()

	if err := os.RemoveAll(s.SOPINFolder()); err != nil {
		s.T.Fatal(err)
	}

	readiness := listenForReadiness(s.T)
	s.prepareServer("serve", "--config", s.configFile())
	s.Cmd.Env = append(s.Cmd.Env, "NOTIFY_SOCKET="+readiness.LocalAddr().String())
	s.startServer()

	is := make(chan struct{})
	listening := make(chan struct{})
	hasSigner := s.Signer != nil // which has its own SO PINs
	go func() {
		defer close(listening)
		if !saysReady(s.T, readiness) {
			return
		}

		if !hasSigner {
			if err := os.Symlink(s.soPINs, s.SOPINFolder()); err != nil {
				s.T.Error(err)
			}
		}
		close(is)
	}()

	go func(cmd *exec.Cmd, exited chan<- error) {
		err := cmd.Wait()
		readiness.Close()
		<-listening
		exited <- err
	}(s.Cmd, s.Exited)

	return is
}

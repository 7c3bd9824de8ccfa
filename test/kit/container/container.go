// Package container runs the file system of an image without a container engine: as process 1 in namespaces of its own, with a
// read-only root, without capabilities, and as the user that it is meant for. Only root can do that.
package container

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"chancery/internal/plaintext"
	"chancery/test/kit/await"
	"chancery/test/kit/program"
)

// Image is an unpacked image, with its configuration (OCI image specification, config.md).
type Image struct {
	Root       string `json:"-"`
	User       string // UID:GID
	Env        []string
	Entrypoint []string
	Cmd        []string
	WorkingDir string
	Volumes    map[string]struct{}
}

// Unpack reads an archive that docker load takes. No layer may delete a file.
func Unpack(t testing.TB, archive string) *Image {
	t.Helper()

	parts := t.TempDir()
	program.Must(t, nil, "tar", "-C", parts, "-xf", archive)
	read := func(name string, into any) {
		b, err := os.ReadFile(filepath.Join(parts, name))
		check(t, err)
		check(t, json.Unmarshal(b, into))
	}

	var manifest [1]struct {
		Config string
		Layers []string
	}
	read("manifest.json", &manifest)

	var file struct {
		Image Image `json:"config"`
	}
	read(manifest[0].Config, &file)
	file.Image.Root = t.TempDir()
	check(t, os.Chmod(file.Image.Root, 0o755))

	for _, layer := range manifest[0].Layers {
		program.Must(t, nil, "tar", "-C", file.Image.Root, "--numeric-owner", "-xf", filepath.Join(parts, layer))
	}

	return &file.Image
}

// Mount is a file or folder of the test in a container.
type Mount struct {
	Source, Target string
	ReadOnly       bool
}

// Spec is what an engine or a kubelet would be told.
type Spec struct {
	Command []string
	Env     []string // besides the image's
	Dir     string
	User    string // UID:GID; it has no further groups
	Mounts  []Mount
	Hosts   []string // names of 127.0.0.1
}

// Defaults returns what the image runs when it is told nothing. Its volumes are new.
func (i *Image) Defaults(t testing.TB) Spec {
	s := Spec{Command: slices.Concat(i.Entrypoint, i.Cmd), Dir: i.WorkingDir, User: i.User}
	for target := range i.Volumes {
		s.Mounts = append(s.Mounts, Mount{Source: i.Volume(t, target), Target: target})
	}
	return s
}

// Volume returns a folder that begins as a copy of the image's, with its owner, as a volume of Docker does.
func (i *Image) Volume(t testing.TB, target string) string {
	t.Helper()
	dir := t.TempDir()
	program.Must(t, nil, "cp", "-aT", filepath.Join(i.Root, target), dir)
	return dir
}

// Container is a process that was started from an image.
type Container struct {
	Output *program.Output
	t      testing.TB
	cmd    *exec.Cmd
	as     []string // runs a command as the container's user, from inside it
	ended  chan struct{}
}

// Start starts a container, which is killed at the end of the test.
func (i *Image) Start(t testing.TB, n *Network, s Spec) *Container {
	t.Helper()

	hosts := filepath.Join(t.TempDir(), "hosts")
	check(t, os.WriteFile(hosts, []byte("127.0.0.1 localhost "+strings.Join(s.Hosts, " ")+"\n"), 0o644))
	mounts := append([]Mount{{Source: hosts, Target: "/etc/hosts", ReadOnly: true}}, s.Mounts...)
	for _, device := range []string{"/dev/null", "/dev/urandom"} {
		mounts = append(mounts, Mount{Source: device, Target: device})
	}

	root := plaintext.ShellQuote(i.Root)
	var script strings.Builder
	script.WriteString(fmt.Sprintf("mount --make-rprivate /\nmount -o bind,ro %s %[1]s\nmount -t proc proc %[1]s/proc\n", root))
	for _, m := range mounts {
		options := "bind"
		if m.ReadOnly {
			options += ",ro"
		}
		script.WriteString("mount -o " + options + " " + quote(m.Source, i.mountPoint(t, m)) + "\n")
	}

	uid, gid, _ := strings.Cut(s.User, ":")
	c := &Container{Output: &program.Output{}, t: t, ended: make(chan struct{})}
	c.as = slices.Concat(
		[]string{"setpriv", "--reuid", uid, "--regid", gid, "--clear-groups", "--no-new-privs", "--bounding-set=-all", "--pdeathsig=keep"},
		[]string{"env", "-i", "-C", s.Dir}, i.Env, s.Env)
	c.cmd = exec.Command("sh", "-ec", script.String()+"exec chroot "+root+" "+quote(slices.Concat(c.as, s.Command)...))
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID, Pdeathsig: syscall.SIGKILL}
	c.cmd.Stdout = c.Output.File()
	c.cmd.Stderr = c.Output.File()
	check(t, n.inside(c.cmd.Start))

	go func() {
		_ = c.cmd.Wait() // Wait returns the exit code
		close(c.ended)
	}()

	t.Cleanup(func() {
		_ = c.cmd.Process.Kill() // it may have ended
		<-c.ended
		if t.Failed() {
			t.Logf("output of %q:\n%s", s.Command, program.Tail(c.Output.String(), 2000))
		}
	})

	c.Until("the container has its mounts", c.mounted)
	return c
}

// mounted reports whether the script that mounts has given way to the container's command, or that has even ended.
func (c *Container) mounted() bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.cmd.Process.Pid))
	return err != nil || strings.Contains(string(status), "NoNewPrivs:\t1") && !strings.Contains(string(status), "Uid:\t0\t")
}

// mountPoint makes the target of a mount, where the image lacks it.
func (i *Image) mountPoint(t testing.TB, m Mount) string {
	t.Helper()

	target := filepath.Join(i.Root, m.Target)
	source, err := os.Stat(m.Source)
	check(t, err)
	if source.IsDir() {
		check(t, os.MkdirAll(target, 0o755))
		return target
	}
	check(t, os.MkdirAll(filepath.Dir(target), 0o755))

	if _, err := os.Lstat(target); errors.Is(err, os.ErrNotExist) {
		check(t, os.WriteFile(target, nil, 0o644))
	}

	return target
}

// Until waits for something that needs the container to be running.
func (c *Container) Until(what string, holds func() bool) {
	c.t.Helper()

	await.Until(c.t, what, func() bool {
		select {
		case <-c.ended:
			if !holds() {
				c.t.Fatalf("the container ended with code %d before %s", c.cmd.ProcessState.ExitCode(), what)
			}
			return true
		default:
			return holds()
		}
	})
}

// Wait returns the exit code.
func (c *Container) Wait() int {
	c.t.Helper()
	await.Receive(c.t, "the end of the container", c.ended)
	return c.cmd.ProcessState.ExitCode()
}

// Stop sends SIGTERM, and returns the exit code.
func (c *Container) Stop() int {
	c.t.Helper()
	check(c.t, c.cmd.Process.Signal(syscall.SIGTERM))
	return c.Wait()
}

// Exec returns the words of a shell that run a command in the container, like docker exec NAME.
func (c *Container) Exec() string {
	enter := []string{"nsenter", "--target", strconv.Itoa(c.cmd.Process.Pid), "--mount", "--pid", "--net", "--root"}
	return quote(slices.Concat(enter, c.as)...)
}

// succeeds reports whether a command in the container ends with code 0.
func (c *Container) succeeds(command []string) bool {
	return exec.CommandContext(await.Context(c.t), "sh", "-c", c.Exec()+" "+quote(command...)).Run() == nil
}

// Shell runs a script that must succeed in the namespace, on this machine's files. Its folder is its home.
func (n *Network) Shell(dir, script string) string {
	n.t.Helper()

	var out program.Output
	cmd := exec.CommandContext(await.Context(n.t), "sh", "-ec", script)
	cmd.Dir = dir
	cmd.Env = []string{"HOME=" + dir, "PATH=" + filepath.Dir(program.Chancery) + ":" + os.Getenv("PATH")}
	cmd.Stdout = out.File()
	cmd.Stderr = out.File()
	check(n.t, n.inside(cmd.Start))
	if err := cmd.Wait(); err != nil {
		n.t.Fatalf("the script failed: %v:\n%s\n%s", err, script, out.String())
	}

	return out.String()
}

func quote(words ...string) string {
	var quoted []string
	for _, w := range words {
		quoted = append(quoted, plaintext.ShellQuote(w))
	}
	return strings.Join(quoted, " ")
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

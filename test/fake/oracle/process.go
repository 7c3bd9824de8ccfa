package oracle

import (
	"io"
	"log"
	"net/rpc"
	"os"
	"os/exec"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/test/kit/await"
)

const moduleVariable = "CHANCERY_TEST_ORACLE_MODULE"

// pipes joins the two directions between the test and a process.
type pipes struct {
	io.Reader
	io.WriteCloser
}

// RunIfProcess is the first statement of TestMain. In a process that [Start] has started, it does not return.
func RunIfProcess() {
	path := os.Getenv(moduleVariable)
	if path == "" {
		return
	}

	module := pkcs11.New(path)
	if module == nil {
		log.Fatalf("%s cannot be loaded", path)
	}
	if err := rpc.Register(&Keystore{module: module}); err != nil {
		log.Fatal(err)
	}

	rpc.ServeConn(pipes{os.Stdin, os.Stdout})
	os.Exit(0)
}

// Process is one process of a database. A module has one state in each process, so it is a copy of the test's program.
type Process struct {
	t      testing.TB
	client *rpc.Client
}

// Start starts a process that loads a module, after some shell lines. It ends with the test.
func Start(t testing.TB, module, setup string) *Process {
	t.Helper()

	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}

	cmd := exec.CommandContext(t.Context(), "sh", "-ec", setup+"\nexec \"$0\"", self)
	cmd.Env = append(os.Environ(), moduleVariable+"="+module)
	cmd.Stderr = os.Stderr
	calls, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}

	answers, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it

	return &Process{t: t, client: rpc.NewClient(pipes{answers, calls})}
}

// Begin calls a method of [Keystore], and returns the function that waits for its result.
func Begin[Result any](p *Process, method string, argument any) (finish func() (Result, error)) {
	var result Result
	call := p.client.Go("Keystore."+method, argument, &result, nil)
	return func() (Result, error) {
		p.t.Helper()
		await.Receive(p.t, "the end of "+method, call.Done)
		return result, call.Error
	}
}

// Call calls a method of [Keystore] that must succeed.
func Call[Result any](p *Process, method string, argument any) Result {
	p.t.Helper()
	result, err := Begin[Result](p, method, argument)()
	if err != nil {
		p.t.Fatalf("calling %s with %+v: %v", method, argument, err)
	}
	return result
}

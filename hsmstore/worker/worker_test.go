package worker_test

import (
	"os"
	"os/exec"
	"testing"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/worker"
	"chancery/test/kit/expect"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	if isStarted := os.Getenv(startedByTest) != ""; isStarted {
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// startedByTest keeps a process that is not taken for a worker from running the tests again.
const startedByTest = "WORKER_TEST_CHILD"

func TestWorkersRefuseToBeStartedByHand(t *testing.T) {
	self, err := os.Executable()
	expect.ErrorIs(t, "Executable", err, nil)

	for _, command := range []string{protocol.WorkerCommand, protocol.CeremonyCommand, protocol.DoctorCommand} {
		cmd := exec.CommandContext(t.Context(), self, command)
		cmd.Env = []string{startedByTest + "=1"}
		output, _ := cmd.CombinedOutput()

		expect.Equal(t, "the exit code of "+command, cmd.ProcessState.ExitCode(), protocol.ExitProtocol)
		expect.Contains(t, "the output of "+command, string(output), "it is started by the server, not by hand")
	}
}

package serviceaccounts

import (
	"os"
	"runtime"
	"syscall"
	"testing"

	"chancery/test/kit/expect"
)

func TestTokenIsNotReplacedByAFileOfAnotherOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can act as two users")
	}

	t.Chdir(t.TempDir()) // the other user may not be able to pass through the folders above it
	file := "app.token"
	expect.Outcome(t, "Chmod", os.Chmod(".", 0o777), "")
	expect.Outcome(t, "WriteFile", os.WriteFile(file, []byte("old\n"), 0o644), "")

	// setfsuid(2) affects one thread, which ends with its goroutine because it stays locked.
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		_ = syscall.Setfsuid(65534) // it reports no errors
		result <- replaceToken(file, "new")
	}()
	expect.ErrorIs(t, "replaceToken", <-result, syscall.EPERM)

	left, _ := os.ReadDir(".")
	text, _ := os.ReadFile(file)
	expect.Equal(t, "the number of files", len(left), 1)
	expect.Equal(t, "the token", string(text), "old\n")
}

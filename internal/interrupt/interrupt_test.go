package interrupt_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"chancery/internal/interrupt"
	"chancery/test/kit/expect"
)

func TestReaderPassesDataOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const text = "what the writer sent"
		got, err := io.ReadAll(iotest.OneByteReader(interrupt.Reader(t.Context(), strings.NewReader(text))))
		if err != nil || string(got) != text {
			t.Errorf("ReadAll = %q, %v; want %q", got, err, text)
		}
	})
}

// The signal that ends the writer of a pipe reaches its reader a moment later.
func TestInterruptedPipeHasNoEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(10*time.Millisecond, cancel)
		if _, err := io.ReadAll(interrupt.Reader(ctx, strings.NewReader("first half"))); !errors.Is(err, context.Canceled) {
			t.Errorf("half of the data is read with the error %v", err)
		}
	})
}

func TestBlockedCallsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent, _ := io.Pipe()
		defer silent.Close()

		_, full := io.Pipe()
		defer full.Close()

		for name, call := range map[string]func(context.Context) (int, error){
			"read":  func(ctx context.Context) (int, error) { return interrupt.Reader(ctx, silent).Read(make([]byte, 1)) },
			"write": func(ctx context.Context) (int, error) { return interrupt.Writer(ctx, full).Write(make([]byte, 1)) },
		} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := call(ctx)
			expect.ErrorIs(t, "a blocked "+name, err, context.DeadlineExceeded)
			cancel()
		}
	})
}

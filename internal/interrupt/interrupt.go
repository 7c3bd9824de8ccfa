// Package interrupt lets a context interrupt what cannot be cancelled: a read from a pipe or terminal, or the hashing of a large file. The
// abandoned call goes on until the process exits, so this is for commands and not for the server.
package interrupt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"
)

// Err returns nil until the context is done, and then an error that names the cause, such as a signal.
func Err(ctx context.Context) error {
	if ctx.Err() == nil {
		return nil
	}
	return fmt.Errorf("interrupted: %w", context.Cause(ctx))
}

// Call returns the result of f, or [Err] as soon as the context is done.
func Call[T any](ctx context.Context, f func() (T, error)) (T, error) {
	var none, value T
	if err := Err(ctx); err != nil {
		return none, err
	}

	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		value, err = f()
	}()

	select {
	case <-done:
		return value, err
	case <-ctx.Done():
		return none, Err(ctx)
	}
}

// signalLag is how long the end of a pipe is doubted. Ctrl-C and service managers signal the writer too, and its end may be
// noticed before our own signal is.
const signalLag = 100 * time.Millisecond

// Reader returns a reader that fails once the context is done, and does not take an interrupted pipe for complete data.
func Reader(ctx context.Context, r io.Reader) io.Reader { return &reader{ctx: ctx, from: r} }

type reader struct {
	ctx    context.Context
	from   io.Reader
	buffer []byte // an abandoned read must not write to the caller's
	ended  bool
}

func (r *reader) Read(p []byte) (int, error) {
	if r.ended {
		return 0, io.EOF
	}

	r.buffer = slices.Grow(r.buffer[:0], len(p))[:len(p)]
	buffer := r.buffer
	n, err := Call(r.ctx, func() (int, error) { return r.from.Read(buffer) })
	if errors.Is(err, io.EOF) && !isRegular(r.from) {
		select {
		case <-r.ctx.Done():
		case <-time.After(signalLag):
		}
	}

	if err := Err(r.ctx); err != nil {
		return 0, err
	}

	r.ended = errors.Is(err, io.EOF)
	return copy(p, buffer[:n]), err
}

// isRegular reports whether r is a regular file, whose end does not depend on another process.
func isRegular(r io.Reader) bool {
	f, ok := r.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}

// Writer returns a writer that fails once the context is done, even if nobody reads from the pipe behind it.
func Writer(ctx context.Context, w io.Writer) io.Writer { return &writer{ctx: ctx, to: w} }

type writer struct {
	ctx    context.Context
	to     io.Writer
	buffer []byte // an abandoned write must not read from the caller's
}

func (w *writer) Write(p []byte) (int, error) {
	if err := Err(w.ctx); err != nil {
		return 0, err
	}
	w.buffer = append(w.buffer[:0], p...)
	buffer := w.buffer
	return Call(w.ctx, func() (int, error) { return w.to.Write(buffer) })
}

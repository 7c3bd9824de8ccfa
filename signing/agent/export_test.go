package agent

import (
	"bytes"
	"context"
	"log/slog"
	"net"
)

// Talk answers what a process of a user sends, and returns the answers.
func (a *Agent) Talk(ctx context.Context, uid int, sent []byte) ([]byte, error) {
	var got bytes.Buffer
	c, err := a.newClient(ctx, unixIdentity{name: "somebody", uid: uid}, slog.New(slog.DiscardHandler),
		readWriter{bytes.NewReader(sent), &got})
	if err == nil {
		err = c.serve()
	}
	return got.Bytes(), err
}

type readWriter struct {
	*bytes.Reader
	out *bytes.Buffer
}

func (r readWriter) Write(p []byte) (int, error) { return r.out.Write(p) }

// Handle returns the handle of a private key.
var Handle = firstHandle

// Pipe returns a connection of a user to the agent.
func (a *Agent) Pipe(ctx context.Context, uid int) net.Conn {
	ours, theirs := net.Pipe()
	go func() {
		defer ours.Close()
		if c, err := a.newClient(ctx, unixIdentity{uid: uid}, a.Log, ours); err == nil {
			_ = c.serve() // the other end sees the connection close
		}
	}()
	return theirs
}

package agent

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// maxClients bounds the connections of one user: each process that uses a key has one connection.
const maxClients = 256

// Agent serves programs of this machine.
type Agent struct {
	Keys      []Key
	Access    *Access
	Server    Server
	Decrypter Decrypter // needed if a key decrypts
	Family    *Family   // nil: the token is write-protected
	Log       *slog.Logger

	mu      sync.Mutex
	clients map[int]int // connections by user
}

// Serve handles connections until the context is done, and closes the listener.
func (a *Agent) Serve(ctx context.Context, l *net.UnixListener) error {
	defer context.AfterFunc(ctx, func() { l.Close() })()

	var all sync.WaitGroup
	defer all.Wait()

	for {
		conn, err := l.AcceptUnix()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil { // out of file descriptors: wait for clients to disconnect
			a.Log.Error("accepting a connection", "err", err)
			select {
			case <-ctx.Done():
			case <-time.After(100 * time.Millisecond):
			}
			continue
		}

		all.Go(func() {
			defer context.AfterFunc(ctx, func() { conn.Close() })()
			defer conn.Close()
			a.serve(ctx, conn)
		})
	}
}

// serve answers one process.
func (a *Agent) serve(ctx context.Context, conn *net.UnixConn) {
	peer, err := credentials(conn)
	if err != nil {
		a.Log.Error("reading peer credentials", "err", err)
		return
	}

	who := userOf(int(peer.Uid), int(peer.Gid))
	log := a.Log.With("user", who.name, "pid", peer.Pid)
	if !a.addClient(who.uid) {
		log.Warn("closed: the user has too many connections", "limit", maxClients)
		return
	}
	defer a.removeClient(who.uid)

	c, err := a.newClient(ctx, who, log, conn)
	if err == nil {
		err = c.serve()
	}
	if err != nil && ctx.Err() == nil {
		log.Warn("connection ended", "err", err)
	}
}

func (a *Agent) addClient(uid int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.clients == nil {
		a.clients = map[int]int{}
	}
	if a.clients[uid] >= maxClients {
		return false
	}
	a.clients[uid]++
	return true
}

func (a *Agent) removeClient(uid int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.clients[uid]--; a.clients[uid] == 0 {
		delete(a.clients, uid)
	}
}

// credentials returns the peer's credentials at connect time (SO_PEERCRED, unix(7)).
func credentials(conn *net.UnixConn) (peer *unix.Ucred, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	if cerr := raw.Control(func(fd uintptr) { peer, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) }); cerr != nil {
		return nil, cerr
	}
	return peer, err
}

// client is one process with a connection of its own. It makes one call at a time.
type client struct {
	agent     *Agent
	ctx       context.Context // of the connection, for the server
	who       unixIdentity
	log       *slog.Logger
	conn      io.ReadWriter
	objects   []object
	temporary map[uint64]*object // of its sessions, by handle
	sessions  map[uint64]*session
	last      uint64 // handle of a session
}

// newClient exposes all served keys to a client. A user who may not use a key still sees it and is refused on signing,
// because the OpenSSL engine treats a refused session as busy and waits forever.
func (a *Agent) newClient(ctx context.Context, who unixIdentity, log *slog.Logger, conn io.ReadWriter) (*client, error) {
	c := &client{agent: a, ctx: ctx, who: who, log: log, conn: conn, sessions: map[uint64]*session{}, temporary: map[uint64]*object{}}
	served := a.Access.Keys()
	for i := range a.Keys {
		k := &a.Keys[i]
		if slices.Contains(served, k.Name) {
			shown, err := k.objects(firstHandle(k.Name))
			if err != nil {
				return nil, fmt.Errorf("showing key %s: %w", k.Name, err)
			}

			for _, o := range shown {
				if _, err := c.object(o.handle); err == nil {
					return nil, fmt.Errorf("key %s has by chance the handle of another key; serve it from a second agent", k.Name)
				}
			}

			c.objects = append(c.objects, shown...)
		}
	}

	return c, nil
}

// firstHandle returns the handle of a key's first object. It depends on the name alone, so that it still means the same key
// after a restart with other keys. It has 31 bits, for 32-bit programs.
func firstHandle(name string) uint64 {
	sum := sha256.Sum256([]byte(name))
	return uint64(binary.BigEndian.Uint32(sum[:])>>5<<4 | 1)
}

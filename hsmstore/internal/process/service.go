package process

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"sync"
	"time"

	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
)

// serviceCall is a connection to the signer's service, which serves one request.
type serviceCall struct {
	conn   *net.UnixConn
	reader *bufio.Reader
}

// AskService makes a request to the signer's service, and decodes its answer into reply. An error wraps protocol.ErrSigner, or is
// the service's own.
func AskService(signer *hsmconfig.Signer, op byte, q protocol.ServiceRequest, reply any) error {
	call, err := callService(signer, op, q, reply)
	if err != nil {
		return err
	}
	return call.conn.Close()
}

// callService is [AskService], but leaves the connection open.
func callService(signer *hsmconfig.Signer, op byte, q protocol.ServiceRequest, reply any) (*serviceCall, error) {
	conn, err := protocol.Dial(signer.Socket)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", protocol.ErrSigner, err)
	}

	call := &serviceCall{conn: conn, reader: bufio.NewReader(conn)}
	q.Build = protocol.Build
	_ = conn.SetDeadline(time.Now().Add(StartTimeout))

	if err = protocol.WriteJSON(conn, 1, op, q); err != nil {
		err = fmt.Errorf("%w: %w", protocol.ErrSigner, err)
	} else {
		err = call.receive(reply)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return call, nil
}

func (c *serviceCall) receive(reply any) error {
	f, err := protocol.ReadFrame(c.reader)
	if err != nil {
		return fmt.Errorf("%w: it did not answer: %w", protocol.ErrSigner, err)
	}
	if f.Op == protocol.StatusFatal {
		return protocol.FatalError(f.Payload)
	}

	if err := json.Unmarshal(f.Payload, reply); err != nil {
		return fmt.Errorf("%w: decoding its answer: %w", protocol.ErrSigner, err)
	}
	return nil
}

// remoteChild is a process that the signer's service has started. It lives no longer than the connection on which it was asked for.
type remoteChild struct {
	call *serviceCall
	pid  int

	waitOnce sync.Once
	exit     protocol.Exit
}

// startRemote has the signer's service start a process, and returns it with the server's end of its socket.
func startRemote(command string, m Launcher, pins protocol.PINs, keeper child) (*remoteChild, *net.UnixConn, error) {
	q := protocol.ServiceRequest{HSM: m.Name, Backup: m.Backup, Command: command, PINs: pins}
	if keeper != nil {
		q.Keeper = keeper.Pid()
	}

	var launched protocol.Launched
	call, err := callService(m.Signer, protocol.OpLaunch, q, &launched)
	if err != nil {
		return nil, nil, err
	}

	socket, err := call.receiveSocket()
	if err != nil {
		call.conn.Close()
		return nil, nil, fmt.Errorf("%w: %w", protocol.ErrSigner, err)
	}

	_ = call.conn.SetDeadline(time.Time{})
	return &remoteChild{call: call, pid: launched.Pid}, socket, nil
}

// receiveSocket asks for the socket only now, so that the buffered reader cannot have swallowed it.
func (c *serviceCall) receiveSocket() (*net.UnixConn, error) {
	if _, err := c.conn.Write([]byte{0}); err != nil {
		return nil, err
	}

	file, err := protocol.ReceiveFile(c.conn)
	if err != nil {
		return nil, err
	}
	return protocol.SocketOf(file)
}

func (c *remoteChild) Pid() int { return c.pid }

// Kill keeps the connection open for reading, because the exit code is still to come.
func (c *remoteChild) Kill() {
	_ = c.call.conn.SetDeadline(time.Now().Add(StartTimeout))
	_, _ = c.call.conn.Write([]byte{0})
}

func (c *remoteChild) Wait() protocol.Exit {
	c.waitOnce.Do(func() {
		defer c.call.conn.Close()

		if err := c.call.receive(&c.exit); err != nil {
			c.exit = protocol.Exit{Code: -1, How: "the signer has stopped"}
		}
	})
	return c.exit
}

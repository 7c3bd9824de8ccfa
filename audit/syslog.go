package audit

import (
	"context"
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"time"
)

// Syslog sends signed checkpoints to a syslog receiver (RFC 5424). On another machine, they are out of the reach of somebody who
// rewrites the database, the journal and the anchor together. It connects when there is something to send.
//
// Checkpoints travel to the receiver signed, but not encrypted.
type Syslog struct {
	network, addr string
	host          string
	open          Dialer

	mu   sync.Mutex
	conn net.Conn
	dial chan dialled // a connection that is still being made
	rest time.Time    // after a failure, no retry before this time
}

// Dialer opens a connection, as net.Dialer.DialContext does.
type Dialer func(ctx context.Context, network, address string) (net.Conn, error)

type dialled struct {
	conn net.Conn
	err  error
}

const (
	syslogTime = time.Second      // how long a checkpoint waits for a connection, and for a write
	syslogRest = 30 * time.Second // the pause after a failure, so that a receiver that hangs does not delay every checkpoint
)

// NewSyslog takes the destination: unix:/dev/log (datagrams), udp:host:port (RFC 5426) or tcp:host:port (RFC 6587, with octet
// counting).
func NewSyslog(where string, open Dialer) (*Syslog, error) {
	network, addr, _ := strings.Cut(where, ":")
	bad := fmt.Errorf("%q is not a syslog address; allowed: unix:/dev/log, udp:HOST:PORT, tcp:HOST:PORT", where)
	switch network {
	case "unix":
		network = "unixgram"
		if !strings.HasPrefix(addr, "/") {
			return nil, bad
		}
	case "udp", "tcp":
		host, port, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, bad
		}
		if host == "" || port == "" {
			return nil, bad
		}
	default:
		return nil, bad
	}

	host := "-"
	if name, err := os.Hostname(); err == nil && name != "" {
		host = name
	}

	return &Syslog{network: network, addr: addr, host: host, open: open}, nil
}

// syslogPRI is facility 13, log audit, and severity 5, notice (RFC 5424 §6.2.1).
const syslogPRI = 13*8 + 5

// Send sends one signed checkpoint. The note is in base64, because its line breaks would end the message. For half a minute after
// a failure, Send does nothing and returns nil.
func (s *Syslog) Send(c Checkpoint) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	now := time.Now()
	if now.Before(s.rest) {
		return nil
	}

	text := fmt.Sprintf(
		"<%d>1 %s %s chancery %d checkpoint [checkpoint@32473 origin=\"%s\" size=\"%d\" root=\"%s\" note=\"%s\"] signed "+
			"checkpoint of %d entries",
		syslogPRI, now.UTC().Format("2006-01-02T15:04:05.000000Z07:00"), s.host, os.Getpid(), syslogValue.Replace(c.Origin), c.Size,
		base64.StdEncoding.EncodeToString(c.Root[:]), base64.StdEncoding.EncodeToString([]byte(c.Note)), c.Size)
	if s.network == "tcp" {
		text = fmt.Sprintf("%d %s", len(text), text)
	}

	err := s.write(text)
	if err != nil { // the log system may have restarted: retry on a new connection
		err = s.write(text)
	}
	if err != nil {
		s.rest = time.Now().Add(syslogRest)
		return fmt.Errorf("syslog %s: %w", s.addr, err)
	}

	return nil
}

// write writes one message, on a new connection if there is none.
func (s *Syslog) write(text string) (err error) {
	if s.conn == nil {
		if s.conn, err = s.connect(); err != nil {
			return err
		}
	}

	if err = s.conn.SetWriteDeadline(time.Now().Add(syslogTime)); err == nil {
		_, err = s.conn.Write([]byte(text))
	}
	if err != nil {
		_ = s.conn.Close()
		s.conn = nil
	}

	return err
}

// connect waits briefly for a connection. A slow resolver needs longer, so the attempt continues in the background, and a later
// message uses its result.
func (s *Syslog) connect() (net.Conn, error) {
	if s.dial == nil {
		s.dial = make(chan dialled, 1)
		go func(out chan<- dialled) {
			ctx, cancel := context.WithTimeout(context.Background(), syslogRest/2)
			defer cancel()

			conn, err := s.open(ctx, s.network, s.addr)
			out <- dialled{conn, err}
		}(s.dial)
	}

	select {
	case d := <-s.dial:
		s.dial = nil
		return d.conn, d.err
	case <-time.After(syslogTime):
		return nil, os.ErrDeadlineExceeded
	}
}

// syslogValue quotes a PARAM-VALUE (RFC 5424 §6.3.3).
var syslogValue = strings.NewReplacer(`\`, `\\`, `"`, `\"`, `]`, `\]`)

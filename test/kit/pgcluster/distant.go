package pgcluster

import (
	"bufio"
	"encoding/binary"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

// Distant is a proxy that makes a cluster seem far away, and records the round trips to it.
type Distant struct {
	cluster *Cluster
	dir     string
	target  string // a socket

	mu        sync.Mutex
	delay     time.Duration
	cut       bool
	era       int        // sessions of an earlier era are abandoned
	recording *Recording // nil while nothing is recorded
}

// Recording lists the round trips of all connections, in the order in which they began.
type Recording struct {
	Trips []*Trip
	InRow int // the length of the longest sequence in which each began after the previous one was answered
}

// Trip is what a client has sent before it waited for an answer.
type Trip struct {
	Statements []string
	Place      int // in its sequence, from 1
	recording  *Recording
}

// String lists the statements of each round trip.
func (r *Recording) String() string {
	var b strings.Builder
	for _, trip := range r.Trips {
		b.WriteString(strings.Repeat("·", trip.Place) + "\n")
		for _, statement := range trip.Statements {
			b.WriteString("\t" + strings.Join(strings.Fields(statement), " ") + "\n")
		}
	}
	return b.String()
}

// Distant starts a proxy that ends with the test. It has no delay at first.
func (c *Cluster) Distant(t testing.TB) *Distant { return c.distant(t, c.Socket()) }

func (c *Cluster) distant(t testing.TB, target string) *Distant {
	dir, err := os.MkdirTemp(c.dir, "distant")
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("unix", filepath.Join(dir, socketName))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })

	d := &Distant{cluster: c, dir: dir, target: target}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go d.serve(client)
		}
	}()
	return d
}

// URL returns the URL by which a database of the cluster is reached through the proxy.
func (d *Distant) URL(direct string) string { return strings.Replace(direct, d.cluster.dir, d.dir, 1) }

// SetDelay sets the time that each round trip takes longer.
func (d *Distant) SetDelay(delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.delay = delay
}

// SetCut begins or ends an outage that a client notices only when it sends something.
func (d *Distant) SetCut(cut bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.cut = cut
}

func (d *Distant) isCut() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.cut
}

// Abandon is a network failure that only the clients notice. Each open connection ends just before the last message of its next round
// trip, and the proxy keeps its session open.
func (d *Distant) Abandon() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.era++
}

func (d *Distant) currentEra() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.era
}

// Record returns the round trips that began while fn ran.
func (d *Distant) Record(fn func()) *Recording {
	recording := &Recording{}
	d.mu.Lock()
	d.recording = recording
	d.mu.Unlock()

	fn()

	d.mu.Lock()
	defer d.mu.Unlock()
	d.recording = nil
	return recording
}

// session is one connection through the proxy.
type session struct {
	*Distant
	born     int               // its era
	prepared map[string]string // statements by name
	trip     *Trip             // nil if the last one has been answered; guarded by mu
}

func (d *Distant) serve(client net.Conn) {
	defer client.Close()
	server, err := net.Dial("unix", d.target)
	if err != nil {
		return
	}

	defer server.Close()

	s := &session{Distant: d, born: d.currentEra(), prepared: map[string]string{}}
	go func() {
		s.forwardRequests(client, server)
		if s.isAbandoned() {
			client.Close()
		} else {
			server.Close()
		}
	}()
	s.forwardAnswers(server, client)
}

func (s *session) isAbandoned() bool { return s.born < s.currentEra() }

// forwardRequests does not delay. The answers are delayed by the whole round trip, which holds a lock just as long.
//
// Each message but the first has a type, and then a length that includes itself (PostgreSQL, "Frontend/Backend Protocol", §Overview).
func (s *session) forwardRequests(client io.Reader, server io.Writer) {
	in := bufio.NewReaderSize(client, 64<<10)
	out := bufio.NewWriterSize(server, 64<<10)
	for typeSize := 0; ; typeSize = 1 {
		header, err := in.Peek(typeSize + 4)
		if err != nil || s.isCut() {
			return
		}
		message := make([]byte, typeSize+int(binary.BigEndian.Uint32(header[typeSize:])))
		if _, err := io.ReadFull(in, message); err != nil {
			return
		}

		// These are Sync, Query and Terminate, and Close, which shares a packet with its Sync.
		if endsTrip := strings.ContainsRune("SQXC", rune(message[0])); endsTrip && s.isAbandoned() {
			_ = out.Flush()
			return
		}
		if typeSize == 1 {
			s.note(message[0], message[5:])
		}

		_, err = out.Write(message)
		if err == nil && in.Buffered() == 0 {
			err = out.Flush()
		}
		if err != nil {
			return
		}
	}
}

// note records a message that prepares or runs a statement.
func (s *session) note(kind byte, body []byte) {
	var parse pgproto3.Parse
	first, rest, _ := strings.Cut(string(body[:min(len(body), 200)]), "\x00")

	var statement string
	switch {
	case kind == 'Q':
		statement = first
	case kind == 'P' && parse.Decode(body) == nil:
		s.prepared[parse.Name] = parse.Query
		statement = "PREPARE " + parse.Query
	case kind == 'B':
		name, _, _ := strings.Cut(rest, "\x00")
		statement = s.prepared[name]
	default:
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.recording == nil {
		return
	}
	if s.trip == nil || s.trip.recording != s.recording {
		s.trip = &Trip{Place: s.recording.InRow + 1, recording: s.recording}
		s.recording.Trips = append(s.recording.Trips, s.trip)
	}
	s.trip.Statements = append(s.trip.Statements, statement)
}

func (s *session) forwardAnswers(server io.Reader, client io.Writer) {
	type answer struct {
		bytes []byte
		due   time.Time
	}

	answers := make(chan answer, 1024)
	go func() {
		defer close(answers)
		for buffer := make([]byte, 64<<10); ; {
			n, err := server.Read(buffer)
			if err != nil {
				return
			}

			s.mu.Lock()
			due := time.Now().Add(s.delay)
			s.mu.Unlock()
			answers <- answer{append([]byte(nil), buffer[:n]...), due}
		}
	}()

	// After the client has left, the other direction closes the server's connection, which ends this loop.
	for a := range answers {
		time.Sleep(time.Until(a.due))
		s.endTrip()
		_, _ = client.Write(a.bytes)
	}
}

func (s *session) endTrip() {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.trip != nil && s.trip.recording == s.recording {
		s.recording.InRow = max(s.recording.InRow, s.trip.Place)
	}
	s.trip = nil
}

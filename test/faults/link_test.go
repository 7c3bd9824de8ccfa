package faults

import (
	"io"
	"net"
	"sync"
	"testing"
)

// linkState is what a link does with the bytes between a node and PostgreSQL.
type linkState string

const (
	linkWhole  linkState = "whole"
	linkReset  linkState = "reset"  // connections end at once
	linkSilent linkState = "silent" // all bytes wait
	linkDeaf   linkState = "deaf"   // requests arrive, but answers wait and then their connections end: a commit's outcome is lost
)

// link is a proxy on loopback in front of PostgreSQL's socket.
type link struct {
	address string

	mu          sync.Mutex
	changed     *sync.Cond
	state       linkState
	connections map[net.Conn]bool // false: see abandonSessions
}

func newLink(t *testing.T, socket string) *link {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	l := &link{address: listener.Addr().String(), state: linkWhole, connections: map[net.Conn]bool{}}
	l.changed = sync.NewCond(&l.mu)
	t.Cleanup(func() {
		listener.Close()
		l.set(linkReset)
	})

	go func() {
		for {
			node, err := listener.Accept()
			if err != nil {
				return
			}
			go l.serve(node, socket)
		}
	}()
	return l
}

func (l *link) set(state linkState) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if state == linkReset || l.state == linkDeaf {
		for connection := range l.connections {
			connection.Close()
		}
	}
	l.state = state
	l.changed.Broadcast()
}

func (l *link) serve(node net.Conn, socket string) {
	defer node.Close()
	database, err := net.Dial("unix", socket)
	if err != nil {
		return
	}
	defer database.Close()

	l.mu.Lock()
	l.connections[node] = true
	l.mu.Unlock()

	ended := make(chan struct{}, 2)
	go l.forward(node, database, false, ended)
	go l.forward(database, node, true, ended)
	<-ended

	l.mu.Lock()
	abandoned := !l.connections[node]
	delete(l.connections, node)
	l.mu.Unlock()

	if abandoned {
		_, _ = io.Copy(io.Discard, database) // until the other side ends the session
	}
}

// forward copies one direction. A link that is silent does not pass on the end of a connection either.
func (l *link) forward(from, to net.Conn, areAnswers bool, ended chan<- struct{}) {
	defer func() { ended <- struct{}{} }()

	buffer := make([]byte, 32<<10)
	for {
		n, readErr := from.Read(buffer)
		if !l.awaitPassage(areAnswers) {
			return
		}
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
		if readErr != nil {
			return
		}
	}
}

// awaitPassage waits while bytes are held up, and reports whether they may pass.
func (l *link) awaitPassage(areAnswers bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	for l.state == linkSilent || l.state == linkDeaf && areAnswers {
		l.changed.Wait()
	}
	return l.state != linkReset
}

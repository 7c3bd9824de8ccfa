package console

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"chancery/admin/sessions"
	"chancery/web/console/kit"
)

const (
	// heartbeat keeps proxies from ending a stream, and notices that a browser is gone or a
	// session over.
	heartbeat = 15 * time.Second
	// streamsPerSession limits the live pages of one session: browsers open six connections to a host over HTTP/1.1, and some must
	// be left for the pages themselves.
	streamsPerSession = 3
)

// feed tracks the last change of each topic, and the open streams.
type feed struct {
	process string // names this process: numbers of an earlier process mean nothing

	mu       sync.Mutex
	sequence uint64            // number of the newest change
	state    map[string]string // of each topic, when it was last polled
	changed  map[string]uint64 // by topic: the number of its last change
	wake     chan struct{}     // closed by the next change
	streams  map[sessions.ID]int
	stopped  bool
}

func newFeed() *feed {
	return &feed{
		process: rand.Text()[:8],
		state:   map[string]string{},
		changed: map[string]uint64{},
		wake:    make(chan struct{}),
		streams: map[sessions.ID]int{},
	}
}

// poll reads the state of each topic, and wakes the streams if one has changed.
func (f *feed) poll(topics []kit.Topic, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.stopped {
		return
	}

	next := f.sequence + 1
	for _, t := range topics {
		if s := t.State(now); f.changed[t.Name] == 0 || s != f.state[t.Name] {
			f.state[t.Name], f.changed[t.Name], f.sequence = s, next, next
		}
	}

	if f.sequence == next {
		close(f.wake)
		f.wake = make(chan struct{})
	}
}

// changedSince lists the topics that changed after an event, and how to learn of the next change.
func (f *feed) changedSince(id string, follows []string) (changed []string, now string, news <-chan struct{}, over bool) {
	f.mu.Lock()
	defer f.mu.Unlock()

	start, n, _ := strings.Cut(id, "-")
	since, err := strconv.ParseUint(n, 10, 64)
	if start != f.process || err != nil {
		since = 0 // it may have missed anything
	}

	for _, name := range follows {
		if f.changed[name] > since {
			changed = append(changed, name)
		}
	}

	return changed, f.process + "-" + strconv.FormatUint(f.sequence, 10), f.wake, f.stopped
}

// addStream counts a stream of a session; nil: it has too many.
func (f *feed) addStream(id sessions.ID) (leave func()) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.stopped || f.streams[id] >= streamsPerSession {
		return nil
	}

	f.streams[id]++
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.streams[id]--; f.streams[id] == 0 {
			delete(f.streams, id)
		}
	}
}

func (f *feed) stop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.stopped {
		f.stopped = true
		close(f.wake)
	}
}

// Run polls the topics until ctx is done. It then ends all streams, so that a stopping server need not wait for them. Pages
// work without Run, but do not refresh.
func (c *Console) Run(ctx context.Context) error {
	defer c.feed.stop()

	t := time.NewTicker(kit.PollInterval)
	defer t.Stop()

	for {
		c.Refresh()
		select {
		case <-ctx.Done():
			return nil
		case <-t.C:
		}
	}
}

// events is GET /console/events: a stream that says which topics change. If there is nothing to subscribe to it answers 204,
// after which a browser does not reconnect (HTML Living Standard §9.2.3).
func (c *Console) events(w http.ResponseWriter, r *kit.Request) error {
	var follows []string
	for _, t := range c.topics {
		if slices.Contains(strings.Fields(r.URL.Query().Get("on")), t.Name) && r.Session.Principal.MaySome(t.Permission) {
			follows = append(follows, t.Name)
		}
	}

	var leave func()
	if len(follows) > 0 {
		leave = c.feed.addStream(r.Session.ID)
	}

	if leave == nil {
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	defer leave()

	h := w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("X-Accel-Buffering", "no") // a buffering proxy would delay events
	c.stream(w, r, follows)
	return nil
}

// stream writes events until the browser, the session or the server is gone. The server's
// time limits are for requests that end, so the stream has its own: each write has until the
// next heartbeat.
func (c *Console) stream(w http.ResponseWriter, r *kit.Request, follows []string) {
	out := http.NewResponseController(w)
	write := func(text string) bool {
		if _, err := fmt.Fprint(w, text); err != nil {
			return false
		}
		return out.Flush() == nil && out.SetWriteDeadline(time.Now().Add(2*heartbeat)) == nil
	}

	_ = out.SetReadDeadline(time.Time{})
	id, open := r.Header.Get("Last-Event-ID"), "retry: 2000\n\n"
	beat := time.NewTicker(heartbeat)
	defer beat.Stop()

	for {
		changed, now, news, over := c.feed.changedSince(id, follows)
		if over {
			return
		}

		if text := open; len(changed) > 0 || text != "" {
			id = now
			open = ""
			if len(changed) > 0 {
				text += "id: " + now + "\nevent: changed\ndata: " + strings.Join(changed, " ") + "\n\n"
			}
			if !write(text) {
				return
			}
		}

		select {
		case <-r.Context().Done():
			return
		case <-news:
		case <-beat.C:
			if !c.sessionValid(r) || !write(":\n\n") {
				return
			}
		}
	}
}

// sessionValid reports whether the session of a long request is still valid.
func (c *Console) sessionValid(r *kit.Request) bool {
	ctx, cancel := context.WithTimeout(r.Context(), heartbeat/3)
	defer cancel()
	again := *r
	again.Request = r.Request.WithContext(ctx)
	s, err := c.sessions.Find(&again, false)
	return s != nil && err == nil
}

// Refresh tells open pages what has changed.
func (c *Console) Refresh() { c.feed.poll(c.topics, c.site.Now()) }

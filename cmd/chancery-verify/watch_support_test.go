package main_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json/v2"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	verifier "chancery/cmd/chancery-verify"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/verifier/folder"
	"chancery/verifier/watch/report"
)

// shown is what a server shows of a made ledger at one moment.
type shown struct {
	entries      [][]byte
	certificates []folder.Record
	notes        map[uint64]string
	newest       string
	authorities  []byte
}

// show signs a checkpoint, and returns the ledger as it is now.
func (l *made) show() shown {
	l.t.Helper()
	l.mark()
	s := shown{notes: map[uint64]string{}, newest: l.notes[len(l.notes)-1]}
	for _, note := range l.notes {
		size, _ := strconv.ParseUint(strings.Split(note, "\n")[1], 10, 64)
		s.notes[size] = note
	}

	var bundles []byte
	for n := range l.size / 256 {
		bundles = append(bundles, mustRead(l.t, filepath.Join(l.dir, tilePath("entries", n, 256)))...)
	}
	for rest := append(bundles, l.bundle...); len(rest) > 0; {
		var entry []byte
		entry, rest, _ = folder.Next(rest)
		s.entries = append(s.entries, entry)
	}

	expect.ErrorIs(l.t, "writing the certificates", l.certs.Flush(), nil)
	for rest := mustRead(l.t, l.file.Name()); len(rest) > 0; {
		end := 12 + binary.BigEndian.Uint32(rest[8:])
		s.certificates = append(s.certificates, folder.Record{Entry: binary.BigEndian.Uint64(rest), Value: rest[12:end]})
		rest = rest[end:]
	}

	var err error
	s.authorities, err = json.Marshal(map[string]any{"issuers": l.issuers, "rosters": admin.History{Base: l.base, Changes: l.changes}})
	expect.ErrorIs(l.t, "encoding the authorities", err, nil)
	return s
}

// branch returns a copy of a ledger of fewer than 256 entries, which continues on its own.
func (l *made) branch() *made {
	l.t.Helper()
	other := newMade(l.t, nil)
	certs, file := other.certs, other.file

	expect.ErrorIs(l.t, "writing the certificates", l.certs.Flush(), nil)
	certs.Write(mustRead(l.t, l.file.Name()))

	*other = *l
	other.certs, other.file = certs, file
	other.rng, other.bundle, other.notes = slices.Clone(l.rng), slices.Clone(l.bundle), slices.Clone(l.notes)
	other.hashes, other.leaves = maps.Clone(l.hashes), maps.Clone(l.leaves)
	other.tiles = append(l.tiles[:0:0], slices.Clone(l.tiles[0]))
	return other
}

// recoverHere records that the officers gave up what followed, up to known entries.
func (l *made) recoverHere(known uint64) (entry uint64) {
	l.t.Helper()
	root := audit.Head{Size: l.size, Range: l.rng}.Root()
	raw := l.proposal(func(p *quorum.Proposal) {
		p.Action, p.Acts = "recover-ledger", []string{quorum.RecoverAct(l.size, root, l.size, known)}
	})

	hash := audit.Digest("proposal", raw)
	items, places := [][]byte{raw}, hash[:]
	for i, officer := range l.officers[:2] {
		id := sha256.Sum256(spkiOf(l.t, officer))
		items = append(items, append(id[:], l.sign(officer, 1, raw)...))
		places = binary.BigEndian.AppendUint64(places, uint64(i))
	}

	return l.event(audit.OpRecovery, func(f *audit.Fields) {
		f.List(audit.TagWarrant, items...)
		f.Hash(audit.TagGrant, audit.Digest("grant", places))
		f.Uint64(audit.TagKnown, known)
		f.Uint64(audit.TagCommon, l.size)
		f.Text(audit.TagReason, "the disk died")
	})
}

func mustRead(t testing.TB, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	expect.ErrorIs(t, "reading "+path, err, nil)
	return content
}

// watched is a server that may lie, with the state folder and the webhook of a watch.
type watched struct {
	t     *testing.T
	state string
	args  []string

	mu       sync.Mutex
	shown    shown
	failing  map[string]int // statuses by the beginning of a path
	requests []string
	posted   []report.Event
}

func newWatched(t *testing.T, l *made, args ...string) *watched {
	w := &watched{t: t, state: filepath.Join(t.TempDir(), "state"), shown: l.show()}
	server := httptest.NewServer(w)
	t.Cleanup(server.Close)

	dir := t.TempDir()
	write(t, dir, "token", []byte("read-only\n"))
	w.args = append([]string{
		"--server", server.URL, "--ledger", hex.EncodeToString(l.id[:]), "--state", w.state, "--token-file", filepath.Join(dir, "token"),
		"--webhook", server.URL + "/hook",
	}, args...)
	return w
}

func (w *watched) serve(s shown) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.shown = s
	w.requests = nil
}

func (w *watched) fail(statuses map[string]int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failing = statuses
}

func (w *watched) asked() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.requests)
}

// hooked returns the events that the webhook has taken.
func (w *watched) hooked() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return summaries(w.posted)
}

func (w *watched) ServeHTTP(out http.ResponseWriter, in *http.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()

	for prefix, status := range w.failing {
		if strings.HasPrefix(in.URL.Path, prefix) {
			out.WriteHeader(status)
			return
		}
	}

	if in.URL.Path == "/hook" {
		var e report.Event
		if err := json.UnmarshalRead(in.Body, &e); err != nil {
			w.t.Errorf("the body of a webhook: %v", err)
		}
		w.posted = append(w.posted, e)
		return
	}
	if in.Header.Get("Authorization") != "Bearer read-only" {
		out.WriteHeader(http.StatusUnauthorized)
		return
	}

	path := strings.TrimPrefix(in.URL.RequestURI(), "/ledger/")
	w.requests = append(w.requests, path)
	body, found := w.shown.at(path)
	if !found {
		out.WriteHeader(http.StatusNotFound)
	}
	out.Write(body)
}

func (s shown) at(path string) (body []byte, found bool) {
	switch path {
	case "checkpoint":
		return []byte(s.newest), true
	case "authorities":
		return s.authorities, true
	}

	var from, to uint64
	if _, err := fmt.Sscanf(path, "records?from=%d&to=%d", &from, &to); err == nil {
		var notes []string
		for size := from + 1; size <= to; size++ {
			if note, signed := s.notes[size]; signed {
				notes = append(notes, note)
			}
		}
		outside := func(r folder.Record) bool { return r.Entry < from || r.Entry >= to }
		certificates := slices.DeleteFunc(slices.Clone(s.certificates), outside)
		body, err := json.Marshal(map[string]any{"certificates": certificates, "checkpoints": notes})
		return body, err == nil
	}

	// A path without a width is that of a full tile.
	width := 256
	kind, place, _ := strings.Cut(strings.TrimPrefix(path, "tile/"), "/")
	number, partial, isPartial := strings.Cut(place, ".p/")
	n, _ := strconv.Atoi(number)
	if isPartial {
		width, _ = strconv.Atoi(partial)
	}
	if n*256+width > len(s.entries) {
		return nil, false
	}

	for _, entry := range s.entries[n*256 : n*256+width] {
		if hash := audit.LeafHash(entry); kind == "0" {
			body = append(body, hash[:]...)
		} else {
			body = append(binary.BigEndian.AppendUint16(body, uint16(len(entry))), entry...)
		}
	}
	return body, kind == "0" || kind == "entries"
}

// once runs the watch with --once, and checks its exit code. It returns its events and its messages.
func (w *watched) once(want int, args ...string) (events []report.Event, messages string) {
	w.t.Helper()
	var out, errs bytes.Buffer
	if code := verifier.RunWatch(await.Context(w.t), slices.Concat(w.args, args, []string{"--once", "--json"}), &out, &errs); code != want {
		w.t.Fatalf("watch --once %q: exit code %d, want %d\n%s%s", args, code, want, &out, &errs)
	}

	for line := range bytes.Lines(out.Bytes()) {
		var e report.Event
		expect.ErrorIs(w.t, "decoding an event", json.Unmarshal(line, &e), nil)
		events = append(events, e)
	}
	return events, errs.String()
}

// reports runs the watch once, and checks its exit code and its events.
func (w *watched) reports(code int, want ...string) (messages string) {
	w.t.Helper()
	events, messages := w.once(code)
	expect.Equal(w.t, "the events", summaries(events), want)
	return messages
}

// running is a watch in the background.
type running struct {
	output *program.Output
	stop   context.CancelFunc
	exited chan int
}

func (w *watched) start(args ...string) running {
	ctx, stop := context.WithCancel(context.Background())
	r := running{output: new(program.Output), stop: stop, exited: make(chan int, 1)}
	out := r.output.File()

	var ended sync.WaitGroup
	ended.Go(func() {
		r.exited <- verifier.RunWatch(ctx, slices.Concat(w.args, []string{"--interval", "20ms"}, args), out, out)
	})
	w.t.Cleanup(func() {
		stop()
		ended.Wait()
	})
	return r
}

// summaries returns the type of each event, with its entry or with whether it is over.
func summaries(events []report.Event) (all []string) {
	for _, e := range events {
		switch {
		case e.Data.Entry != nil:
			all = append(all, fmt.Sprint(e.Type, " ", *e.Data.Entry))
		case e.Data.Over:
			all = append(all, fmt.Sprint(e.Type, " over"))
		default:
			all = append(all, string(e.Type))
		}
	}
	return all
}

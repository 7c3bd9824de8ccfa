// Package witness cosigns the checkpoints of one log, each only with a proof that it continues the last (C2SP tlog-witness).
//
// Its key and its last checkpoint are in the state folder. A checkpoint is on disk before its cosignature leaves the process, and one
// lock covers the comparison and the write.
//
// A cosignature says only that the log has grown, and is given before the watch has verified the entries. After an accepted recovery
// the witness has cosigned two histories. An operator who has promised that it never will must delete witness.key and hand out the new
// key.
package witness

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/verifier/check"
	"chancery/verifier/watch/store"
)

// The files in the state folder.
const (
	keyFile        = "witness.key"
	publicKeyFile  = "witness.pub"
	checkpointFile = "witness.checkpoint"
)

// maxRequest has room for a proof and the signatures of a hundred HSMs, in bytes.
const maxRequest = 32 << 10

// Witness is safe for concurrent use.
type Witness struct {
	folder *store.Folder
	key    key
	warn   func(error)

	suspended atomic.Bool

	mu      sync.Mutex
	origin  string // "": it knows no log yet
	logKeys note.Verifiers
	last    check.Checkpoint
	refused check.Checkpoint
}

// Open returns the witness of a folder. If that has none, it generates a key with the name, or without a name returns nil. warn is told
// when a checkpoint cannot be stored.
func Open(folder *store.Folder, name string, warn func(error)) (*Witness, error) {
	text, err := folder.Read(keyFile)
	if err != nil {
		return nil, err
	}
	if text == nil && name == "" {
		return nil, nil
	}

	if text == nil {
		generated, err := generateKey(name)
		if err != nil {
			return nil, err
		}
		text = []byte(generated.privateText() + "\n")
		if err := folder.Write(keyFile, text); err != nil {
			return nil, err
		}
	}

	w := &Witness{folder: folder, warn: warn}
	if w.key, err = parseKey(string(text)); err != nil {
		return nil, fmt.Errorf("%s: %w", folder.Path(keyFile), err)
	}
	if name != "" && name != w.key.name {
		return nil, fmt.Errorf("%s is the key of the witness %s, and a name cannot change", folder.Path(keyFile), w.key.name)
	}
	if err := folder.Write(publicKeyFile, []byte(w.PublicKey()+"\n")); err != nil {
		return nil, err
	}

	last, err := folder.Read(checkpointFile)
	if err != nil {
		return nil, err
	}
	if last != nil {
		if w.last, err = check.ReadCheckpoint(string(last)); err != nil {
			return nil, fmt.Errorf("%s: %w", folder.Path(checkpointFile), err)
		}
	}
	return w, nil
}

// PublicKey returns the witness's key as the setting ledger.witnesses and a policy take it.
func (w *Witness) PublicKey() string { return w.key.publicText() }

// Trust sets the log and the SPKI of the keys that may sign its checkpoints.
func (w *Witness) Trust(origin string, spkis [][]byte) error {
	keys, err := check.CheckpointVerifiers(origin, spkis)
	if err != nil {
		return err
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.origin = origin
	w.logKeys = keys
	return nil
}

// BeginAt cosigns a checkpoint that the caller has verified, and forgets the last checkpoint.
func (w *Witness) BeginAt(c check.Checkpoint) error {
	w.mu.Lock()
	defer w.mu.Unlock()

	text, _, _ := strings.Cut(c.Note, "\n\n")
	c.Note += w.key.cosign(text+"\n", time.Now())
	return w.remember(c)
}

func (w *Witness) remember(c check.Checkpoint) error {
	if err := w.folder.Write(checkpointFile, []byte(c.Note)); err != nil {
		return err
	}
	w.last = c
	return nil
}

// Seen returns the last checkpoint that it has cosigned, and the last checkpoint that the log has signed and that came without a valid
// proof. Anybody can send a wrong proof, so only the log's entries show whether that checkpoint belongs to a fork. Either may be the zero
// value.
func (w *Witness) Seen() (cosigned, refused check.Checkpoint) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last, w.refused
}

// Handler serves add-checkpoint, and the last cosigned checkpoint for monitors.
func (w *Witness) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /add-checkpoint", w.serveAdd)
	mux.HandleFunc("GET /{origin}/checkpoint", w.serveLast)
	return mux
}

// answer is the status and the text of a response, without its last newline.
type answer struct {
	status int
	text   string
}

// Suspend makes the witness refuse all checkpoints, or take them again.
func (w *Witness) Suspend(suspended bool) { w.suspended.Store(suspended) }

func (w *Witness) serveAdd(out http.ResponseWriter, in *http.Request) {
	if w.suspended.Load() {
		http.Error(out, "this witness cosigns nothing until its watch has verified the log again", http.StatusServiceUnavailable)
		return
	}

	body, err := io.ReadAll(http.MaxBytesReader(out, in.Body, maxRequest))
	if err != nil {
		http.Error(out, fmt.Sprintf("the request is cut short, or has more than %d bytes", maxRequest), http.StatusBadRequest)
		return
	}
	r, err := parseRequest(string(body))
	if err != nil {
		http.Error(out, err.Error(), http.StatusBadRequest)
		return
	}

	a := w.add(r)
	out.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if a.status == http.StatusConflict {
		out.Header().Set("Content-Type", "text/x.tlog.size")
	}
	out.WriteHeader(a.status)
	io.WriteString(out, a.text+"\n")
}

// add decides a request, in the order of C2SP tlog-witness, "add-checkpoint".
func (w *Witness) add(r request) answer {
	w.mu.Lock()
	defer w.mu.Unlock()

	c := r.checkpoint
	if w.origin == "" || c.Origin != w.origin {
		return answer{http.StatusNotFound, "this witness does not know the log"}
	}

	opened, err := note.Open([]byte(c.Note), w.logKeys)
	switch {
	case errors.As(err, new(*note.UnverifiedNoteError)), errors.As(err, new(*note.InvalidSignatureError)):
		return answer{http.StatusForbidden, "the checkpoint has no valid signature of a key that the verified log names"}
	case err != nil:
		return answer{http.StatusBadRequest, "the checkpoint is not a signed note"}
	case r.old > c.Size:
		return answer{http.StatusBadRequest, "the old size is larger than that of the checkpoint"}
	case r.old != w.last.Size:
		return answer{http.StatusConflict, fmt.Sprint(w.last.Size)}
	}

	// Lines that a stranger may have added are not kept.
	c.Note = opened.Text + "\n"
	for _, s := range opened.Sigs {
		c.Note += signatureLine(s.Name, s.Base64)
	}

	if !continues(w.last, c, r.proof) {
		w.refused = c
		return answer{http.StatusUnprocessableEntity, "the proof does not lead from the last cosigned checkpoint to this one"}
	}

	line := w.key.cosign(opened.Text, time.Now())
	c.Note += line
	if c.Size == w.last.Size {
		w.last = c // the disk has this tree already, and anybody may repeat the request
	} else if err := w.remember(c); err != nil {
		w.warn(err)
		return answer{http.StatusInternalServerError, "the checkpoint cannot be stored"}
	}
	return answer{http.StatusOK, strings.TrimSuffix(line, "\n")}
}

// continues checks a consistency proof (RFC 6962 §2.1.2), also for the empty tree, which package tlog does not take.
func continues(last, next check.Checkpoint, proof tlog.TreeProof) bool {
	if next.Size == 0 && next.Root != sha256.Sum256(nil) {
		return false
	}
	if last.Size == 0 {
		return len(proof) == 0
	}
	return tlog.CheckTree(proof, int64(next.Size), tlog.Hash(next.Root), int64(last.Size), tlog.Hash(last.Root)) == nil
}

// serveLast implements C2SP tlog-witness, "Monitor Retrieval Mechanism".
func (w *Witness) serveLast(out http.ResponseWriter, in *http.Request) {
	last, _ := w.Seen()
	if last.Note == "" || in.PathValue("origin") != fmt.Sprintf("%x", sha256.Sum256([]byte(last.Origin))) {
		http.Error(out, "this witness has cosigned nothing of the log", http.StatusNotFound)
		return
	}

	out.Header().Set("Content-Type", "text/plain; charset=utf-8")
	out.Header().Set("Cache-Control", "no-cache")
	io.WriteString(out, last.Note)
}

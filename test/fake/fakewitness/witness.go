// Package fakewitness is a witness in memory, for tests that make one fail or forget. It follows C2SP tlog-witness, "add-checkpoint", and
// C2SP tlog-cosignature. The tests in test/interop use a real one.
package fakewitness

import (
	"crypto/ed25519"
	"crypto/mldsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

// Witness knows one log.
type Witness struct {
	name string
	key  []byte // signature type and public key
	sign func(checkpoint string, time uint64) []byte

	mu       sync.Mutex
	logKeys  []note.Verifier
	seen     tlog.Tree
	cosigned string // the note of that tree, unless it was set with Remember
	failure  int
}

// New returns a witness with an Ed25519 key that follows from its name.
func New(name string) *Witness {
	seed := sha256.Sum256([]byte(name))
	private := ed25519.NewKeyFromSeed(seed[:])

	w := &Witness{name: name, key: append([]byte{4}, private.Public().(ed25519.PublicKey)...)}
	w.sign = func(checkpoint string, time uint64) []byte {
		return ed25519.Sign(private, fmt.Appendf(nil, "cosignature/v1\ntime %d\n%s", time, checkpoint))
	}
	return w
}

// NewMLDSA is [New] with ML-DSA-44.
func NewMLDSA(name string) *Witness {
	seed := sha256.Sum256([]byte(name))
	private := must(mldsa.NewPrivateKey(mldsa.MLDSA44(), seed[:]))

	w := &Witness{name: name, key: append([]byte{6}, private.PublicKey().Bytes()...)}
	w.sign = func(checkpoint string, time uint64) []byte {
		origin, tree, _ := parseCheckpoint(checkpoint)
		message := fmt.Appendf(nil, "subtree/v1\n\x00%c%s", len(name), name)
		message = binary.BigEndian.AppendUint64(message, time)
		message = fmt.Appendf(message, "%c%s", len(origin), origin)
		message = binary.BigEndian.AppendUint64(message, 0)
		message = binary.BigEndian.AppendUint64(message, uint64(tree.N))
		return must(private.Sign(nil, append(message, tree.Hash[:]...), &mldsa.Options{}))
	}
	return w
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (w *Witness) id() []byte {
	sum := sha256.Sum256(append([]byte(w.name+"\n"), w.key...))
	return sum[:4]
}

// Key returns its verifier key.
func (w *Witness) Key() string {
	return fmt.Sprintf("%s+%x+%s", w.name, w.id(), base64.StdEncoding.EncodeToString(w.key))
}

// Cosign returns the line of a cosignature over the text of a checkpoint, and checks nothing.
func (w *Witness) Cosign(checkpoint string, time uint64) string {
	raw := append(binary.BigEndian.AppendUint64(w.id(), time), w.sign(checkpoint, time)...)
	return fmt.Sprintf("\u2014 %s %s\n", w.name, base64.StdEncoding.EncodeToString(raw))
}

// Trust sets the keys of the log, whose name is its origin.
func (w *Witness) Trust(logKeys ...note.Verifier) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.logKeys = logKeys
}

// Fail makes it answer every request with a status; 0 ends that.
func (w *Witness) Fail(status int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failure = status
}

// Remember replaces the last checkpoint. With the empty tree it begins again.
func (w *Witness) Remember(tree tlog.Tree) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen = tree
	w.cosigned = ""
}

// Size returns that of the last checkpoint.
func (w *Witness) Size() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return uint64(w.seen.N)
}

func (w *Witness) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet {
		w.serveLast(out, r)
		return
	}

	body, err := io.ReadAll(r.Body)
	if err != nil || r.Method != http.MethodPost || !strings.HasSuffix(r.URL.Path, "/add-checkpoint") {
		http.NotFound(out, r)
		return
	}

	status, answer := w.addCheckpoint(string(body))
	if status == http.StatusConflict {
		out.Header().Set("Content-Type", "text/x.tlog.size")
	}
	out.WriteHeader(status)
	fmt.Fprint(out, answer)
}

func (w *Witness) serveLast(out http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()

	origin, _, _ := strings.Cut(w.cosigned, "\n")
	if w.failure != 0 || !strings.HasSuffix(r.URL.Path, fmt.Sprintf("/%x/checkpoint", sha256.Sum256([]byte(origin)))) {
		http.NotFound(out, r)
		return
	}
	fmt.Fprint(out, w.cosigned)
}

func (w *Witness) addCheckpoint(body string) (status int, answer string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failure != 0 {
		return w.failure, ""
	}

	head, signed, _ := strings.Cut(body, "\n\n")
	old, proof, ok := parseProof(head)
	if !ok {
		return http.StatusBadRequest, ""
	}
	if len(w.logKeys) == 0 || !strings.HasPrefix(signed, w.logKeys[0].Name()+"\n") {
		return http.StatusNotFound, ""
	}
	opened, err := note.Open([]byte(signed), note.VerifierList(w.logKeys...))
	if err != nil {
		return http.StatusForbidden, ""
	}

	_, tree, ok := parseCheckpoint(opened.Text)
	switch {
	case !ok, old > tree.N:
		return http.StatusBadRequest, ""
	case old != w.seen.N:
		return http.StatusConflict, fmt.Sprintln(w.seen.N)
	case old == 0 && len(proof) > 0, old > 0 && tlog.CheckTree(proof, tree.N, tree.Hash, old, w.seen.Hash) != nil:
		return http.StatusUnprocessableEntity, ""
	}

	line := w.Cosign(opened.Text, uint64(time.Now().Unix()))
	w.seen = tree
	w.cosigned = signed + line
	return http.StatusOK, line
}

func parseProof(text string) (old int64, proof tlog.TreeProof, ok bool) {
	lines := strings.Split(text, "\n")
	old, err := strconv.ParseInt(strings.TrimPrefix(lines[0], "old "), 10, 64)
	if err != nil || lines[0] != fmt.Sprint("old ", old) || len(lines) > 1+63 {
		return 0, nil, false
	}

	for _, line := range lines[1:] {
		hash, err := tlog.ParseHash(line)
		if err != nil {
			return 0, nil, false
		}
		proof = append(proof, hash)
	}
	return old, proof, true
}

func parseCheckpoint(text string) (origin string, tree tlog.Tree, ok bool) {
	lines := strings.Split(text, "\n")
	if len(lines) < 4 {
		return "", tree, false
	}

	size, sizeErr := strconv.ParseInt(lines[1], 10, 64)
	root, rootErr := tlog.ParseHash(lines[2])
	return lines[0], tlog.Tree{N: size, Hash: root}, sizeErr == nil && rootErr == nil
}

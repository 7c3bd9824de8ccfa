package bodies

import (
	"io"
	"net/http"
	"strings"
	"time"

	"chancery/admin"
)

// ReadSmall reads the body of a route that needs no large body. It uses none of the budget, so the caller need not be known. Errors:
// *http.MaxBytesError, and the errors of the connection.
func ReadSmall(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	return io.ReadAll(http.MaxBytesReader(w, r.Body, Small))
}

// Body is the body of one request. What is read from it is charged to its caller until it is closed: as memory, unless it is
// read through [Body.File]. It is not safe for concurrent use.
type Body struct {
	w      http.ResponseWriter
	r      *http.Request
	source io.Reader
	holder holder
	wait   time.Duration

	memory, disk, files claim
	read                int64 // bytes that came from the connection
	written             int64 // the bytes among them that went to files
	refusal             error // ends all reading
	besideFiles         int64 // the most that may be read other than into files; 0: the budget decides
}

// claim is the part of a pool that one request holds.
type claim struct {
	pool *pool
	held int64
}

// Open returns the body of a request to a route that needs a permission, which the caller has. It takes nothing yet.
func (b *Budget) Open(w http.ResponseWriter, r *http.Request, caller admin.Principal) *Body {
	return b.open(b.withRole, w, r, caller)
}

// OpenWithoutRole is Open for a route that every authenticated caller may use.
func (b *Budget) OpenWithoutRole(w http.ResponseWriter, r *http.Request, caller admin.Principal) *Body {
	return b.open(b.withoutRole, w, r, caller)
}

func (b *Budget) open(from pools, w http.ResponseWriter, r *http.Request, caller admin.Principal) *Body {
	return &Body{
		w:      w,
		r:      r,
		source: r.Body,
		holder: holderOf(caller),
		wait:   b.wait,
		memory: claim{pool: from.memory},
		disk:   claim{pool: from.disk},
		files:  claim{pool: from.files},
	}
}

// Close gives back all that the request holds. It does not close the connection's body, which net/http does.
func (b *Body) Close() error {
	for _, c := range []*claim{&b.memory, &b.disk, &b.files} {
		if c.held > 0 {
			c.pool.release(b.holder, c.held)
			c.held = 0
		}
	}
	return nil
}

// LimitBesideFiles bounds what a form may have besides its files. A caller's only request may take all the memory that is free, so a
// route that reads a form piece by piece must say how much it needs.
func (b *Body) LimitBesideFiles(limit int64) { b.besideFiles = limit }

// Read reads from the connection. Errors: *http.MaxBytesError after [Body.LimitBesideFiles], and see [Refused].
func (b *Body) Read(p []byte) (int, error) {
	if b.refusal != nil {
		return 0, b.refusal
	}

	// What was read before is charged now, when it is known whether it went to a file. Reads are short, so that little is uncharged.
	inMemory := b.read - b.written
	if b.besideFiles > 0 && inMemory > b.besideFiles {
		return 0, &http.MaxBytesError{Limit: b.besideFiles}
	}
	if inMemory > Small {
		if err := b.raise(&b.memory, inMemory); err != nil {
			return 0, err
		}
	}

	n, err := b.source.Read(p[:min(len(p), Small)])
	b.read += int64(n)
	return n, err
}

// ReadAll reads a whole body of at most limit bytes into memory. Errors: *http.MaxBytesError, the errors of the connection, and see
// [Refused].
func (b *Body) ReadAll(limit int64) ([]byte, error) {
	announced := b.r.ContentLength
	if announced <= Small {
		return io.ReadAll(http.MaxBytesReader(b.w, io.NopCloser(b), limit))
	}

	if announced > limit {
		b.discardBriefly()
		return nil, &http.MaxBytesError{Limit: limit}
	}

	// All capacity is reserved at once, so that requests that are half read do not wait for each other.
	if err := b.raise(&b.memory, announced); err != nil {
		return nil, err
	}

	body := make([]byte, announced)
	if _, err := io.ReadFull(b, body); err != nil {
		return nil, err
	}
	return body, nil
}

// File marks content, which reads from this body, as a file that goes to disk. size is as announced, or -1. The first read takes a slot and
// the capacity, so a request that is refused before it reads takes none.
func (b *Body) File(content io.Reader, size int64) io.Reader {
	return &file{body: b, content: content, size: size}
}

type file struct {
	body    *Body
	content io.Reader
	size    int64
}

func (f *file) Read(p []byte) (int, error) {
	b := f.body
	if err := b.raise(&b.files, 1); err != nil {
		return 0, err
	}
	if err := b.raise(&b.disk, max(f.size, b.written)); err != nil {
		return 0, err
	}

	n, err := f.content.Read(p[:min(len(p), Small/2)])
	b.written += int64(n)
	return n, err
}

// raise makes the request hold at least total.
func (b *Body) raise(c *claim, total int64) error {
	if b.refusal != nil || total <= c.held {
		return b.refusal
	}

	if b.refusal = c.pool.acquire(b.holder, c.held, total-c.held, b.wait); b.refusal != nil {
		b.discardBriefly()
		return b.refusal
	}

	c.held = total
	return nil
}

// Discard reads up to n more bytes without keeping them, because a browser reads the answer only when it has sent all.
func (b *Body) Discard(n int64) {
	_, _ = io.CopyN(io.Discard, b.source, n) // the answer is sent whatever comes
}

// discardTime bounds how long the rest of a refused body is read.
const discardTime = time.Second

// discardBriefly lets a client finish sending. Over HTTP/1.1 it would otherwise meet a reset connection, and never see the
// refusal (RFC 9112 §9.6). A client that waits for 100 Continue has sent nothing.
func (b *Body) discardBriefly() {
	waitsForContinue := b.read == 0 && strings.EqualFold(b.r.Header.Get("Expect"), "100-continue")
	if b.r.ProtoMajor != 1 || waitsForContinue {
		return
	}

	if http.NewResponseController(b.w).SetReadDeadline(time.Now().Add(discardTime)) == nil {
		_, _ = io.Copy(io.Discard, b.source) // the refusal is sent whatever comes
	}
}

package web

import (
	"errors"
	"io"
	"net/http"
	"os"
	"time"

	"chancery/web/bodies"
	"chancery/web/problem"
)

// keyBody is where the [bodies.Body] of an authorized request is kept.
const keyBody = "chancery.body"

// ReadBody reads a body of at most limit bytes. On a public route the limit is [bodies.Small], because nobody could be charged
// for more.
func ReadBody(c Context, limit int64) ([]byte, error) {
	var body []byte
	var err error
	if budgeted, ok := c.Get(keyBody).(*bodies.Body); ok {
		body, err = budgeted.ReadAll(limit)
	} else {
		body, err = bodies.ReadSmall(BaseWriter(c), c.Request())
	}

	if long, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, problem.New(problem.TooLarge, "the body is longer than the limit of %d bytes", long.Limit)
	}
	if bodies.Refused(err) {
		return nil, err
	}
	if err != nil {
		return nil, problem.New(problem.MalformedRequest,
			"the body could not be read completely; send it again, with the right Content-Length")
	}

	return body, nil
}

// LongBody is the body of an authorized request that carries a file. It gets the time that it needs, as long as it keeps coming,
// and not forever.
type LongBody struct {
	body  *bodies.Body
	conn  *http.ResponseController
	until time.Time
}

// OpenLongBody opens a body that has at most besideFile bytes other than its file and the framing of a form. It must not be called on a
// public route.
func OpenLongBody(c Context, besideFile int64) *LongBody {
	body := c.Get(keyBody).(*bodies.Body)
	body.LimitBesideFiles(besideFile + 2*bodies.Small) // the framing, and what a reader of forms has read ahead
	return &LongBody{body: body, conn: http.NewResponseController(c.Response()), until: time.Now().Add(slowTime)}
}

func (l *LongBody) Read(p []byte) (int, error) {
	if time.Now().After(l.until) {
		return 0, os.ErrDeadlineExceeded
	}

	_ = l.conn.SetReadDeadline(time.Now().Add(readTime)) // otherwise the whole request's deadline applies
	n, err := l.body.Read(p)
	if err == io.EOF {
		_ = l.conn.SetReadDeadline(time.Time{}) // the connection is watched while the file is signed
	}
	return n, err
}

// Part returns a file that is a part of the body.
func (l *LongBody) Part(content io.Reader) io.Reader { return l.body.File(content, -1) }

// OpenFile returns the body of a request that is a file, and its announced size or -1.
func OpenFile(c Context) (content io.Reader, size int64) {
	l := OpenLongBody(c, 0)
	size = c.Request().ContentLength
	return l.body.File(l, size), size
}

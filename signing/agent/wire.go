package agent

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"chancery/internal/p11object"
)

// The protocol of p11-kit's client module, as implemented in rpc-message.c, rpc-client.c and rpc-server.c of its versions 0.24.1 to 0.26.5.
// The client greets with the newest version of the protocol that it knows, one byte, and the server answers with the version that both
// speak. Then come requests and answers:
//
//	number ‖ length of the options ‖ length of the body ‖ options ‖ body
//	body: call ‖ signature ‖ fields
//
// Numbers are big endian, of 4 bytes here and of 8 in fields of type u; byte strings are length-prefixed. The signature names the types of
// the fields: y byte, u number, ay bytes, au numbers, fy and fu buffer sizes for them, aA attributes, fA the attributes that are asked for,
// M a mechanism, s text padded with spaces, v a version.

// protocol is the newest version of the protocol. No call that is served here differs between them.
const protocol = 2

// maxRequest bounds a request, in bytes. The longest legitimate ones carry a message, or a part of a file for us to hash.
const maxRequest = p11object.MaxMessage + 1<<10

// absentLength is the length that marks an absent byte string, as opposed to an empty one.
const absentLength = 0xffffffff

// request is a call of a client.
type request struct {
	id        uint32 // echoed in the response
	call      uint32
	signature string
	fields    reader
	tooLong   bool // the call was skipped, and this request ends the operations of its session instead
}

// readRequest reads a whole request, with bounded allocation. It returns io.EOF when the client has disconnected.
func readRequest(from io.Reader) (q request, err error) {
	var header [12]byte
	if _, err := io.ReadFull(from, header[:]); err != nil {
		return q, err
	}

	options, body := uint64(binary.BigEndian.Uint32(header[4:])), uint64(binary.BigEndian.Uint32(header[8:]))
	q.id = binary.BigEndian.Uint32(header[:])
	if body < 8 || options > maxRequest {
		return q, fmt.Errorf("a request of %d bytes with %d of options", body, options)
	}

	kept := min(options+body, maxRequest)
	var b bytes.Buffer // grows as data arrives
	if _, err := io.CopyN(&b, from, int64(kept)); err != nil {
		return q, errors.Join(errors.New("a truncated request"), err)
	}
	if _, err := io.CopyN(io.Discard, from, int64(options+body-kept)); err != nil {
		return q, errors.Join(errors.New("a truncated request"), err)
	}

	q.fields.rest = b.Bytes()[options:]
	q.call, q.signature = q.fields.number32(), string(q.fields.readBytes())
	if kept < options+body { // to end the connection would take all keys from the program
		var cancelAll answer
		cancelAll.number(q.fields.number())
		cancelAll.number(^uint64(0))
		return request{id: q.id, call: callSessionCancel, signature: "uu", fields: reader{rest: cancelAll.fields}, tooLong: true}, nil
	}

	return q, q.fields.err()
}

// reader parses fields. After a truncated field it returns zero values.
type reader struct {
	rest  []byte
	short bool
}

// err reports fields that were too short.
func (r *reader) err() error {
	if r.short {
		return errors.New("a request whose fields exceed its length")
	}
	return nil
}

func (r *reader) consume(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		r.rest, r.short = nil, true
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

func (r *reader) readByte() byte {
	if b := r.consume(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) number32() uint32 {
	if b := r.consume(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (r *reader) number() uint64 {
	if b := r.consume(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

func (r *reader) readBytes() []byte {
	n := r.number32()
	if n == absentLength {
		return nil
	}
	return r.consume(uint64(n))
}

// array reads a field of type ay, which may carry only a length.
func (r *reader) array() []byte {
	if r.readByte() == 0 {
		r.number32()
		return nil
	}
	return r.readBytes()
}

// buffer reads a field of type fy. 0 stands for no buffer, and the absent length for a buffer of zero bytes.
func (r *reader) buffer() (room uint32, asksSize bool) {
	room = r.number32()
	if room == absentLength {
		return 0, false
	}
	return room, room == 0
}

// answer is a response, built field by field.
type answer struct{ fields []byte }

func (a *answer) writeByte(b byte)  { a.fields = append(a.fields, b) }
func (a *answer) number32(n uint32) { a.fields = binary.BigEndian.AppendUint32(a.fields, n) }
func (a *answer) number(n uint64)   { a.fields = binary.BigEndian.AppendUint64(a.fields, n) }
func (a *answer) version(v [2]byte) { a.fields = append(a.fields, v[:]...) }
func (a *answer) writeBytes(value []byte) {
	a.number32(uint32(len(value)))
	a.fields = append(a.fields, value...)
}

// text writes a field of a fixed length.
func (a *answer) text(s string, length int) {
	a.writeBytes(fmt.Appendf(nil, "%-*.*s", length, length, s))
}

// array writes bytes, or only their length if the buffer is too small.
func (a *answer) array(value []byte, room uint32) {
	if uint64(room) < uint64(len(value)) {
		a.length(len(value))
		return
	}
	a.writeByte(1)
	a.writeBytes(value)
}

// length writes a field of type ay that has only a length.
func (a *answer) length(n int) {
	a.writeByte(0)
	a.number32(uint32(n))
}

// numbers is array for numbers.
func (a *answer) numbers(list []uint64, room uint32) {
	fits := uint64(room) >= uint64(len(list))
	if fits {
		a.writeByte(1)
	} else {
		a.writeByte(0)
	}

	a.number32(uint32(len(list)))
	for _, n := range list {
		if fits {
			a.number(n)
		}
	}
}

// frame returns the answer as it is sent.
func (a *answer) frame(id, call uint32, signature string) []byte {
	var body answer
	body.number32(call)
	body.writeBytes([]byte(signature))
	body.fields = append(body.fields, a.fields...)
	var out answer
	out.number32(id)
	out.number32(0)
	out.writeBytes(body.fields)
	return out.fields
}

package protocol

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"
)

// The server and a child process exchange frames over their socket:
//
//	length u32 ‖ request id u64 ‖ op u8 ‖ payload        (big-endian; length counts what follows it)
//
// A reply carries the id of its request and a status in place of op. Signing
// payloads are fixed binary; the rare control payloads are JSON.

const (
	frameHeader = 4 + 8 + 1
	// maxFrame bounds one message: a CRL of about a million entries fits.
	maxFrame = 64 << 20
	// MaxMessage is the longest message whose signing request fits.
	MaxMessage = maxFrame - (frameHeader - 4) - signHeader
)

// Operations of the signing worker.
const (
	OpSign     byte = 1  // payload: see SignFrame
	OpLoad     byte = 2  // payload: JSON LoadRequest; reply: JSON LoadReply
	OpStatus   byte = 3  // reply: JSON WorkerStatus
	OpSeal     byte = 9  // genesis is over; reply: JSON
	OpRetire   byte = 10 // the officers retired the cluster; reply: JSON, then the worker exits
	OpWarnings byte = 12 // reply: JSON list of device.Warning
)

// Statuses of a reply.
const (
	StatusOK       byte = 0 // payload: the signature, or JSON
	StatusRefused  byte = 1 // payload: why; the caller's fault, nothing was signed
	StatusKeyFault byte = 2 // payload: why; the token lacks or refuses this key; other HSMs may work
	StatusSessions byte = 4 // id 0, payload u16: the current number of signing sessions
	StatusBusy     byte = 5 // payload: why; the HSM says "later"
	StatusFatal    byte = 3 // payload: exit class u8 ‖ why; the worker is about to exit
)

// signHeader is the length of the header that precedes the message in a signing request, which is key id 16 ‖ intent u64 ‖ message. The
// intent is the index of the audit log entry that announced the signature, or base.NoIndex for checkpoints and probes.
const signHeader = 16 + 8

// NewFrame allocates a frame with its header; [FinishFrame] sets its length.
func NewFrame(id uint64, op byte, payload int) []byte {
	b := make([]byte, frameHeader, frameHeader+payload)
	binary.BigEndian.PutUint64(b[4:], id)
	b[12] = op
	return b
}

// FinishFrame sets the length of a frame from [NewFrame], once the payload is appended.
func FinishFrame(b []byte) []byte {
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b
}

// SignFrame encodes a signing request.
func SignFrame(id uint64, key KeyID, intent uint64, message []byte) []byte {
	b := NewFrame(id, OpSign, signHeader+len(message))
	b = append(b, key[:]...)
	b = binary.BigEndian.AppendUint64(b, intent)
	b = append(b, message...)
	return FinishFrame(b)
}

// Frame is a received frame. It owns its payload.
type Frame struct {
	ID      uint64
	Op      byte
	Payload []byte
}

// ReadFrame reads one frame and refuses an impossible length.
func ReadFrame(r *bufio.Reader) (Frame, error) {
	var h [frameHeader]byte
	if _, err := io.ReadFull(r, h[:]); err != nil {
		return Frame{}, err
	}

	// The length is checked before it is allocated, so that a corrupt peer cannot exhaust the memory.
	n := binary.BigEndian.Uint32(h[:])
	if n < frameHeader-4 || n > maxFrame {
		return Frame{}, fmt.Errorf("frame of %d bytes", n)
	}

	f := Frame{ID: binary.BigEndian.Uint64(h[4:]), Op: h[12], Payload: make([]byte, n-(frameHeader-4))}
	_, err := io.ReadFull(r, f.Payload)
	return f, err
}

// WriteLoop sends frames until done is closed or a write fails. It flushes when
// nothing more waits, so that a lone request goes out at once and a burst in few
// system calls.
func WriteLoop(w io.Writer, frames <-chan []byte, done <-chan struct{}) error {
	bw := bufio.NewWriterSize(w, 16<<10)
	for {
		select {
		case f := <-frames:
			if _, err := bw.Write(f); err != nil {
				return err
			}
			if len(frames) == 0 {
				if err := bw.Flush(); err != nil {
					return err
				}
			}
		case <-done:
			return nil
		}
	}
}

// OpObjects asks a signing worker what is on its token; it only reads. Payload: JSON ObjectsRequest; reply: JSON
// []TokenObject.
const OpObjects byte = 40

// StatusWaits marks a frame with id 0 that a ceremony process sends between a command and its reply. Payload: JSON [DeviceWait].
const StatusWaits byte = 6

// ParseSignRequest splits the payload of a [SignFrame].
func ParseSignRequest(payload []byte) (id KeyID, intent uint64, message []byte, ok bool) {
	if len(payload) < signHeader {
		return id, 0, nil, false
	}
	return KeyID(payload[:16]), binary.BigEndian.Uint64(payload[16:]), payload[signHeader:], true
}

// WriteJSON writes one frame with a JSON payload, without buffering.
func WriteJSON(w io.Writer, id uint64, op byte, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encoding a frame: %w", err)
	}
	f := NewFrame(id, op, len(b))
	_, err = w.Write(FinishFrame(append(f, b...)))
	return err
}

// OpSignSeveral is OpSign for several messages of one intent. In place of the message and of the signature are items, each
// with a u32 length.
const OpSignSeveral byte = 80

// SignSeveralFrame encodes a request for several signatures.
func SignSeveralFrame(id uint64, key KeyID, intent uint64, messages [][]byte) []byte {
	b := SignFrame(id, key, intent, JoinItems(messages))
	b[frameHeader-1] = OpSignSeveral
	return b
}

// OpSignApproved is OpSign for a message that needs approval. Its payload has two items: the JSON of a terms.SignedApproval, and the
// payload of an OpSign.
const OpSignApproved byte = 92

// SignApprovedFrame adds a signed approval to a [SignFrame].
func SignApprovedFrame(id uint64, signedApproval, signFrame []byte) []byte {
	payload := JoinItems([][]byte{signedApproval, signFrame[frameHeader:]})
	return FinishFrame(append(NewFrame(id, OpSignApproved, len(payload)), payload...))
}

// ParseSignApproved splits the payload of a [SignApprovedFrame]. Both results are nil for anything else.
func ParseSignApproved(payload []byte) (signedApproval, request []byte) {
	items := SplitItems(payload)
	if len(items) != 2 {
		return nil, nil
	}
	return items[0], items[1]
}

// OpSignWitnessed is an OpSign, OpSignSeveral or OpSignApproved for a key that has witnesses. Its payload has three items: the JSON of a
// witnessed.Evidence, that operation, and its payload.
const OpSignWitnessed byte = 93

// SignWitnessedFrame adds the evidence to the frame of a signing request.
func SignWitnessedFrame(id uint64, evidence, frame []byte) []byte {
	op := frame[frameHeader-1 : frameHeader]
	payload := JoinItems([][]byte{evidence, op, frame[frameHeader:]})
	return FinishFrame(append(NewFrame(id, OpSignWitnessed, len(payload)), payload...))
}

// ParseSignWitnessed splits a [SignWitnessedFrame]. For anything else, the request is an empty [OpSign].
func ParseSignWitnessed(f Frame) (evidence []byte, request Frame) {
	items := SplitItems(f.Payload)
	isWhole := len(items) == 3 && len(items[1]) == 1
	if !isWhole || !slices.Contains([]byte{OpSign, OpSignSeveral, OpSignApproved}, items[1][0]) {
		return nil, Frame{ID: f.ID, Op: OpSign}
	}
	return items[0], Frame{ID: f.ID, Op: items[1][0], Payload: items[2]}
}

// JoinItems encodes the messages or signatures of an [OpSignSeveral].
func JoinItems(items [][]byte) (b []byte) {
	for _, item := range items {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(item))), item...)
	}
	return b
}

// SplitItems reads what [JoinItems] wrote. It returns nil for anything else.
func SplitItems(b []byte) (items [][]byte) {
	for len(b) > 0 {
		if len(b) < 4 || uint64(len(b)-4) < uint64(binary.BigEndian.Uint32(b)) {
			return nil
		}
		end := 4 + int(binary.BigEndian.Uint32(b))
		items = append(items, b[4:end:end])
		b = b[end:]
	}
	return items
}

// SeveralAnswer encodes the answer to an [OpSignSeveral]: the time that the module took for its fastest signature, as
// nanoseconds u64, and the signatures.
func SeveralAnswer(fastest time.Duration, signatures [][]byte) []byte {
	return append(binary.BigEndian.AppendUint64(nil, uint64(fastest)), JoinItems(signatures)...)
}

// ParseSeveralAnswer reads what [SeveralAnswer] wrote. It returns no signatures for anything else.
func ParseSeveralAnswer(b []byte) (fastest time.Duration, signatures [][]byte) {
	if len(b) < 8 {
		return 0, nil
	}
	return time.Duration(binary.BigEndian.Uint64(b)), SplitItems(b[8:])
}

package protocol_test

import (
	"bufio"
	"bytes"
	"testing"

	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

// A vendor's module shares the worker's process, and may write anything to its socket.
func FuzzReadFrame(f *testing.F) {
	var seed bytes.Buffer
	expect.Outcome(f, "WriteJSON", protocol.WriteJSON(&seed, 7, protocol.StatusOK, "a reply that is longer than a header"), "")
	f.Add(seed.Bytes())
	f.Add(bytes.Repeat([]byte{0xff}, 16))

	f.Fuzz(func(t *testing.T, sent []byte) {
		frame, err := protocol.ReadFrame(bufio.NewReader(bytes.NewReader(sent)))
		if err != nil {
			return
		}
		if !bytes.Contains(sent, frame.Payload) {
			t.Errorf("the payload of %x is %x, want a part of it", sent, frame.Payload)
		}

		if _, _, message, ok := protocol.ParseSignRequest(frame.Payload); ok && !bytes.HasSuffix(frame.Payload, message) {
			t.Errorf("the message of %x is %x, want its end", frame.Payload, message)
		}
	})
}

func FuzzParseSignWitnessed(f *testing.F) {
	f.Add(protocol.JoinItems([][]byte{[]byte("{}"), {protocol.OpSignSeveral}, []byte("a request")}))
	f.Add(protocol.JoinItems([][]byte{[]byte("{}"), {protocol.OpRetire}, nil}))

	f.Fuzz(func(t *testing.T, payload []byte) {
		_, request := protocol.ParseSignWitnessed(protocol.Frame{ID: 7, Op: protocol.OpSignWitnessed, Payload: payload})
		signs := request.Op == protocol.OpSign || request.Op == protocol.OpSignSeveral || request.Op == protocol.OpSignApproved
		if !signs || request.ID != 7 {
			t.Errorf("the request has operation %d and ID %d, want one that signs and 7", request.Op, request.ID)
		}
	})
}

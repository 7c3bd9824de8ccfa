package protocol_test

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"testing"
	"time"

	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

func TestLimitsOfFrames(t *testing.T) {
	// readHeader reads a frame that ends after its header.
	readHeader := func(length uint32) error {
		header := protocol.NewFrame(1, protocol.OpStatus, 0)
		binary.BigEndian.PutUint32(header, length)
		_, err := protocol.ReadFrame(bufio.NewReader(bytes.NewReader(header)))
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	}
	expect.Boundary(t, "the shortest frame", 9, 8, readHeader)
	expect.Boundary(t, "the longest frame", 64<<20, 64<<20+1, readHeader)

	for length, want := range map[int]bool{23: false, 24: true} {
		_, _, _, ok := protocol.ParseSignRequest(make([]byte, length))
		expect.Equal(t, "whether a request of only its header is whole", ok, want)
	}

	fastest, _ := protocol.ParseSeveralAnswer(protocol.SeveralAnswer(time.Second, nil))
	expect.Equal(t, "the time in an answer without signatures", fastest, time.Second)
	expect.Equal(t, "the number of items if the last is empty", len(protocol.SplitItems(protocol.JoinItems([][]byte{{1}, {}}))), 2)
}

func TestWritingFramesReportsEachFault(t *testing.T) {
	err := inject.EachFault(t, "WriteJSON", func() error {
		return protocol.WriteJSON(inject.Writer{}, 1, protocol.OpStatus, inject.Input[any]("text", func() {}))
	})
	expect.ErrorIs(t, "WriteJSON", err, nil)

	// A long frame bypasses the buffer.
	for _, length := range []int{1, 1 << 20} {
		frames := make(chan []byte, 2)
		frames <- make([]byte, length)
		frames <- make([]byte, length)

		closed, w := io.Pipe()
		closed.Close()
		expect.ErrorIs(t, "WriteLoop", protocol.WriteLoop(w, frames, t.Context().Done()), io.ErrClosedPipe)
	}
}

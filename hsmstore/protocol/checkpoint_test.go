package protocol

import (
	"bytes"
	"testing"

	"golang.org/x/mod/sumdb/tlog"
)

func FuzzParseSignCheckpoint(f *testing.F) {
	request := SignFrame(1, KeyID{1}, 2, []byte("body"))
	f.Add(SignCheckpointFrame(1, Continuation{}, request)[frameHeader:])
	f.Add(SignCheckpointFrame(1, Continuation{Size: 5, Root: tlog.Hash{1}, Proof: tlog.TreeProof{{2}, {3}}}, request)[frameHeader:])
	f.Add(JoinItems([][]byte{make([]byte, 8), make([]byte, 31), nil}))

	f.Fuzz(func(t *testing.T, payload []byte) {
		c, request, ok := ParseSignCheckpoint(payload)
		if !ok {
			return
		}

		again := SignCheckpointFrame(1, c, append(make([]byte, frameHeader), request...))
		if !bytes.Equal(again[frameHeader:], payload) {
			t.Errorf("%x is written again as %x", payload, again[frameHeader:])
		}
	})
}

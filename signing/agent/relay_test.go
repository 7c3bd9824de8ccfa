package agent_test

import (
	"bytes"
	"crypto/ecdsa"
	"io"
	"math/big"
	"net"
	"os"
	"testing"
	"time"

	"chancery/signing/agent"
)

// mortal is a connection to an agent that dies after it has been sent some messages.
type mortal struct {
	net.Conn
	left int
}

func (m *mortal) Write(b []byte) (int, error) {
	if m.left--; m.left < 0 {
		return 0, io.ErrClosedPipe
	}
	return m.Conn.Write(b)
}

func dialer(t *testing.T, a *agent.Agent, lives ...int) func() (io.ReadWriteCloser, error) {
	return func() (io.ReadWriteCloser, error) {
		if len(lives) == 0 {
			return nil, os.ErrNotExist
		}
		lifetime := lives[0]
		lives = lives[1:]
		return &mortal{a.Pipe(t.Context(), 1000), lifetime}, nil
	}
}

// Wherever the agent dies, the program gets one signature over all its parts.
func TestRelay(t *testing.T) {
	part := func(b byte) []byte { return frame(44, "uay", u64(2), []byte{1}, u32(16), bytes.Repeat([]byte{b}, 16)) }
	digest := join(bytes.Repeat([]byte{1}, 16), bytes.Repeat([]byte{2}, 16))
	sent := join(hello, session, session, frame(11, "u", u64(1)), // so the next agent gives the session another handle
		frame(42, "uMu", u64(2), u32(mechanismECDSA), handle(1)), part(1), part(2), frame(45, "ufy", u64(2), u32(64)))
	for lifetime := range 9 {
		a, s := newAgent(t, "1000=ec")
		var got bytes.Buffer
		relay := agent.Relay{Dial: dialer(t, a, lifetime, 1, 100), Timeout: time.Hour}
		if err := relay.Run(bytes.NewReader(sent), &got); err != nil {
			t.Fatal(err)
		}

		sig := got.Bytes()[got.Len()-64:]
		public := a.Keys[0].Public.(*ecdsa.PublicKey)
		if s.calls != 1 || !ecdsa.Verify(public, digest, new(big.Int).SetBytes(sig[:32]), new(big.Int).SetBytes(sig[32:])) {
			t.Errorf("agent died after %d messages: %d signatures, answers %x", lifetime, s.calls, got.Bytes())
		}
	}
}

func TestRelayWithoutAgent(t *testing.T) {
	var got bytes.Buffer
	var reports []error
	relay := agent.Relay{Dial: dialer(t, nil), Report: func(err error) { reports = append(reports, err) }}
	err := relay.Run(bytes.NewReader(join(hello, session, session)), &got)
	if _, code := answer(got.Bytes()); err != nil || code != 0x30 || len(reports) != 1 {
		t.Errorf("code %#x, %v, reports %v; want CKR_DEVICE_ERROR and one report", code, err, reports)
	}
}

func FuzzRelay(f *testing.F) {
	f.Add(join(hello, session, signInit(1, mechanismECDSA), sign(make([]byte, 32), 64)))
	f.Add(join(hello, session, frame(43, "u", u32(1))))
	f.Fuzz(func(t *testing.T, sent []byte) {
		a, _ := newAgent(t, "1000=ec")
		var got bytes.Buffer
		relay := agent.Relay{Dial: dialer(t, a, 3, 100)}
		if err := relay.Run(bytes.NewReader(sent), &got); len(sent) > 0 && got.Len() == 0 {
			t.Errorf("no greeting: %v", err)
		}
	})
}

// Wherever the agent dies, a CBC message is right or fails, and no part is encrypted twice.
func TestRelayNeverBreaksAChain(t *testing.T) {
	k := &keeper{values: map[string][]byte{}}
	p := connect(t, familyAgent(t, k).Pipe(t.Context(), 1000))
	key := p.generate(aesKeyGen, "k")
	want := p.whole(encryptInit, cbc, key, join(iv, iv))[16:]
	part := frame(encryptInit+2, "uayfy", u64(1), array(iv), u32(16))
	sent := join(hello, session, frame(encryptInit, "uMu", u64(1), cbc, key), part, part)
	for lifetime := range 6 {
		k.uses = 0
		var got bytes.Buffer
		relay := agent.Relay{Dial: dialer(t, familyAgent(t, k), lifetime, 100), Timeout: time.Hour}
		if err := relay.Run(bytes.NewReader(sent), &got); err != nil {
			t.Fatal(err)
		}

		_, code := answer(got.Bytes())
		if between := lifetime == 4; between != (code == 0x91) || !between && !bytes.HasSuffix(got.Bytes(), want) || k.uses > 2 {
			t.Errorf("agent died after %d messages: code %#x, %d uses", lifetime, code, k.uses)
		}
	}
}

func TestRelayEndsAnOperationWithTooLongAPart(t *testing.T) {
	a, s := newAgent(t, "1000=ec")
	part := frame(44, "uay", u64(1), array(make([]byte, 2<<20)))
	sent := join(hello, session, signInit(1, 0x1044), part, frame(45, "ufy", u64(1), u32(64)))
	for lifetime := range 5 {
		var got bytes.Buffer
		relay := agent.Relay{Dial: dialer(t, a, lifetime, 100), Timeout: time.Hour}
		err := relay.Run(bytes.NewReader(sent), &got)
		if _, code := answer(got.Bytes()); err != nil || code != 0x91 || s.calls > 0 {
			t.Errorf("agent died after %d messages: code %#x, %d signatures, %v", lifetime, code, s.calls, err)
		}
	}
}

func TestRelayEndsAnOperationWhosePartFailed(t *testing.T) {
	a, s := newAgent(t, "1000=ec")
	part := frame(44, "uay", u64(1), array(iv))
	sent := join(hello, session, signInit(1, 0x1044), part, part, frame(45, "ufy", u64(1), u32(64)))
	var got bytes.Buffer
	relay := agent.Relay{Dial: dialer(t, a, 4, 0, 100)} // the second agent dies at once, and the relay does not wait for the third
	err := relay.Run(bytes.NewReader(sent), &got)
	if _, code := answer(got.Bytes()); err != nil || code != 0x91 || s.calls > 0 {
		t.Errorf("code %#x, %d signatures, %v", code, s.calls, err)
	}
}

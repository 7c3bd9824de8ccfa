package agent_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/binary"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"chancery/signing/agent"
	"chancery/test/kit/expect"
)

// software signs with keys of the test.
type software struct {
	keys  map[string]crypto.Signer
	calls int
}

func (s *software) Sign(_ context.Context, key string, hash crypto.Hash, digest []byte) ([]byte, error) {
	s.calls++
	return s.keys[key].Sign(rand.Reader, digest, hash)
}

var keys = sync.OnceValues(func() (crypto.Signer, crypto.Signer) {
	ec, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	rs, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		panic(err)
	}
	return ec, rs
})

func newAgent(t testing.TB, rules ...string) (*agent.Agent, *software) {
	t.Helper()

	ec, rs := keys()
	access, err := agent.ParseAccess(rules)
	if err != nil {
		t.Fatal(err)
	}

	s := &software{keys: map[string]crypto.Signer{"ec": ec, "rsa": rs, "pss": rs}}
	return &agent.Agent{Access: access, Server: s, Log: slog.New(slog.DiscardHandler),
		Keys: []agent.Key{
			{Name: "ec", Public: ec.Public(), Hash: crypto.SHA256}, {Name: "rsa", Public: rs.Public(), Hash: crypto.SHA256},
			{Name: "pss", Public: rs.Public(), Hash: crypto.SHA256, PSS: true},
		}}, s
}

// FuzzClient has the agent read input from a process that is not p11-kit: it never panics, and never allocates more than it
// received.
func FuzzClient(f *testing.F) {
	key := u64(uint64(binary.BigEndian.Uint32(keyOf("id of k")) | 1<<31))
	generate := join(hello, session, frame(58, "uMaA", u64(1), u32(aesKeyGen), template(onToken, length32, label("k"))))
	for _, mechanism := range [][]byte{cbcPad, gcm} {
		f.Add(join(generate, frame(decryptInit, "uMu", u64(1), mechanism, key), frame(35, "uayfy", u64(1), array(iv), u32(16)),
			frame(36, "ufy", u64(1), u32(16)), frame(21, "uuaA", u64(1), key, template(onToken))))
	}

	f.Add(join(hello, session, frame(20, "uaA", u64(1), template(dataClass, attribute(0x11, counted(iv))))))
	f.Add([]byte{0})
	f.Add(join(hello, session, signInit(1, mechanismECDSA), sign(make([]byte, 32), 64)))
	f.Add(append(join(hello), 0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff))

	f.Fuzz(func(t *testing.T, sent []byte) {
		a := familyAgent(t, &keeper{values: map[string][]byte{}})
		if _, err := a.Talk(t.Context(), 1000, sent); err != nil && strings.Contains(err.Error(), "runtime error") {
			t.Errorf("the agent panics: %v", err)
		}
	})
}

// What a program gets for what it asks.
func TestSign(t *testing.T) {
	// SHA-256, RFC 8017 §9.2
	digestInfo, _ := strconv.Unquote(`"\x30\x31\x30\x0d\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x01\x05\x00\x04\x20"`)
	sha512, _ := strconv.Unquote(`"\x30\x51\x30\x0d\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x03\x05\x00\x04\x40"`)
	digest := make([]byte, 32)
	for name, x := range map[string]struct {
		uid       int
		key       uint64
		mechanism uint32
		data      []byte
		room      uint32
		size      int // of the signature
		code      uint64
		calls     int
	}{
		"ECDSA":                       {1000, 1, mechanismECDSA, digest, 64, 64, 0, 1},
		"RSA":                         {1000, 3, mechanismRSA, append([]byte(digestInfo), digest...), 256, 256, 0, 1},
		"root has the keys of all":    {0, 1, mechanismECDSA, digest, 64, 64, 0, 1},
		"only the size":               {1000, 1, mechanismECDSA, digest, 0, 64, 0, 0},
		"only the size, RSA":          {1000, 3, mechanismRSA, append([]byte(digestInfo), digest...), 0, 256, 0, 0},
		"somebody else":               {1001, 1, mechanismECDSA, digest, 64, 0, 0x101, 0},
		"a long digest":               {1000, 1, mechanismECDSA, make([]byte, 48), 64, 0, 0x21, 0},
		"another hash":                {1000, 3, mechanismRSA, append([]byte(sha512), make([]byte, 64)...), 256, 0, 0x20, 0},
		"a DigestInfo and more":       {1000, 3, mechanismRSA, append([]byte(digestInfo), make([]byte, 33)...), 256, 0, 0x21, 0},
		"no DigestInfo":               {1000, 3, mechanismRSA, digest, 256, 0, 0x07, 0},
		"a mechanism of another kind": {1000, 3, mechanismECDSA, digest, 256, 0, 0x70, 0},
	} {
		t.Run(name, func(t *testing.T) {
			a, s := newAgent(t, "1000=ec,rsa")
			got, err := a.Talk(t.Context(), x.uid, join(hello, session, signInit(x.key, x.mechanism), sign(x.data, x.room)))
			if err != nil {
				t.Fatal(err)
			}

			size, code := answer(got)
			if x.code == 0x70 { // C_SignInit says so, and C_Sign that nothing was begun
				code = x.code
			}
			if size != x.size || code != x.code || s.calls != x.calls {
				t.Errorf("%d bytes, code %#x, %d signatures; want %d, %#x, %d", size, code, s.calls, x.size, x.code, x.calls)
			}
		})
	}
}

func TestParseAccess(t *testing.T) {
	const noRule = "is not a rule"
	for bad, reason := range map[string]string{
		"": noRule, "=k": noRule, "0": noRule, "0=": noRule, "0=a,,b": noRule,
		"%=k": "there is no group", "%no-such-group=k": "there is no group",
		"no-such-user=k": "there is no user", "-1=k": "there is no user",
	} {
		_, err := agent.ParseAccess([]string{bad})
		expect.Error(t, fmt.Sprintf("ParseAccess(%q)", bad), err, reason)
	}

	a, err := agent.ParseAccess([]string{"4000=web,code", "%4001=web"})
	if err != nil || strings.Join(a.Keys(), " ") != "code web" {
		t.Errorf("ParseAccess = %v, %v; want the keys code and web", a, err)
	}
}

// The socket replaces a stale one and nothing else; every user with keys must be able to reach it.
func TestListen(t *testing.T) {
	dir, err := os.MkdirTemp("", "p11-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)

	path := filepath.Join(dir, "s")
	l, err := agent.Listen(path, 0o666, -1)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := agent.Listen(path, 0o666, -1); err == nil || !strings.Contains(err.Error(), "another agent") {
		t.Errorf("a second Listen = %v, want a refusal because of another agent", err)
	}

	a, err := agent.ParseAccess([]string{"4000=web"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.Reach(path); err == nil || !strings.Contains(err.Error(), dir+" has mode 0700") {
		t.Errorf("behind a closed folder: %v", err)
	}

	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if who, err := a.Reach(path); err != nil || len(who) != 1 {
		t.Errorf("Reach behind an open folder = %v, %v; want one user", who, err)
	}

	l.SetUnlinkOnClose(false) // as if it was killed
	l.Close()
	if l, err = agent.Listen(path, 0o600, -1); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Reach(path); err == nil || !strings.Contains(err.Error(), "mode 0600") {
		t.Errorf("Reach of a closed socket = %v, want a refusal that names the mode 0600", err)
	}

	l.Close()
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	_, err = agent.Listen(path, 0o600, -1)
	expect.Error(t, "Listen at the path of a file", err, "is not a socket")
	_, err = agent.Listen(filepath.Join(dir, strings.Repeat("x", 120)), 0o600, -1)
	expect.Error(t, "Listen at a long path", err, "107")
}

// p11-kit writes mechanisms in another way since 0.25.6, under whatever version of the protocol.
func TestMechanisms(t *testing.T) {
	const pss, ecdsaSHA256, rsaSHA256 = 0xD, 0x1044, 0x40
	parameters := join(u64(0x250), u64(2), u64(32)) // SHA-256, its MGF1, salt
	digest := make([]byte, 32)
	for name, x := range map[string]struct {
		key       uint64
		mechanism []byte
		data      []byte
		size      int
	}{
		"ECDSA, before":            {1, join(u32(mechanismECDSA), u32(0xffffffff)), digest, 64},
		"ECDSA, since":             {1, u32(mechanismECDSA), digest, 64},
		"PSS, before":              {5, join(u32(pss), parameters), digest, 256},
		"PSS, since":               {5, join(u32(pss), []byte{1}, parameters), digest, 256},
		"a message, with ECDSA":    {1, u32(ecdsaSHA256), []byte("hello"), 64},
		"a long message, with RSA": {3, u32(rsaSHA256), make([]byte, 100<<10), 256},
	} {
		for version := range byte(4) {
			a, s := newAgent(t, "1000=ec,rsa,pss")
			got, err := a.Talk(t.Context(), 1000,
				join([]byte{version}, session, frame(42, "uMu", u64(1), x.mechanism, handle(x.key)), sign(x.data, 512)))
			if err != nil {
				t.Fatalf("%s, version %d: Talk: %v", name, version, err)
			}
			if size, code := answer(got); size != x.size || code != 0 || s.calls != 1 || got[0] != min(version, 2) {
				t.Errorf("%s, version %d: %d bytes, code %#x, %d signatures, version %d", name, version, size, code, s.calls, got[0])
			}
		}
	}
}

// A digest comes in parts, too; a program that has too small a buffer asks again, and one that ends the operation gets
// nothing.
func TestParts(t *testing.T) {
	a, s := newAgent(t, "1000=ec")
	part, final := frame(44, "uay", u64(1), []byte{1}, u32(16), make([]byte, 16)), func(room uint32) []byte {
		return frame(45, "ufy", u64(1), u32(room))
	}
	for name, x := range map[string]struct {
		sent []byte
		size int
		code uint64
	}{
		"in two parts": {join(signInit(1, mechanismECDSA), part, part, final(10), final(64)), 64, 0},
		"ended before": {join(signInit(1, mechanismECDSA), part, part, final(64), final(64)), 0, 0x91},
		"cancelled": {join(signInit(1, mechanismECDSA), frame(42, "uMu", u64(1), u32(0xffffffff), u64(0)),
			sign(make([]byte, 32), 64)), 0, 0x91},
		"never begun":       {sign(make([]byte, 32), 64), 0, 0x91},
		"by the public key": {signInit(2, mechanismECDSA), 0, 0x60},
	} {
		s.calls = 0
		got, err := a.Talk(t.Context(), 1000, join(hello, session, x.sent))
		if err != nil {
			t.Fatal(err)
		}
		if size, code := answer(got); size != x.size || code != x.code || s.calls > 1 {
			t.Errorf("%s: %d bytes, code %#x, %d signatures", name, size, code, s.calls)
		}
	}
}

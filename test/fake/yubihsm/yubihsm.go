// Package yubihsm plays a YubiHSM 2 behind its connector, so that tests can run Yubico's own PKCS#11 module. It follows Yubico's
// "YubiHSM Command Reference", for elliptic curves, HMAC-SHA-256 and opaque objects only. It has the device's 16 sessions,
// which expire after 30 idle seconds. It enforces neither capabilities nor domains.
package yubihsm

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"
)

// PIN opens the factory's authentication key.
const PIN = "0001password"

// Commands.
const (
	createSession       = 0x03
	authenticateSession = 0x04
	sessionMessage      = 0x05
	deviceInfo          = 0x06
	closeSession        = 0x40
	putOpaque           = 0x42
	getOpaque           = 0x43
	generateKey         = 0x46
	listObjects         = 0x48
	objectInfo          = 0x4e
	getRandom           = 0x51
	signHMAC            = 0x53
	getPublicKey        = 0x54
	signECDSA           = 0x56
	deleteObject        = 0x58
	generateHMACKey     = 0x5a
	signEdDSA           = 0x6a
)

// Error codes.
const (
	invalidCommand       = 1
	invalidData          = 2
	invalidSession       = 3
	authenticationFailed = 4
	sessionsFull         = 5
	objectNotFound       = 11
	objectExists         = 17
)

// Types of objects, and the algorithms that are not in curves.
const (
	opaque            = 1
	authenticationKey = 2
	asymmetricKey     = 3
	hmacKey           = 5

	hmacSHA256 = 20
	edwards    = 46
)

var curves = map[byte]elliptic.Curve{12: elliptic.P256(), 13: elliptic.P384(), 14: elliptic.P521()}

// name is an object's ID and type.
type name [3]byte

type object struct {
	label, domains, capabilities []byte
	algorithm                    byte
	value                        []byte // of a key pair: its public half
	key                          crypto.Signer
}

type device struct {
	static []byte // the two keys of the password

	mu       sync.Mutex
	sessions [16]*channel
	objects  map[name]*object
	lastID   uint16
}

// Start serves a new device until the end of the test, and returns the connector's URL.
func Start(t testing.TB) string {
	all := bytes.Repeat([]byte{0xff}, 8)
	d := &device{
		static: must(pbkdf2.Key(sha256.New, PIN[4:], []byte("Yubico"), 10000, 32)), lastID: 0x100,
		objects: map[name]*object{{0, 1, authenticationKey}: {label: make([]byte, 40), domains: all[:2], capabilities: all, algorithm: 38}},
	}
	s := httptest.NewServer(d)
	t.Cleanup(s.Close)
	return s.URL
}

func (d *device) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	out := []byte("status=OK\nserial=*\nversion=3.0.4\npid=1\naddress=localhost\nport=12345\n")
	if message, err := io.ReadAll(r.Body); err == nil && len(message) >= 3 {
		out = d.receive(message)
	}
	_, _ = w.Write(out) // the module's process may have been killed
}

func reply(command byte, parts ...[]byte) []byte {
	data := slices.Concat(parts...)
	return append(binary.BigEndian.AppendUint16([]byte{command | 0x80}, uint16(len(data))), data...)
}

func refuse(code byte) []byte { return []byte{0x7f, 0, 1, code} }

// receive answers a message outside a session.
func (d *device) receive(message []byte) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()

	switch command, data := message[0], message[3:]; command {
	case deviceInfo: // version, serial number, size and use of the log, algorithms
		return reply(command, []byte{2, 2, 0}, []byte{0, 0x73, 0x21, 0x05}, []byte{62, 0},
			[]byte{12, 13, 14, hmacSHA256, 23, 30, 38, 43, 44, 45, edwards})

	case createSession:
		id := slices.IndexFunc(d.sessions[:], func(c *channel) bool { return c == nil || time.Since(c.used) > 30*time.Second })
		if id < 0 {
			return refuse(sessionsFull)
		}
		challenge := random(8)
		c, cryptogram := newChannel(d.static, slices.Concat(data[2:], challenge))
		d.sessions[id] = c
		return reply(command, []byte{byte(id)}, challenge, cryptogram)

	case authenticateSession, sessionMessage:
		id := data[0]
		c := d.sessions[id]
		if c == nil {
			return refuse(invalidSession)
		}

		switch body, ok := c.accept(message); {
		case ok && command == authenticateSession && bytes.Equal(body, c.host):
			c.host = nil
			return reply(command)
		case ok && command == sessionMessage && c.host == nil:
			return c.exchange(id, body, func(command byte, data []byte) []byte { return d.execute(id, command, data) })
		}

		return refuse(authenticationFailed)
	}

	return refuse(invalidCommand)
}

// execute answers a command within a session.
func (d *device) execute(session, command byte, data []byte) []byte {
	switch command {
	case closeSession:
		d.sessions[session] = nil
		return reply(command)
	case getRandom:
		return reply(command, random(int(binary.BigEndian.Uint16(data))))
	case listObjects:
		var list []byte
		for n, o := range d.objects {
			if o.passes(n, data) {
				list = append(list, n[0], n[1], n[2], 0)
			}
		}
		return reply(command, list)
	case putOpaque, generateKey, generateHMACKey:
		return d.create(command, data)
	case objectInfo, deleteObject:
		return d.use(command, name(data), nil)
	case getOpaque:
		return d.use(command, name{data[0], data[1], opaque}, nil)
	case signHMAC:
		return d.use(command, name{data[0], data[1], hmacKey}, data[2:])
	case getPublicKey, signECDSA, signEdDSA:
		return d.use(command, name{data[0], data[1], asymmetricKey}, data[2:])
	}

	return refuse(invalidCommand)
}

// passes applies the tag-value pairs of a list's filter. Domains (3) and capabilities (4) are sets of bits.
func (o *object) passes(n name, filter []byte) bool {
	for len(filter) > 0 {
		tag := filter[0]
		have := [][]byte{1: n[:2], n[2:], o.domains, o.capabilities, {o.algorithm}, o.label}[tag]
		want := filter[1 : 1+len(have)]
		for i := range want {
			if tag == 4 && have[i]&want[i] != want[i] || tag != 3 && tag != 4 && have[i] != want[i] {
				return false
			}
		}
		filter = filter[1+len(have):]
	}

	return true
}

func (d *device) create(command byte, data []byte) []byte {
	n := name{data[0], data[1], asymmetricKey}
	if n[0]|n[1] == 0 {
		d.lastID++
		binary.BigEndian.PutUint16(n[:], d.lastID)
	}

	o := &object{label: data[2:42], domains: data[42:44], capabilities: data[44:52], algorithm: data[52], value: data[53:]}
	switch {
	case command == putOpaque:
		n[2] = opaque
	case command == generateHMACKey && o.algorithm == hmacSHA256:
		n[2], o.value = hmacKey, random(sha256.BlockSize)
	case o.algorithm == edwards:
		key := ed25519.NewKeyFromSeed(random(ed25519.SeedSize))
		o.key, o.value = key, key[ed25519.SeedSize:]
	case curves[o.algorithm] != nil:
		key := must(ecdsa.GenerateKey(curves[o.algorithm], rand.Reader))
		o.key, o.value = key, must(key.PublicKey.Bytes())[1:]
	default:
		return refuse(invalidData)
	}

	if d.objects[n] != nil {
		return refuse(objectExists)
	}

	d.objects[n] = o
	return reply(command, n[:2])
}

func (d *device) use(command byte, n name, data []byte) []byte {
	o := d.objects[n]
	if o == nil {
		return refuse(objectNotFound)
	}

	switch command {
	case objectInfo: // sequence 0, origin "generated"; it delegates what it may do
		size := binary.BigEndian.AppendUint16(nil, uint16(len(o.value)))
		return reply(command, o.capabilities, n[:2], size, o.domains, []byte{n[2], o.algorithm, 0, 1}, o.label, o.capabilities)
	case deleteObject:
		delete(d.objects, n)
		return reply(command)
	case getOpaque:
		return reply(command, o.value)
	case signHMAC:
		mac := hmac.New(sha256.New, o.value)
		mac.Write(data)
		return reply(command, mac.Sum(nil))
	case getPublicKey:
		return reply(command, []byte{o.algorithm}, o.value)
	}

	if key, ok := o.key.(*ecdsa.PrivateKey); ok { // a SHA-512 digest may come with zeros before it
		return reply(command, must(ecdsa.SignASN1(rand.Reader, key, data[max(0, len(data)-64):])))
	}

	return reply(command, must(o.key.Sign(nil, data, crypto.Hash(0))))
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

package agent_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chancery/internal/p11object"
	"chancery/signing/agent"
)

// keeper is a server whose keys are the hashes of their IDs or seeds.
type keeper struct {
	objects       []p11object.Object
	values        map[string][]byte
	uses, dryRuns int
	err           error
	changeErr     error // of a change that takes place all the same
}

func (k *keeper) List(_ context.Context, label string) ([]p11object.Object, error) {
	return slices.DeleteFunc(slices.Clone(k.objects), func(o p11object.Object) bool { return label != "" && o.Label != label }), k.err
}

func (k *keeper) Create(ctx context.Context, in p11object.New) (p11object.Object, error) {
	o := p11object.Object{Key: "id of " + in.Label, Attributes: in.Attributes}
	err := k.Destroy(ctx, o.Key)
	k.objects = append(k.objects, o)
	k.values[o.Key] = in.Value
	return o, err
}

func (k *keeper) Destroy(_ context.Context, key string) error {
	k.objects = slices.DeleteFunc(k.objects, func(o p11object.Object) bool { return o.Key == key })
	return cmp.Or(k.changeErr, k.err)
}

func (k *keeper) Read(_ context.Context, key string) ([]byte, error) {
	k.uses++
	return k.values[key], k.err
}

func keyOf(id string) []byte {
	sum := sha256.Sum256([]byte(id))
	return sum[:]
}

func (k *keeper) Use(_ context.Context, in p11object.Use) (p11object.Result, error) {
	if err := errors.Join(k.err, in.Check()); err != nil {
		return p11object.Result{}, err
	}
	if in.DryRun {
		k.dryRuns++
		return p11object.Result{}, nil
	}

	k.uses++
	key := keyOf(in.Key)
	if in.Session != nil {
		key = keyOf(string(in.Session.Seed))
	}

	data, err := reference(key, in)
	return p11object.Result{Data: data, Version: 1}, err
}

func reference(key []byte, in p11object.Use) ([]byte, error) {
	if in.Kind() == p11object.HMAC {
		h := hmac.New(in.Mode.Hash().New, key)
		h.Write(in.Data)
		if in.Action == p11object.Sign {
			return h.Sum(nil), nil
		}
		if !hmac.Equal(h.Sum(nil), in.MAC) {
			return nil, agent.ErrCiphertext
		}
		return nil, nil
	}

	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		return nil, err
	}

	out := make([]byte, len(in.Data))
	switch encrypts := in.Action == p11object.Encrypt; {
	case in.Mode == p11object.CBC && encrypts:
		cipher.NewCBCEncrypter(block, in.IV).CryptBlocks(out, in.Data)
	case in.Mode == p11object.CBC:
		cipher.NewCBCDecrypter(block, in.IV).CryptBlocks(out, in.Data)
	case encrypts:
		out = gcm.Seal(nil, in.IV, in.Data, in.AAD)
	default:
		if out, err = gcm.Open(nil, in.IV, in.Data, in.AAD); err != nil {
			return nil, agent.ErrCiphertext
		}
	}

	return out, nil
}

func familyAgent(t testing.TB, k *keeper) *agent.Agent {
	a, _ := newAgent(t, "1000=ec,rsa,family", "1001=ec")
	a.Family = &agent.Family{Name: "family", Server: k, Log: slog.New(slog.DiscardHandler)}
	if err := a.Family.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	return a
}

// process is a program with one session.
type process struct {
	t    *testing.T
	conn io.ReadWriter
}

func connect(t *testing.T, conn io.ReadWriteCloser) process {
	t.Cleanup(func() { conn.Close() })
	p := process{t, conn}
	p.exchange(hello, 1)
	p.call(10, "uu", u64(6)) // the slot has the number that the session gets
	return p
}

func newProcess(t *testing.T) (process, *keeper) {
	k := &keeper{values: map[string][]byte{}}
	return connect(t, familyAgent(t, k).Pipe(t.Context(), 1000)), k
}

func (p process) exchange(sent []byte, n uint32) []byte {
	p.t.Helper()

	if len(sent) > 0 {
		if _, err := p.conn.Write(sent); err != nil {
			p.t.Fatal(err)
		}
	}

	got := make([]byte, n)
	if _, err := io.ReadFull(p.conn, got); err != nil {
		p.t.Fatal(err)
	}

	return got
}

// try makes a call in the first session, and returns the fields of the answer or its code.
func (p process) try(call uint32, signature string, fields ...[]byte) (answer []byte, code uint64) {
	p.t.Helper()
	header := p.exchange(frame(call, signature, u64(1), join(fields...)), 12)
	body := p.exchange(nil, binary.BigEndian.Uint32(header[8:]))
	answer = body[8+binary.BigEndian.Uint32(body[4:]):]
	if binary.BigEndian.Uint32(body) == 0 {
		return nil, binary.BigEndian.Uint64(answer)
	}
	return answer, 0
}

func (p process) call(call uint32, signature string, fields ...[]byte) []byte {
	p.t.Helper()
	answer, code := p.try(call, signature, fields...)
	if code != 0 {
		p.t.Fatalf("call %d: code %#x", call, code)
	}
	return answer
}

func (p process) fails(want uint64, call uint32, signature string, fields ...[]byte) {
	p.t.Helper()
	if _, code := p.try(call, signature, fields...); code != want {
		p.t.Errorf("call %d: code %#x, want %#x", call, code, want)
	}
}

func counted(b []byte) []byte { return join(u32(uint32(len(b))), b) }
func array(b []byte) []byte   { return join([]byte{1}, counted(b)) }

func attribute(kind uint32, value []byte) []byte { return join(u32(kind), []byte{1}, u32(1), value) }
func label(text string) []byte                   { return attribute(3, counted([]byte(text))) }
func template(all ...[]byte) []byte              { return join(u32(uint32(len(all))), join(all...)) }

var (
	onToken, length32, dataClass = attribute(1, []byte{1}), attribute(0x161, u64(32)), attribute(0, u64(0))

	iv     = []byte("sixteen bytes IV")
	cbc    = join(u32(0x1082), array(iv))
	cbcPad = join(u32(0x1085), counted(iv)) // as p11-kit before 0.25.6 writes it
	gcm    = join(u32(0x1087), array(iv[:12]), u64(96), counted([]byte("header")), u64(128))
)

const (
	aesKeyGen, genericKeyGen = 0x1080, 0x350
	encryptInit, decryptInit = 29, 33 // the call in one part, the update and the final call follow each
)

func (p process) generate(mechanism uint32, name string) []byte {
	return p.call(58, "uMaA", u32(mechanism), template(onToken, length32, label(name)))
}

func (p process) find(attributes ...[]byte) (handles []byte) {
	p.call(26, "uaA", template(attributes...))
	return p.call(27, "ufu", u32(100))[5:]
}

// output asks for the size, tries a buffer that is too small, and then one that is just large enough, as programs do.
func (p process) output(call uint32, signature string, fields ...[]byte) []byte {
	p.t.Helper()

	size := binary.BigEndian.Uint32(p.call(call, signature, join(fields...), u32(0))[1:])
	if size > aes.BlockSize {
		if short := p.call(call, signature, join(fields...), u32(0xffffffff)); short[0] != 0 {
			p.t.Fatalf("%d bytes went into a buffer of none", len(short))
		}
	}

	if size == 0 {
		size = 0xffffffff
	}

	return p.call(call, signature, join(fields...), u32(size))[5:]
}

func (p process) whole(init uint32, mechanism, key, data []byte) []byte {
	p.t.Helper()
	p.call(init, "uMu", mechanism, key)
	return p.output(init+1, "uayfy", array(data))
}

func (p process) inParts(random *rand.Rand, init uint32, mechanism, key, data []byte) (out []byte) {
	p.t.Helper()
	p.call(init, "uMu", mechanism, key)
	for len(data) > 0 {
		n := random.IntN(min(len(data), 40) + 1)
		out = append(out, p.output(init+2, "uayfy", array(data[:n]))...)
		data = data[n:]
	}
	return append(out, p.output(init+3, "ufy")...)
}

func TestAESIsTheSameInAnyParts(t *testing.T) {
	p, k := newProcess(t)
	key := p.generate(aesKeyGen, "k")
	random := rand.New(rand.NewPCG(41, 1))
	for n := range 100 {
		plaintext := bytes.Repeat([]byte{byte(n)}, n)
		padding := bytes.Repeat([]byte{byte(16 - n%16)}, 16-n%16)
		for _, x := range []struct {
			mechanism, plaintext []byte
			use                  p11object.Use
		}{
			{cbc, plaintext[:n-n%16], p11object.Use{Mode: p11object.CBC, IV: iv, Data: plaintext[:n-n%16]}},
			{cbcPad, plaintext, p11object.Use{Mode: p11object.CBC, IV: iv, Data: join(plaintext, padding)}},
			{gcm, plaintext, p11object.Use{Mode: p11object.GCM, IV: iv[:12], AAD: []byte("header"), Data: plaintext}},
		} {
			x.use.Action = p11object.Encrypt
			want, err := reference(keyOf("id of k"), x.use)
			if err != nil {
				t.Fatal(err)
			}

			k.uses = 0
			whole := p.whole(encryptInit, x.mechanism, key, x.plaintext)
			back := p.whole(decryptInit, x.mechanism, key, want)
			if !bytes.Equal(whole, want) || !bytes.Equal(back, x.plaintext) || k.uses > 2 {
				t.Fatalf("%x, %d bytes in one call: %x and %x, with %d uses", x.mechanism[:4], n, whole, back, k.uses)
			}

			parts := p.inParts(random, encryptInit, x.mechanism, key, x.plaintext)
			back = p.inParts(random, decryptInit, x.mechanism, key, want)
			if !bytes.Equal(parts, want) || !bytes.Equal(back, x.plaintext) {
				t.Fatalf("%x, %d bytes in parts: %x and %x", x.mechanism[:4], n, parts, back)
			}
		}
	}
}

func TestBadInputEndsOnlyItsOperation(t *testing.T) {
	p, _ := newProcess(t)
	key := p.generate(aesKeyGen, "k")
	unpadded := p.whole(encryptInit, cbc, key, make([]byte, 16))
	for name, x := range map[string]struct {
		init            uint32
		mechanism, data []byte
		code            uint64
	}{
		"half a block":         {encryptInit, cbc, make([]byte, 8), 0x21},
		"no block to unpad":    {decryptInit, cbcPad, nil, 0x41},
		"wrong padding":        {decryptInit, cbcPad, unpadded, 0x40},
		"shorter than its tag": {decryptInit, gcm, make([]byte, 15), 0x41},
		"a wrong tag":          {decryptInit, gcm, make([]byte, 16), 0x40},
		"above the limit":      {encryptInit, gcm, make([]byte, p11object.MaxMessage+1), 0x21},
	} {
		t.Log(name)
		p.call(x.init, "uMu", x.mechanism, key)
		p.fails(x.code, x.init+1, "uayfy", array(x.data), u32(1<<21))
		p.fails(0x91, x.init+1, "uayfy", array(x.data), u32(1<<21))
	}
	p.call(42, "uMu", u32(0x1044), handle(1))
	p.fails(0x21, 44, "uay", array(make([]byte, 3<<20)))
	p.fails(0x91, 45, "ufy", u32(64)) // nothing is signed without that part
	if got := p.whole(encryptInit, cbcPad, key, make([]byte, p11object.MaxMessage)); len(got) != p11object.MaxMessage+16 {
		t.Errorf("the largest message gave %d bytes", len(got))
	}

	p.fails(0x71, encryptInit, "uMu", u32(0x1082), array(iv[:8]), key)
	p.fails(0x71, encryptInit, "uMu", u32(0x1087), array(make([]byte, 12)), u64(96), counted(nil), u64(128), key)
	p.fails(0x70, encryptInit, "uMu", u32(0x1081), key) // ECB
	p.fails(0x63, 42, "uMu", u32(0x251), key)
	p.fails(0x60, encryptInit, "uMu", cbc, handle(1))

	p.call(encryptInit, "uMu", cbc, key)
	p.call(67, "uu", u64(0x100))
	p.fails(0x91, encryptInit+3, "ufy", u32(16))
}

func TestHMACBesideAKeyThatSigns(t *testing.T) {
	p, k := newProcess(t)
	key := p.generate(genericKeyGen, "k")
	want := hmac.New(sha256.New, keyOf("id of k"))
	want.Write([]byte("hello"))
	p.call(42, "uMu", u32(0x251), u32(0xffffffff), key)
	p.call(44, "uay", array([]byte("he")))
	p.call(44, "uay", array([]byte("llo")))
	if got := p.output(45, "ufy"); !bytes.Equal(got, want.Sum(nil)) || k.uses != 1 {
		t.Errorf("%x with %d uses", got, k.uses)
	}

	for message, code := range map[string]uint64{"hello": 0, "hallo": 0xC0} {
		p.call(48, "uMu", u32(0x251), key)
		p.fails(code, 49, "uayay", array([]byte(message)), array(want.Sum(nil)))
	}

	p.call(42, "uMu", u32(0x251), key)
	if got := p.whole(42, u32(mechanismECDSA), handle(1), make([]byte, 32)); len(got) != 64 {
		t.Errorf("a signature of %d bytes", len(got))
	}
}

func TestTemplatesAreObeyedOrRefused(t *testing.T) {
	p, k := newProcess(t)
	p.generate(aesKeyGen, "taken")
	for name, x := range map[string]struct {
		attributes [][]byte
		code       uint64
	}{
		"no label":       {[][]byte{onToken, length32}, 0xD0},
		"no length":      {[][]byte{onToken, label("k")}, 0x13},
		"a taken label":  {[][]byte{onToken, length32, label("taken")}, 0x13},
		"extractable":    {[][]byte{length32, attribute(0x162, []byte{1})}, 0x13},
		"another type":   {[][]byte{length32, attribute(0x100, u64(0x15))}, 0xD1},
		"a value":        {[][]byte{length32, attribute(0x11, counted(make([]byte, 32)))}, 0x12},
		"a date to end":  {[][]byte{length32, attribute(0x111, counted([]byte("20300101")))}, 0x12},
		"not UTF-8 text": {[][]byte{onToken, length32, label("\xff")}, 0x13},
	} {
		t.Log(name)
		p.fails(x.code, 58, "uMaA", u32(aesKeyGen), template(x.attributes...))
	}
	p.fails(0x13, 20, "uaA", template(attribute(0, u64(4)), attribute(0x11, counted(make([]byte, 32)))))
	if len(k.objects) != 1 {
		t.Errorf("the server has %v", k.objects)
	}

	chosen := [][]byte{onToken, length32, label("k"), attribute(0x105, []byte{0}), attribute(2, []byte{0}),
		attribute(0x171, []byte{1}), attribute(0x172, counted([]byte{1}))}
	key := p.call(58, "uMaA", u32(aesKeyGen), u32(0xffffffff), template(chosen...))
	if found := p.find(chosen...); !bytes.Equal(found, key) {
		t.Errorf("its own template finds %x, not %x", found, key)
	}
	p.fails(0x68, decryptInit, "uMu", cbc, key)
	p.fails(0x10, 25, "uuaA", key, template(attribute(0x105, []byte{1})))
	if got := p.call(24, "uufA", key, u32(1), u32(0x11), u32(32)); !bytes.HasSuffix(got, join([]byte{0}, u64(0x11))) {
		t.Errorf("the key's value: %x", got)
	}
	p.fails(0x1B, 22, "uu", handle(1))
	p.call(10, "uu", u64(4))
	for _, change := range [][]byte{frame(22, "uu", u64(2), key), frame(20, "uaA", u64(2), template(dataClass, onToken, label("d")))} {
		if body := p.exchange(change, 29); !bytes.HasSuffix(body, u64(0xB5)) {
			t.Errorf("a change in a read-only session: %x", body)
		}
	}
	p.call(22, "uu", key)
	p.fails(0x60, encryptInit, "uMu", cbc, key)
}

func TestDataObjects(t *testing.T) {
	p, k := newProcess(t)
	value := func(text string) []byte { return attribute(0x11, counted([]byte(text))) }
	o := p.call(20, "uaA", template(dataClass, onToken, label("note"), value("first")))
	p.call(25, "uuaA", o, template(value("second")))
	if p.call(24, "uufA", o, u32(1), u32(0x11), u32(0)); k.uses != 0 {
		t.Error("asking for the length is a use")
	}

	p.call(25, "uuaA", o, template(attribute(0x10, counted([]byte("application")))))
	if got := p.call(24, "uufA", o, u32(1), u32(0x11), u32(6)); !bytes.Contains(got, []byte("second")) {
		t.Errorf("read %q, want the second value", got)
	}
	if !bytes.Equal(p.find(value("second")), o) || len(p.find(value("first"))) > 0 {
		t.Error("it is not found by its value alone")
	}
	p.fails(0x10, 25, "uuaA", o, template(label("other")))
}

func TestSessionKeys(t *testing.T) {
	p, k := newProcess(t)
	used := p.call(58, "uMaA", u32(aesKeyGen), template(length32))
	fresh := p.call(58, "uMaA", u32(aesKeyGen), template(length32))
	first := p.whole(encryptInit, cbcPad, used, nil)
	p.fails(0x1B, 21, "uuaA", used, template(onToken, label("used")))

	kept := p.call(21, "uuaA", fresh, template(onToken, label("fresh")))
	second := p.whole(encryptInit, cbcPad, fresh, nil)
	if bytes.Equal(first, second) || !bytes.Equal(second, p.whole(encryptInit, cbcPad, kept, nil)) || len(k.objects) != 1 {
		t.Errorf("a copy must be the same key, and no other; the server has %v", k.objects)
	}

	p.call(10, "uu", u64(4))
	p.call(11, "u")
	if body := p.exchange(frame(encryptInit, "uMu", u64(2), cbc, used), 29); !bytes.HasSuffix(body, u64(0x60)) {
		t.Errorf("the key of a closed session: %x", body)
	}
}

func TestOtherUsersSeeNoObjects(t *testing.T) {
	a := familyAgent(t, &keeper{values: map[string][]byte{}})
	key := connect(t, a.Pipe(t.Context(), 1000)).generate(aesKeyGen, "k")
	other := connect(t, a.Pipe(t.Context(), 1001))
	if found := other.find(label("k")); len(found) > 0 {
		t.Errorf("found %x, want nothing", found)
	}
	other.fails(0x60, encryptInit, "uMu", cbc, key)
	other.fails(0x82, 24, "uufA", key, u32(0))
	other.fails(0x101, 22, "uu", key)
	other.fails(0x101, 58, "uMaA", u32(aesKeyGen), template(length32))
}

func TestObjectsWithOneShortHandleStayApart(t *testing.T) {
	k := &keeper{}
	for seen := map[string]string{}; k.objects == nil; {
		id := fmt.Sprint(len(seen))
		short := keyOf(id)[:4]
		short[0] |= 0x80
		if earlier, collides := seen[string(short)]; collides {
			for _, id := range []string{earlier, id} {
				k.objects = append(k.objects, p11object.Object{Key: id, Kind: p11object.AES, Label: id})
			}
		}
		seen[string(short)] = id
	}

	p := connect(t, familyAgent(t, k).Pipe(t.Context(), 1000))
	for _, o := range slices.Backward(k.objects) {
		want, err := reference(keyOf(o.Key), p11object.Use{Action: p11object.Encrypt, Mode: p11object.CBC, IV: iv, Data: iv})
		if got := p.whole(encryptInit, cbc, p.find(label(o.Label)), iv); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s has the key of another: %v", o.Label, err)
		}
	}
}

func TestHeartbeats(t *testing.T) {
	keys() // not in the bubble
	synctest.Test(t, func(t *testing.T) {
		k := &keeper{values: map[string][]byte{}}
		a := familyAgent(t, k)
		a.Family.Heartbeats = true
		p := connect(t, a.Pipe(t.Context(), 1000))
		key := p.generate(aesKeyGen, "master")
		want := p.whole(encryptInit, cbcPad, key, []byte("beat"))
		beat := func() {
			t.Helper()
			time.Sleep(3 * time.Second)
			if got := p.whole(encryptInit, cbcPad, p.find(label("master")), []byte("beat")); !bytes.Equal(got, want) {
				t.Fatalf("%x, want %x", got, want)
			}
		}
		for range 2400 {
			beat()
		}
		if k.uses != 3 || k.dryRuns != 2398 {
			t.Errorf("%d uses and %d dry runs in two hours", k.uses, k.dryRuns)
		}
		for i := range 600 { // other encryptions do not displace it
			p.whole(encryptInit, cbcPad, key, u32(uint32(i)))
			if i%100 == 0 {
				beat()
			}
		}
		k.err = errors.New("connection refused")
		time.Sleep(time.Hour)
		beat()
		p.call(encryptInit, "uMu", cbcPad, key)
		p.fails(0x30, encryptInit+1, "uayfy", array([]byte("new")), u32(16))

		for _, x := range []struct {
			err  error
			code uint64
		}{{agent.ErrRefused, 0x101}, {k.err, 0x30}} { // once refused, it is forgotten
			k.err = x.err
			p.call(encryptInit, "uMu", cbcPad, key)
			p.fails(x.code, encryptInit+1, "uayfy", array([]byte("beat")), u32(16))
		}
	})
}

func TestAChangeWhoseAnswerWasLostSucceeds(t *testing.T) {
	p, k := newProcess(t)
	k.changeErr = errors.Join(agent.ErrRefused, agent.ErrRepeated)
	key := p.generate(aesKeyGen, "k")
	p.whole(encryptInit, cbcPad, key, nil)
	p.call(22, "uu", key)
	p.fails(0x60, encryptInit, "uMu", cbc, key)
}

func TestARefusedChangeFailsWhateverOthersDid(t *testing.T) {
	p, k := newProcess(t)
	key := p.generate(aesKeyGen, "k")
	k.changeErr = agent.ErrRefused
	p.fails(0x101, 22, "uu", key)
	p.fails(0x13, 58, "uMaA", u32(aesKeyGen), template(onToken, length32, label("raced")))
}

func TestALabelHasOneObjectAlsoWithoutTheServer(t *testing.T) {
	p, k := newProcess(t)
	old := p.generate(aesKeyGen, "k")
	k.objects[0].Key = "generated through another agent"
	successor := p.find()
	k.err = errors.New("connection refused")
	if found := p.find(label("k")); len(found) != 8 || !bytes.Contains(successor, found) || bytes.Equal(found, old) {
		t.Errorf("found %x; the destroyed key had %x", found, old)
	}
	p.fails(0x30, 58, "uMaA", u32(aesKeyGen), template(onToken, length32, label("k"))) // only the server knows that it is taken
}

func TestAStaleHandleChangesNothing(t *testing.T) {
	p, k := newProcess(t)
	o := p.call(20, "uaA", template(dataClass, onToken, label("note")))
	k.objects = nil // another agent has destroyed it
	p.fails(0x82, 25, "uuaA", o, template(attribute(0x11, counted(iv))))
}

func TestAProcessHoldsLimitedMemory(t *testing.T) {
	p, _ := newProcess(t)
	key := p.generate(genericKeyGen, "k")
	part := array(make([]byte, p11object.MaxMessage))
	for s := range uint64(32) {
		p.call(10, "uu", u64(4))
		p.exchange(frame(42, "uMu", u64(s+2), u32(0x251), key), 20)
		p.exchange(frame(44, "uay", u64(s+2), part), 20)
	}
	p.call(42, "uMu", u32(0x251), key)
	p.fails(0x31, 44, "uay", array(iv))
}

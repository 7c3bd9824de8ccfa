package openpgp_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/openpgp"
)

var be = binary.BigEndian

// headerEntry is a value in an RPM header.
type headerEntry struct {
	tag, kind, count uint32
	value            []byte
}

// sizes are those of numbers, by their types.
var sizes = map[uint32]int{2: 1, 3: 2, 4: 4, 5: 8, 7: 1}

// header writes values with their region, in order.
func header(region uint32, entries []headerEntry) []byte {
	var index, data []byte
	entry := func(b []byte, fields ...uint32) []byte {
		for _, n := range fields {
			b = be.AppendUint32(b, n)
		}
		return b
	}

	for _, e := range entries {
		for e.kind <= 5 && len(data)%sizes[e.kind] != 0 {
			data = append(data, 0)
		}
		index = entry(index, e.tag, e.kind, uint32(len(data)), e.count)
		data = append(data, e.value...)
	}

	first := entry(nil, region, 7, uint32(len(data)), 16)
	data = entry(data, region, 7, -uint32(16*(len(entries)+1)), 16)
	b := entry([]byte("\x8e\xad\xe8\x01\x00\x00\x00\x00"), uint32(len(entries)+1), uint32(len(data)))
	return slices.Concat(b, first, index, data)
}

// values reads a header without its region; end is the byte after it.
func values(b []byte, from int) (all []headerEntry, end int) {
	n := int(be.Uint32(b[from+8:]))
	data := b[from+16+16*n:]
	for i := 1; i < n; i++ {
		one := b[from+16+16*i:]
		e := headerEntry{tag: be.Uint32(one), kind: be.Uint32(one[4:]), count: be.Uint32(one[12:])}
		value := data[be.Uint32(one[8:]):]
		length := int(e.count) * sizes[e.kind]
		for range e.count {
			if sizes[e.kind] == 0 { // a text
				length += bytes.IndexByte(value[length:], 0) + 1
			}
		}

		e.value = value[:length]
		all = append(all, e)
	}

	return all, from + 16 + 16*n + int(be.Uint32(b[from+12:]))
}

// latest turns a package into one of format 6, as rpm 6 writes them: without the algorithm of the payload's digest, with
// the format's number, and with a signature header of its own ("V6 Package format" of rpm.org).
func latest(b []byte) []byte {
	_, at := values(b, 96)
	entries, end := values(b, (at+7)&^7)
	entries = slices.DeleteFunc(entries, func(e headerEntry) bool { return e.tag == 5093 })
	entries = append(entries, headerEntry{5114, 4, 1, []byte{0, 0, 0, 6}})
	slices.SortFunc(entries, func(a, b headerEntry) int { return int(a.tag) - int(b.tag) })
	main := header(63, entries)
	sum := sha256.Sum256(main)
	signatures := header(62, []headerEntry{{273, 6, 1, []byte(hex.EncodeToString(sum[:]) + "\x00")}, {999, 7, 64, make([]byte, 64)}})
	signatures = append(signatures, make([]byte, (8-len(signatures)%8)%8)...)
	return slices.Concat(b[:96], signatures, main, b[end:])
}

// Packages of rpm 6 are signed for rpm 6 and for those before it, and read as rpm 6 does.
func TestRPM6(t *testing.T) {
	old, err := os.ReadFile(buildRPM(t))
	if err != nil {
		t.Fatal(err)
	}

	unsigned := write(t, "hello.rpm", latest(old))
	for name, s := range signers() {
		once := write(t, "hello.rpm", signFile(t, s, openpgp.RPM{}, unsigned, formats.Options{}))
		signed := signFile(t, s, openpgp.RPM{}, once, formats.Options{})
		path := write(t, "hello.rpm", signed)
		verified(t, s, openpgp.RPM{}, path, nil)
		if out, err := rpmkeys(t, s, path); err != nil {
			t.Errorf("%s: rpmkeys: %v %s", name, err, out)
		}
		if tags := signatureTags(signed); !strings.HasPrefix(tags, "62 26") || !strings.HasSuffix(tags, " 273 278 999") {
			t.Errorf("%s: the signature header has the tags %s", name, tags)
		}

		at := bytes.LastIndex(signed, []byte("noarch"))
		changed := bytes.Clone(signed)
		changed[at] ^= 1
		tampered(t, openpgp.RPM{}, write(t, "hello.rpm", changed), nil)
	}
}

func signatureTags(b []byte) string {
	var tags []string
	for i := range int(be.Uint32(b[96+8:])) {
		tags = append(tags, fmt.Sprint(be.Uint32(b[96+16+16*i:])))
	}
	return strings.Join(tags, " ")
}

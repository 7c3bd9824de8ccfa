package leaf_test

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/verifier/leaf"
)

// vectors are those of package audit: both implementations must agree on them. They are
// made by a third one, audit/testdata/make_vectors.py.
type vectors struct {
	Digests []struct{ Name, Input, Digest string }
	Leaves  []struct {
		Name       string
		Kind, Op   int
		Ledger, ID string
		TimeUS     int64 `json:"time_us"`
		Closes     string
		Fields     []struct {
			Tag   int
			Value string
		}
		Leaf, Hash string
	}
	Genesis struct {
		Domain, Roster, Ledger, Leaf, Origin string
		Keys                                 []string
	}
	Commitments []struct {
		Ledger, ID, Salt, Value, Commitment string
		Tag                                 leaf.Tag
	}
	Evidence []struct{ Record, Digest string }
}

func readVectors(t testing.TB) (v vectors) {
	t.Helper()
	b, err := os.ReadFile("../../audit/testdata/vectors.json")
	if err == nil {
		err = json.Unmarshal(b, &v)
	}
	if err != nil || len(v.Leaves) == 0 || len(v.Digests) == 0 {
		t.Fatalf("reading the vectors = %v, want leaves and digests", err)
	}
	return v
}

func unhex(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestVectors(t *testing.T) {
	v := readVectors(t)
	for _, d := range v.Digests {
		if got := leaf.Digest(d.Name, unhex(t, d.Input)); got.String() != d.Digest {
			t.Errorf("digest %s: %s, want %s", d.Name, got, d.Digest)
		}
	}

	for _, c := range v.Commitments {
		tag := []byte{byte(c.Tag >> 8), byte(c.Tag)}
		got := leaf.Digest("commit", unhex(t, c.Ledger), unhex(t, c.ID), tag, unhex(t, c.Salt), unhex(t, c.Value))
		if got.String() != c.Commitment || !c.Tag.Committed() {
			t.Errorf("commitment %s, want %s", got, c.Commitment)
		}
	}

	for _, c := range v.Evidence {
		if got := leaf.Digest("evidence", unhex(t, c.Record)); got.String() != c.Digest {
			t.Errorf("digest of evidence %s, want %s", got, c.Digest)
		}
	}

	for _, c := range v.Leaves {
		b := unhex(t, c.Leaf)
		var l leaf.Leaf
		if err := leaf.Decode(b, &l); err != nil {
			t.Errorf("Decode of %q: %v", c.Name, err)
			continue
		}

		closes := strconv.FormatUint(l.Closes, 10)
		h := tlog.RecordHash(b)
		if int(l.Kind) != c.Kind || int(l.Op) != c.Op || l.Ledger.String() != c.Ledger || hex.EncodeToString(l.ID[:]) != c.ID ||
			l.Time != c.TimeUS || closes != c.Closes || len(l.Fields) != len(c.Fields) || hex.EncodeToString(h[:]) != c.Hash {
			t.Errorf("Decode of %q = %+v with the hash %x, want %+v", c.Name, l, h[:], c)
			continue
		}

		for i, f := range c.Fields {
			if int(l.Fields[i].Tag) != f.Tag || hex.EncodeToString(l.Fields[i].Value) != f.Value {
				t.Errorf("%s: field %d is %v, want %+v", c.Name, i, l.Fields[i], f)
			}
			if got := hex.EncodeToString(l.Get(leaf.Tag(f.Tag))); got != f.Value {
				t.Errorf("%s: Get(%d) = %s, want %s", c.Name, f.Tag, got, f.Value)
			}
		}
	}

	g, origin, keys, err := leaf.GenesisOf(unhex(t, v.Genesis.Leaf))
	if err != nil || g.Ledger.String() != v.Genesis.Ledger || origin != v.Genesis.Origin || len(keys) != len(v.Genesis.Keys) {
		t.Fatalf("GenesisOf = %+v, %s, %d keys, %v; want %+v", g, origin, len(keys), err, v.Genesis)
	}

	for i, k := range keys {
		if hex.EncodeToString(k) != v.Genesis.Keys[i] {
			t.Errorf("genesis: key %d is %x", i, k)
		}
	}

	forged := unhex(t, v.Genesis.Leaf)
	forged[len(forged)-1] ^= 1
	if _, _, _, err := leaf.GenesisOf(forged); err == nil {
		t.Error("a genesis with another content has the same ledger id")
	}
}

// TestRefused are the leaves that package audit refuses too (its TestLeafRefused).
func TestRefused(t *testing.T) {
	good := unhex(t, readVectors(t).Leaves[1].Leaf)
	const head = 71
	change := func(at int, to byte) []byte { b := append([]byte(nil), good...); b[at] = to; return b }
	field := func(tag int, v string) []byte {
		n := len(v)
		b := append(append([]byte(nil), good[:head]...), byte(tag>>8), byte(tag), byte(n>>24), byte(n>>16), byte(n>>8), byte(n))
		return append(b, v...)
	}

	for name, c := range map[string]struct {
		leaf   []byte
		reason string
	}{
		"empty":                  {nil, "does not begin with a leaf header"},
		"short header":           {good[:head-1], "does not begin with a leaf header"},
		"magic":                  {change(3, '2'), "does not begin with a leaf header"},
		"unknown kind":           {change(4, 6), "its kind 6 is unknown"},
		"genesis kind":           {change(4, 0), "is not valid with op"},
		"done that closes none":  {change(4, 2), "closes nothing"},
		"intent that closes":     {change(70, 0), "closes an intent"},
		"time beyond int64":      {change(55, 0xff), "its time is out of range"},
		"trailing byte":          {append(append([]byte(nil), good...), 0), "1 bytes are left over"},
		"cut value":              {good[:len(good)-1], " claims "},
		"unknown tag":            {field(0x0fff, "x"), "tag 4095 is unknown"},
		"tags fall":              {append(field(64, "x"), field(25, "y")[head:]...), "tag 25 follows tag 64"},
		"tag twice":              {append(field(64, "x"), field(64, "y")[head:]...), "tag 64 follows tag 64"},
		"empty text":             {field(64, ""), "it is empty"},
		"control in text":        {field(64, "a\nb"), "control character U+000A"},
		"line separator in text": {field(64, "a\u2028b"), "control character U+2028"},
		"text not NFC":           {field(64, "u\u0308"), "not UTF-8 in normal form C"},
		"text not UTF-8":         {field(64, "\xff"), "not UTF-8 in normal form C"},
		"hash of 31 bytes":       {field(16, strings.Repeat("x", 31)), "31 bytes, expected 32"},
		"u64 of 7 bytes":         {field(20, "1234567"), "7 bytes, expected 8"},
		"serial with leading 0":  {field(22, "\x00\x01"), "no leading zero"},
		"serial of 21 bytes":     {field(22, strings.Repeat("\x01", 21)), "a serial has 1 to 20 bytes"},
		"more than 65,535 bytes": {field(68, strings.Repeat("x", 65535)), "bytes, more than"},
	} {
		t.Run(name, func(t *testing.T) {
			var l leaf.Leaf
			if err := leaf.Decode(c.leaf, &l); err == nil || !strings.Contains(err.Error(), c.reason) {
				t.Errorf("Decode = %v, want an error that says %q", err, c.reason)
			}
		})
	}

	for name, b := range map[string][]byte{
		"as it is":             good,
		"unknown optional tag": field(0x8001, "anything"),
		"text in NFC":          field(64, "\u00fcml\u00e4ut"),
	} {
		t.Run(name, func(t *testing.T) {
			var l leaf.Leaf
			if err := leaf.Decode(b, &l); err != nil {
				t.Errorf("Decode = %v, want the leaf accepted", err)
			}
		})
	}
}

func FuzzDecode(f *testing.F) {
	for _, c := range readVectors(f).Leaves {
		f.Add(unhex(f, c.Leaf))
	}

	f.Add(unhex(f, readVectors(f).Genesis.Leaf))
	f.Fuzz(func(t *testing.T, b []byte) {
		var l leaf.Leaf
		if leaf.Decode(b, &l) == nil {
			n := 71
			for _, field := range l.Fields {
				n += 6 + len(field.Value)
			}
			if n != len(b) {
				t.Fatalf("%d bytes are read as %d", len(b), n)
			}
		}

		_, _, _, _ = leaf.GenesisOf(b)
		_, _ = leaf.List(b)
	})
}

// Which keys do what (P8): purposes are 1 issuer, 2 OCSP, 3 checkpoint, 4 code, 5 document, 6 time-stamp, 9 OpenPGP, 10 digests.
func TestAllows(t *testing.T) {
	for op, purposes := range map[leaf.Op][]uint64{
		leaf.OpCertificate: {1}, leaf.OpRequest: {1, 4, 5, 6}, leaf.OpCMS: {5}, leaf.OpXML: {5}, leaf.OpCode: {4}, leaf.OpDigest: {10},
		leaf.OpOpenPGP: {9},
	} {
		for purpose := range uint64(12) {
			if op.Allows(purpose) != slices.Contains(purposes, purpose) {
				t.Errorf("%s by a key of purpose %d: %v", op, purpose, op.Allows(purpose))
			}
		}
	}
}

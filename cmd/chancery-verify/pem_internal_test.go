package main

import (
	"encoding/pem"
	"strings"
	"testing"

	"chancery/test/kit/expect"
)

// A certificate that is skipped would count as one that the ledger has.
func TestEachBlockCounts(t *testing.T) {
	one := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("one")}))
	two := string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: []byte("two")}))
	wide := "\xff\xfe"
	for _, c := range one + two {
		wide += string([]byte{byte(c), 0})
	}

	for what, text := range map[string]string{
		"plain": one + two, "byte order mark": "\ufeff" + one + two, "glued": strings.TrimSpace(one) + two,
		"CRLF":        strings.ReplaceAll(one+two, "\n", "\r\n"),
		"text around": "subject=x\n" + one + "and\n" + two + "end", "UTF-16": wide,
		"headers": strings.Replace(one, "CERTIFICATE-----\n", "CERTIFICATE-----\nA: b\n\n", 1) + two,
	} {
		t.Run(what, func(t *testing.T) {
			got, err := pemBlocks([]byte(text))
			if err != nil {
				t.Fatalf("pemBlocks: %v", err)
			}
			if len(got) != 2 {
				t.Fatalf("pemBlocks: got %d blocks, want 2: %+v", len(got), got)
			}
			expect.Equal(t, "pemBlocks: kind of the first", got[0].kind, "CERTIFICATE")
			expect.Equal(t, "pemBlocks: content of the first", string(got[0].der), "one")
			expect.Equal(t, "pemBlocks: content of the second", string(got[1].der), "two")
		})
	}

	_, err := pemBlocks([]byte(one + two[:len(two)-10]))
	expect.Error(t, "a file that is cut short", err, "PEM block 2 is not terminated")
	_, err = pemBlocks([]byte(strings.Replace(one, "b", "!", 1)))
	expect.Error(t, "a block that is not base64", err, "PEM block 1 cannot be read")

	for what, text := range map[string]string{
		"a report": `{"text": "-----BEGIN CERTIFICATE-----"}`, "DER": "\x30\x81\x20-----BEGIN CERTIFICATE-----",
	} {
		if got, err := pemBlocks([]byte(text)); err != nil || len(got) != 0 {
			t.Errorf("pemBlocks of %s = %+v, %v; want no blocks", what, got, err)
		}
	}
}

func FuzzPEMBlocks(f *testing.F) {
	f.Add([]byte("-----BEGIN A-----\nYQ==\n-----END A-----"))
	f.Add([]byte("\xff\xfe-\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		out, err := pemBlocks(b)
		if n := strings.Count(string(toUTF8(b)), "-----BEGIN "); err == nil && len(out) != 0 && len(out) != n {
			t.Errorf("%d of %d blocks", len(out), n)
		}
	})
}

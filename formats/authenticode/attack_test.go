package authenticode_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/authenticode"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// Programs that other readers would see in two ways are refused; what is outside the digest is
// exactly checksum, directory entry and certificate table.
//
// Threat SIG-06 (signing): Data hidden in a PE file. Defence: layout checked.
func TestAttack_SIG_06_AmbiguousProgram(t *testing.T) {
	s := softsigner.New(t, "P-256")
	plain := program{}.build()
	for name, change := range map[string]func(b []byte) []byte{
		"header outside the file":  func(b []byte) []byte { le.PutUint32(b[0x3c:], 1<<31); return b },
		"header over that of DOS":  func(b []byte) []byte { copy(b[4:], b[peAt:headers]); le.PutUint32(b[0x3c:], 4); return b },
		"table over a section":     func(b []byte) []byte { le.PutUint32(b[entry:], 0x400); le.PutUint32(b[entry+4:], 0x200); return b },
		"table over the headers":   func(b []byte) []byte { le.PutUint32(b[entry:], 0x80); le.PutUint32(b[entry+4:], 0x580); return b },
		"section outside the file": func(b []byte) []byte { le.PutUint32(b[optional+240+16:], 1<<30); return b },
		"65535 sections":           func(b []byte) []byte { le.PutUint16(b[peAt+6:], 0xffff); return b },
		"optional header of 2":     func(b []byte) []byte { le.PutUint16(b[peAt+20:], 2); return b },
		"cut off":                  func(b []byte) []byte { return b[:peAt+30] },
	} {
		t.Run(name, func(t *testing.T) {
			expect.ErrorIs(t, "Prepare", prepare(t, authenticode.PE, "a.exe", change(bytes.Clone(plain))), formats.ErrMalformed)
		})
	}

	for name, table := range map[string][2]int{"outside the file": {0x10000, 8}, "without a size": {len(plain), 0}} {
		b := bytes.Clone(plain)
		le.PutUint32(b[entry:], uint32(table[0]))
		le.PutUint32(b[entry+4:], uint32(table[1]))
		expect.Error(t, "Prepare with a table "+name, prepare(t, authenticode.PE, "a.exe", b), "malformed file: PE: the certificate table")
	}

	// Oddities that are not attacks: both are signed in full.
	for name, p := range map[string]program{"gap behind the headers": {gap: 0x200}, "last section not padded": {last: 0x33}} {
		path := signed(t, s, sample{"a.exe", authenticode.PE, p.build()}, formats.Options{}, false)
		if out, err := osslsigncode(t, s, path); err != nil {
			t.Errorf("%s: osslsigncode refuses the signed file: %v\n%s", name, err, out)
		}
		data := read(t, path)
		data[headers] ^= 1 // in the gap, if there is one
		_, err := signatures(t, authenticode.PE, write(t, "a.exe", data))
		expect.ErrorIs(t, name+", changed there", err, formats.ErrTampered)
	}

	good := read(t, signed(t, s, sample{"a.exe", authenticode.PE, plain}, formats.Options{}, false))
	table := int(le.Uint32(good[entry:]))
	for i := range good[:table] { // no byte that is hashed may change
		if i%7 != 0 && i < headers || i%97 != 0 && i >= headers {
			continue // some are enough
		}
		bad := bytes.Clone(good)
		bad[i] ^= 0x10
		checksum := i >= optional+64 && i < optional+68
		if _, err := signatures(t, authenticode.PE, write(t, "a.exe", bad)); (err == nil) != checksum {
			t.Errorf("after a change of byte %#x: got %v, want the signature valid: %t", i, err, checksum)
		}
	}

	for name, change := range map[string]func(b []byte) []byte{
		"appended": func(b []byte) []byte { return append(b, "payload!"...) },
		"appended, in size": func(b []byte) []byte {
			le.PutUint32(b[entry+4:], le.Uint32(b[entry+4:])+8)
			return append(b, "payload!"...)
		},
		"appended to the entry (CVE-2013-3900)": func(b []byte) []byte {
			le.PutUint32(b[entry+4:], le.Uint32(b[entry+4:])+8)
			le.PutUint32(b[table:], le.Uint32(b[table:])+8)
			return append(b, "payload!"...)
		},
		"entry longer than the table": func(b []byte) []byte { le.PutUint32(b[table:], 1<<31); return b },
		"entry of another type":       func(b []byte) []byte { b[table+6] = 1; return b },
		"100 entries": func(b []byte) []byte {
			b = slices.Concat(b[:table], bytes.Repeat(b[table:], 100))
			le.PutUint32(b[entry+4:], uint32(len(b)-table))
			return b
		},
	} {
		t.Run(name, func(t *testing.T) {
			bad := write(t, "a.exe", change(bytes.Clone(good)))
			if signers, err := signatures(t, authenticode.PE, bad); !errors.Is(err, formats.ErrMalformed) {
				t.Errorf("Signatures = %+v, %v; want ErrMalformed", signers, err)
			}
		})
	}
}

// Directories of packages and sizes in cabinets that lie are refused, without a loop.
//
// Threat SIG-08 (signing): Malformed MSI or CAB. Defence: rejected.
func TestAttack_SIG_08_MalformedInstallerOrCabinet(t *testing.T) {
	msi, cab := read(t, "testdata/hello.msi"), read(t, "testdata/hello.cab")
	directory := 512 * (int(le.Uint32(msi[48:])) + 1)
	fat := 512 * (int(le.Uint32(msi[76:])) + 1)
	for name, change := range map[string]func(b []byte) []byte{
		"directory entry is its own child":   func(b []byte) []byte { le.PutUint32(b[directory+76:], 0); return b },
		"directory entry is its own sibling": func(b []byte) []byte { le.PutUint32(b[directory+128+68:], 1); return b },
		"entry outside the directory":        func(b []byte) []byte { le.PutUint32(b[directory+76:], 1<<30); return b },
		"directory loops":                    func(b []byte) []byte { n := le.Uint32(b[48:]); le.PutUint32(b[fat+4*int(n):], n); return b },
		"table of tables loops":              func(b []byte) []byte { le.PutUint32(b[68:], le.Uint32(b[76:])); return b },
		"stream larger than the file":        func(b []byte) []byte { le.PutUint32(b[directory+128+120:], 1<<30); return b },
		"sectors of 2^20":                    func(b []byte) []byte { b[30] = 20; return b },
		"cut off":                            func(b []byte) []byte { return b[:1024] },
	} {
		expect.ErrorIs(t, "an MSI with "+name, prepare(t, authenticode.MSI, "a.msi", change(bytes.Clone(msi))),
			formats.ErrMalformed)
	}

	for name, change := range map[string]func(b []byte) []byte{
		"appended":               func(b []byte) []byte { return append(b, 0) },
		"cut off":                func(b []byte) []byte { return b[:len(b)-1] },
		"size below the header":  func(b []byte) []byte { le.PutUint32(b[8:], 4); return b },
		"files before the start": func(b []byte) []byte { le.PutUint32(b[16:], 4); return b },
		"65535 folders":          func(b []byte) []byte { le.PutUint16(b[26:], 0xffff); return b },
	} {
		expect.ErrorIs(t, "a CAB with "+name, prepare(t, authenticode.CAB, "a.cab", change(bytes.Clone(cab))),
			formats.ErrMalformed)
	}
}

// A signature block that is not the end of a script, or a text that has two readings, is refused.
//
// Threat SIG-21 (signing): Injected script signature block. Defence: rejected.
func TestAttack_SIG_21_AmbiguousScript(t *testing.T) {
	s := softsigner.New(t, "P-256")
	script := "Write-Output 'hello'\r\n"
	good := string(read(t, signed(t, s, sample{"a.ps1", authenticode.PowerShell, []byte(script)}, formats.Options{}, false)))
	block := strings.TrimPrefix(good, script)
	for name, text := range map[string]string{
		"code behind the block":        good + "Remove-Item *\r\n",
		"block within a comment":       "<#" + block + "#>\r\n" + script,
		"two blocks":                   good + block,
		"code within the block":        strings.Replace(good, "# SIG # End", "Remove-Item *\r\n# SIG # End", 1),
		"no end":                       strings.Replace(good, "# SIG # End", "# SIG # Finish", 1),
		"another case":                 strings.ReplaceAll(good, "SIG # Begin", "sig # begin"),
		"UTF-8 without mark":           "# grüße\r\n" + script,
		"UTF-16 without mark":          string(utf16le(script)),
		"UTF-16BE":                     "\xfe\xff\x00a",
		"UTF-16 with half a character": "\xff\xfea",
		"UTF-16 with a lone surrogate": "\xff\xfe\x00\xd8",
		"mark of UTF-8, Latin-1 text":  "\xef\xbb\xbf\xfc",
	} {
		t.Run(name, func(t *testing.T) {
			path := write(t, "a.ps1", []byte(text))
			expect.ErrorIs(t, "Prepare", prepare(t, authenticode.PowerShell, "a.ps1", []byte(text)), formats.ErrMalformed)
			if signers, err := signatures(t, authenticode.PowerShell, path); !errors.Is(err, formats.ErrMalformed) {
				t.Errorf("Signatures = %+v, %v; want ErrMalformed", signers, err)
			}
		})
	}
}

package serial_test

import (
	"errors"
	"fmt"
	"math/big"
	"strings"
	"testing"

	"chancery/internal/serial"
	"chancery/test/kit/expect"
)

// Whatever openssl, browsers, mail programs and spreadsheets make of a serial, it is the same number.
func TestParse(t *testing.T) {
	const want = "569a2f00c1d2"
	for _, in := range []string{
		"569a2f00c1d2", "569A2F00C1D2", "56:9A:2F:00:C1:D2", "56 9a 2f 00 c1 d2", "0x569A2F00C1D2", "0X569a2f00c1d2", "00569A2F00C1D2",
		"serial=569A2F00C1D2",
		"Serial Number:\n            56:9a:2f:00:c1:d2", "Serial Number: 95220213531090 (0x569a2f00c1d2)", `"569A2F00C1D2"`,
		"'569a2f00c1d2'", "\ufeff569A2F00C1D2", "569A2F00C1D2\r", "56\u00a09a\u00a02f\u202f00 c1 d2",
		"569A2F00C1D2,", "569A2F00C1D2;", "=\"569A2F00C1D2\"", "“569A2F00C1D2”", "56-9A-2F-00-C1-D2", "\u200e569a2f00c1d2", "５６９Ａ２Ｆ００Ｃ１Ｄ２",
		"0x56:0x9a:0x2f:0x00:0xc1:0xd2", "SN: 569A2F00C1D2", " serial:569a2f00c1d2 ",
		`  "serial_number": "56:9a:2f:00:c1:d2",`, `"serial":"569a2f00c1d2"`, "serial_number       56:9a:2f:00:c1:d2",
		"serial_number: 569a2f00c1d2", "SerialNumber : 569A2F00C1D2", "Serial Number (hex): 569a2f00c1d2",
	} {
		if n, err := serial.Parse(in); err != nil || n.String() != want || n.Decimal != nil {
			t.Errorf("Parse(%q) = %v with the decimal reading %x, %v; want %s and no decimal reading", in, n, n.Decimal, err, want)
		}
	}

	for in, want := range map[string][2]string{ // hexadecimal and decimal reading
		"12345": {"012345", "3039"}, "012345": {"012345", "3039"}, "0x12345": {"012345", ""}, "12:34:05": {"123405", ""},
		"Serial Number: 12345 (0x3039)": {"3039", ""}, "7": {"07", ""},
		"1461501637330902918203684832716283019655932542975": {"ffffffffffffffffffffffffffffffffffffffff", ""}, // 2^160-1: only decimal
		"12345678901234567890123456789012345678901":         {"2447f0c7cd0146b8e1b3b2d8ee1de08c35", ""},
	} {
		n, err := serial.Parse(in)
		if want[0] == "2447f0c7cd0146b8e1b3b2d8ee1de08c35" {
			d, _ := new(big.Int).SetString(in, 10)
			want[0] = serial.Number{Octets: d.Bytes()}.String()
		}
		if err != nil || n.String() != want[0] || (serial.Number{Octets: n.Decimal}).String() != want[1] {
			t.Errorf("Parse(%q) = %v with the decimal reading %x, %v; want the readings %q", in, n, n.Decimal, err, want)
		}
	}

	for in, what := range map[string]string{
		"": "empty", " \ufeff": "empty", "0": "above 0", "00:00": "above 0", "-12": "negative", "Serial Number: -12 (-0xc)": "negative",
		"5,69E+37": "spreadsheet", "12g4": `"g" is not`, "ä": `"ä" is not`, "569A2F00C1D2O1": `"o" is not`,
		strings.Repeat("ab", 21): "42 hexadecimal digits", strings.Repeat("9", 50): "50 hexadecimal digits",
		strings.Repeat("a", 1000): "too long", "-----BEGIN CERTIFICATE-----": "PEM", "Serial Number: 12345 (0x3038)": "differ",
	} {
		n, err := serial.Parse(in)
		var e *serial.Error
		if !errors.As(err, &e) || n.Octets != nil {
			t.Errorf("Parse(%q) = %v, %v; want no number and a *serial.Error", in, n, err)
			continue
		}
		expect.Error(t, fmt.Sprintf("Parse(%q)", in), err, what)
		expect.Lacks(t, fmt.Sprintf("the error of Parse(%q)", in), err.Error(), "%!")
	}
}

// The whole column says whether its serials are decimal.
func TestColumn(t *testing.T) {
	for in, want := range map[string]serial.Base{
		"01 02 03 10 99": serial.Hexadecimal, // counted
		"211339712345678901234567890123456789012":                                        serial.Decimal,
		"3569a2f00c1d2 211339712345678901234567890123456789012":                          serial.Hexadecimal,
		"9223372036854775807 1844674407370955161":                                        serial.Decimal,
		"9223372036854775807":                                                            serial.Unknown,
		"1461501637330902918203684832716283019655932542975":                              serial.Decimal,
		"0x211339712345678901234567890123456789012 211339712345678901234567890123456789": serial.Hexadecimal,
	} {
		var c serial.Column
		for s := range strings.FieldsSeq(in) {
			c.Add(s)
		}
		if got := c.Base(); got != want {
			t.Errorf("%s: %v, want %v", in, got, want)
		}
	}

	for base, want := range map[serial.Base]string{serial.Decimal: "3039", serial.Hexadecimal: "012345"} {
		if b, err := serial.ParseAs(base, "12345"); err != nil || (serial.Number{Octets: b}).String() != want {
			t.Errorf("ParseAs(%v, 12345) = %x, %v; want %s", base, b, err, want)
		}
	}
}

// What is read can be written and read again, and is never longer than a serial may be.
func FuzzParse(f *testing.F) {
	for _, s := range []string{
		"569A", "56:9a", "12345 (0x3039)", "serial=01", "1,2E+37", "\ufeff00", "12345678901234567890123456789012345678901",
	} {
		f.Add(s)
	}

	f.Fuzz(func(t *testing.T, s string) {
		n, err := serial.Parse(s)
		if err != nil {
			var e *serial.Error
			if !errors.As(err, &e) || len(err.Error()) > 1000 {
				t.Fatalf("Parse(%q) = %v, want a *serial.Error of at most 1000 bytes", s, err)
			}
			return
		}

		if len(n.Octets) == 0 || len(n.Octets) > serial.MaxOctets || n.Octets[0] == 0 || len(n.Decimal) > serial.MaxOctets {
			t.Fatalf("Parse(%q) = %x with the decimal reading %x, want 1 to %d bytes without a leading zero",
				s, n.Octets, n.Decimal, serial.MaxOctets)
		}

		for _, spelled := range []string{"0x" + n.String(), n.Exact()} {
			if again, err := serial.Parse(spelled); err != nil || again.String() != n.String() ||
				spelled == n.Exact() && string(again.Decimal) != string(n.Decimal) {
				t.Fatalf("%q: %v is read as %v, %v", s, n, again, err)
			}
		}
	})
}

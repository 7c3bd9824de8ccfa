package device_test

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"chancery/audit/logformat"
	"chancery/hsmstore/device"
)

// The longest name fits into a label with every purpose, and is read back.
func TestPackLabelWithEveryPurpose(t *testing.T) {
	acceptedByGoogle := regexp.MustCompile(`^[a-zA-Z0-9_-]{1,63}$`) // kmsp11/session.cc
	const start = "a_b.c-"
	name := start + strings.Repeat("x", device.VendorOf("libkmsp11.so", "", "").Hints.NameLength-len(start))
	id := bytes.Repeat([]byte{0xfb}, 16)

	for purpose := logformat.Purpose(1); purpose <= logformat.LastPurpose; purpose++ {
		label := device.PackLabel(purpose.String(), name, id)
		if !acceptedByGoogle.MatchString(label) {
			t.Errorf("PackLabel = %q, want a match of %s", label, acceptedByGoogle)
		}

		gotPurpose, gotName, gotID, ok := device.UnpackLabel(label)
		if !ok || gotPurpose != purpose.String() || gotName != name || !bytes.Equal(gotID, id) {
			t.Errorf("UnpackLabel(%q) = %q, %q, %x, %t; want %q, %q, %x", label, gotPurpose, gotName, gotID, ok, purpose, name, id)
		}
	}
}

package diagnosis

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/hsmstore/worker/internal/token"
	"chancery/test/kit/tier"
)

// Every code of the standard's header that a module can give is explained, under its name.
func TestReturnCodesExplained(t *testing.T) {
	tier.Real(t)

	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/miekg/pkcs11").Output()
	if err != nil {
		t.Fatal(err)
	}
	header, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), "pkcs11t.h"))
	if err != nil {
		t.Fatal(err)
	}

	n := 0
	for _, m := range regexp.MustCompile(`#define (CKR_\w+)\s+0x([0-9A-F]+)UL`).FindAllStringSubmatch(string(header), -1) {
		rv, err := strconv.ParseUint(m[2], 16, 32)
		if err != nil {
			t.Fatal(err)
		}
		if rv == pkcs11.CKR_OK || rv == pkcs11.CKR_VENDOR_DEFINED {
			continue
		}

		n++
		x, known := token.Explanations[pkcs11.Error(rv)]
		if !known || x.Name != m[1] {
			t.Errorf("%s (%#x) is explained as %q", m[1], rv, x.Name)
		}
		if known && (x.Meaning == "" || x.Cause == "" || x.Next == "") {
			t.Errorf("%s is explained as %+v, want a meaning, a cause and a next step", m[1], x)
		}
	}

	if n < 45 {
		t.Errorf("only %d codes were found", n)
	}

	for rv, want := range map[pkcs11.Error]string{
		0x80000000: "CKR_VENDOR_DEFINED+0x0", 0x80000123: "CKR_VENDOR_DEFINED+0x123", 0xFFFF: "0xffff",
	} {
		if x := token.Explain(rv); x.Name != want || x.Meaning == "" || x.Cause == "" || x.Next == "" {
			t.Errorf("Explain(%#x) = %+v, want the name %s, a meaning, a cause and a next step", uint(rv), x, want)
		}
	}
}

// What the flags of a token say about its PIN decides whether the PIN is tried.
func TestFlagsBeforeLogin(t *testing.T) {
	for _, tc := range []struct {
		flags uint
		code  string
		login bool
	}{
		{pkcs11.CKF_TOKEN_INITIALIZED | pkcs11.CKF_USER_PIN_INITIALIZED, "", true},
		{pkcs11.CKF_USER_PIN_COUNT_LOW, "", true},
		{pkcs11.CKF_SO_PIN_LOCKED, "", true},
		{pkcs11.CKF_USER_PIN_COUNT_LOW | pkcs11.CKF_USER_PIN_FINAL_TRY, "CKF_USER_PIN_FINAL_TRY", false},
		{pkcs11.CKF_USER_PIN_LOCKED | pkcs11.CKF_USER_PIN_FINAL_TRY, "CKF_USER_PIN_LOCKED", false},
		{pkcs11.CKF_ERROR_STATE, "CKF_ERROR_STATE", false},
	} {
		if code, detail, login := flagTrouble(tc.flags); code != tc.code || login != tc.login || (detail == "") != login {
			t.Errorf("flags %#x: %s, %q, login %t", tc.flags, code, detail, login)
		}
	}
}

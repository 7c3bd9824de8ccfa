package sshapi_test

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"

	"chancery/sshca/sshapi"
	"chancery/test/kit/expect"
)

const (
	wire = "AAAAC3NzaC1lZDI1NTE5AAAAIDtqJ7zOtqQtYqOo0CpvDXNlMhV3HeJDpjrASKGLWdop"
	line = "ssh-ed25519 " + wire
)

func inUTF16(text string) string {
	out := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(text)) {
		out = append(out, byte(unit), byte(unit>>8))
	}
	return string(out)
}

var spellings = map[string]string{
	"with a comment": line + " jane@laptop, her own\n", "BOM and CRLF": "\ufeff" + line + "\r\n", "UTF-16": inUTF16(line + "\r\n"),
	"from a web page": "\u200bssh-ed25519\u00a0" + wire[:20] + "\u00ad" + wire[20:] + "\u3000jane\n",
	"below a title":   "# Jane\n\n  " + line, "bare": wire + "\n",
	"PuTTY": "---- BEGIN SSH2 PUBLIC KEY ----\r\nComment: \"a long \\\r\nname\"\r\n" + wire[:64] + "\r\n" + wire[64:] +
		"\r\n---- END SSH2 PUBLIC KEY ----\r\n",
	"PEM": "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAO2onvM62pC1io6jQKm8Nc2UyFXcd4kOmOsBIoYtZ2ik=\n-----END PUBLIC KEY-----\n",
}

func TestEverySpellingOfAKeyIsTheSameKey(t *testing.T) {
	for name, file := range spellings {
		t.Run(name, func(t *testing.T) {
			key, err := sshapi.ReadKey([]byte(file))
			if err != nil {
				t.Fatalf("ReadKey: %v", err)
			}
			expect.Equal(t, "the key", sshapi.Line(key), line)
		})
	}
}

func TestWrongFilesAreNamed(t *testing.T) {
	for file, want := range map[string]string{
		"-----BEGIN OPENSSH PRIVATE KEY-----\nAAAA": "private key", "PuTTY-User-Key-File-3: ssh-ed25519": "private key",
		line + "\n" + line: "several", `command="ls" ` + line: "options", "": "not an SSH public key", line[:40]: "not an SSH public key",
		strings.Repeat("A", sshapi.MaxKeyFile+1): "more than", "ssh-dss AAAAB3NzaC1kc3M=": "DSA key",
	} {
		_, err := sshapi.ReadKey([]byte(file))
		expect.Error(t, fmt.Sprintf("ReadKey(%.40q)", file), err, want)
	}
}

func FuzzRead(f *testing.F) {
	for _, file := range spellings {
		f.Add([]byte(file))
	}

	f.Fuzz(func(t *testing.T, file []byte) {
		key, err := sshapi.Read(file)
		if err != nil {
			return
		}
		if again, err := sshapi.Read([]byte(sshapi.Line(key))); err != nil || sshapi.Line(again) != sshapi.Line(key) {
			t.Errorf("%s is not read back: %v", sshapi.Line(key), err)
		}
	})
}

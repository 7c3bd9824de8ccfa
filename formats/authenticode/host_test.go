package authenticode_test

import (
	"bytes"
	"crypto/sha256"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/authenticode"
	"chancery/test/fake/packages"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

var hostScripts = []sample{
	{"logon.vbs", authenticode.VBScript, []byte("WScript.Echo \"hello\"\r\n")},
	{"wide.VBS", authenticode.VBScript, utf16le("\ufeffWScript.Echo \"grüße\"\r\n")},
	{"logon.js", authenticode.JScript, []byte("\ufeffWScript.Echo('grüße');\n")},
	{"logon.wsf", authenticode.WSF, []byte("<job><script language=\"VBScript\">WScript.Echo 1</script></job>\r\n")},
}

// No verifier of these runs outside Windows, so the digest is spelled out: the text without its byte order mark in UTF-16LE, then
// the number of characters before the signature.
func TestHostScriptDigest(t *testing.T) {
	for _, c := range []struct {
		f      sample
		hashed string
	}{
		{sample{"a.vbs", authenticode.VBScript, []byte("ab")}, "a\x00b\x00\x02\x00\x00\x00"},
		{sample{"a.js", authenticode.JScript, utf16le("\ufeffü")}, "\xfc\x00\x01\x00\x00\x00"},
		{sample{"a.wsf", authenticode.WSF, []byte("<job></job>\n")}, string(utf16le("<job></job>\n")) + "\x05\x00\x00\x00"},
	} {
		p, err := c.f.format.Prepare(packages.Open(t, c.f.name, c.f.data), formats.Options{})
		if err != nil {
			t.Fatal(err)
		}
		expect.Equal(t, "the digest of "+c.f.name, [32]byte(p.Statement().Digest), sha256.Sum256([]byte(c.hashed)))
	}
}

func TestHostScriptsKeepTheirTextAndSigners(t *testing.T) {
	vendor, own := softsigner.New(t, "P-256"), softsigner.New(t, "P-256")
	for _, plain := range hostScripts {
		f := signedBy(t, own, signedBy(t, own, signedBy(t, vendor, plain)))
		if signers, err := signatures(t, f.format, write(t, f.name, f.data)); err != nil || len(signers) != 2 {
			t.Errorf("the signatures of %s = %+v, %v; want two", f.name, signers, err)
		}

		text, end, _ := bytes.Cut(plain.data, []byte("</job>"))
		if !bytes.HasPrefix(f.data, text) || !bytes.HasSuffix(f.data, end) {
			t.Errorf("%s has lost its text: %q", f.name, f.data)
		}

		f.data[bytes.IndexByte(f.data, 'E')] = 'F'
		_, err := signatures(t, f.format, write(t, f.name, f.data))
		expect.ErrorIs(t, "the changed "+f.name, err, formats.ErrTampered)
	}
}

func TestAmbiguousHostScriptIsRefused(t *testing.T) {
	s := softsigner.New(t, "P-256")
	vbs, wsf := string(signedBy(t, s, hostScripts[0]).data), string(signedBy(t, s, hostScripts[3]).data)

	for _, c := range []struct {
		name         string
		format       formats.Format
		text, reason string
	}{
		{"code after the signature", authenticode.VBScript, vbs + "Run\r\n", "outside a signature"},
		{"code in the signature", authenticode.VBScript, strings.Replace(vbs, "'' SIG '' End", "Run\r\n'' SIG '' End", 1), "outside"},
		{"lines without CR", authenticode.VBScript, strings.ReplaceAll(vbs, "\r", ""), "CR LF"},
		{"a code page", authenticode.VBScript, "WScript.Echo \"gr\xfc\xdfe\"", "save it as UTF-16LE"},
		{"a script after the signature", authenticode.WSF, strings.Replace(wsf, "</job>", "<script/></job>", 1), "not in its place"},
		{"two jobs", authenticode.WSF, "<package><job></job><JOB></JOB></package>", "exactly one job"},
	} {
		expect.Error(t, c.name, prepare(t, c.format, "script", []byte(c.text)), c.reason)
	}

	_, err := signatures(t, authenticode.JScript, write(t, "a.js", []byte(strings.ReplaceAll(vbs, "''", "//"))))
	expect.Error(t, "the signature of another language", err, "for a file type other than jscript")
}

package registry_test

import (
	"archive/zip"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/formats/registry"
	"chancery/test/kit/expect"
)

func open(t *testing.T, name, content string) *os.File {
	t.Helper()

	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}

	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })

	return f
}

func archive(t *testing.T, names ...string) string {
	t.Helper()

	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for _, name := range names {
		if _, err := z.Create(name); err != nil {
			t.Fatal(err)
		}
	}

	if err := z.Close(); err != nil {
		t.Fatal(err)
	}

	return b.String()
}

const (
	compound = "\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1"
	module   = "\x7fELF module\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00\x00~Module signature appended~\n"
)

// A file's name says in which format its readers look for a signature, whatever its content is.
func TestToSign(t *testing.T) {
	for name, c := range map[string]struct{ content, format string }{
		"a.pdf": {"%PDF-1.4", "pdf"}, "line.pdf": {"\n%PDF-1.4", "pdf"}, "mark.PDF": {"\ufeff%PDF-1.4", "pdf"},
		"report.txt": {"%PDF-1.4", "pdf"},
		"a.jar":      {"PK\x03\x04", "jar"}, "started.jar": {"#!/bin/sh\nPK\x03\x04", "jar"}, "a.war": {"", "jar"},
		"a.zip":     {"PK\x03\x04", "cms"},
		"setup.msi": {"<html>", "msi"}, "setup.exe": {"<html>", "pe"}, "a.cab": {"ISc(", "cab"}, "old.doc": {compound, "cms"},
		"types.ps1xml": {"<Types/>", "powershell"}, "a.ko.xz": {"\xfd7zXZ", "kmod"}, "a.ko": {"\x7fELF", "kmod"},
		"a.xz": {"\xfd7zXZ", "cms"}, "nameless": {module, "kmod"},
		"order.xml": {"<?xml version=\"1.0\"?><a/>", "cms"}, "a.rpm": {"", "rpm"}, "a.deb": {"", "deb"},
		"letter.docx": {"PK\x03\x04", "cms"}, "notes": {"notes", "cms"},
		"app.msix": {"<html>", "msix"}, "app.appxbundle": {"", "msixbundle"}, "a.nupkg": {"", "nuget"},
		"android.apk": {"<html>", "apk"}, "alpine.apk": {"\x1f\x8b\x08", "cms"},
	} {
		if of, err := registry.ToSign(open(t, name, c.content)); err != nil || of.Name() != c.format {
			t.Errorf("%s: %v, want %s (%v)", name, of, c.format, err)
		}
	}
}

// Without its name a file is known by its content, or not at all: then it is not treated as a generic file.
func TestNameless(t *testing.T) {
	code, release := []string{"pe", "msi", "powershell", "jar", "pdf", "cms"}, "Origin: Example\nSuite: stable\nSHA256:\n"
	msi, err := os.ReadFile("../authenticode/testdata/hello.msi")
	if err != nil {
		t.Fatal(err)
	}

	for what, c := range map[string]struct {
		content string
		signs   []string
		format  string // "": it cannot be determined
	}{
		"PDF": {"%PDF-1.4", code, "pdf"}, "JAR": {archive(t, "a.txt", "META-INF/MANIFEST.MF"), code, "jar"},
		"ZIP":       {archive(t, "a.txt"), code, "cms"},
		"Android":   {archive(t, "AndroidManifest.xml", "META-INF/MANIFEST.MF"), code, "cms"},
		"installer": {string(msi), code, "msi"}, "script": {"Write-Output 1\r\n", code, ""},
		"wide script":          {"\xff\xfe#\x00R\x00e\x00q\x00u\x00i\x00r\x00e\x00s\x00 \x00-\x00V\x00", code, ""},
		"script, document key": {"Write-Output 1\r\n", []string{"pdf", "cms"}, "cms"},
		"text":                 {"what is new\n", code, "cms"}, "names": {"Jean-Paul and Set-up wrote:\n", code, "cms"},
		"shell": {"#!/bin/sh\nx=$1\n", code, "cms"}, "PHP": {"<?php\n$a = 1;\n", code, "cms"},
		"function":    {"# (c) 2026\nfunction Get-Price([int] $n) {\n", code, ""},
		"module data": {"@{\n  ModuleVersion = '1.0'\n}\n", code, ""},
		"octets":      {"\x00\x01\x02", code, "cms"}, "module": {"\x7fELF", []string{"digest", "kmod"}, "kmod"},
		"program":               {"\x7fELF\x02\x01", code, "cms"},
		"Release":               {release, []string{"rpm", "deb", "inrelease", "openpgp"}, "inrelease"},
		"Release, document key": {release, []string{"cms"}, "cms"},
	} {
		of, err := registry.Nameless(open(t, "file", c.content), c.signs)
		if c.format == "" && !errors.Is(err, registry.ErrNameless) || c.format != "" && (err != nil || of.Name() != c.format) {
			t.Errorf("%s: %v, %v; want %q", what, of, err, c.format)
		}
	}
}

// These names are shared with files that must keep their detached signatures.
func TestContentDecidesWhereNamesAreShared(t *testing.T) {
	const zip, control = "PK\x03\x04", "Format: 1.0\nSource: hello\n"
	for _, c := range []struct{ name, content, format string }{
		{"a.MSIX", zip, "msix"},
		{"a.appxbundle", zip, "msixbundle"},
		{"a.nupkg", zip, "nuget"},
		{"android.apk", zip, "apk"},
		{"alpine.apk", "\x1f\x8b", "cms"},
		{"a.vbs", "", "vbscript"},
		{"a.wsf", "<?xml version=\"1.0\"?><job/>", "wsf"},
		{"debian.dsc", control, "dsc"},
		{"signed.dsc", "-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n\n" + control, "dsc"},
		{"firmware.dsc", "[Defines]\n", "cms"},
		{"debian.changes", control, "changes"},
		{"suse.changes", "------\n", "cms"},
		{"macros.xlsm", zip, "cms"},
	} {
		of, err := registry.ToSign(open(t, c.name, c.content))
		expect.Outcome(t, "ToSign", err, "")
		expect.Equal(t, "the format of "+c.name, of.Name(), c.format)
		expect.Equal(t, "ImpliesEmbedded("+c.name+")", registry.ImpliesEmbedded(c.name), true)
	}
}

func TestProgramsUnderSharedNames(t *testing.T) {
	program := "MZ" + strings.Repeat("\x00", 58) + "\x40\x00\x00\x00PE\x00\x00"
	for _, name := range []string{"a.pyd", "a.node", "a.SCR", "a.cpl", "a.drv", "a.winmd"} {
		expect.Equal(t, "Embeds of the program "+name, registry.Embeds(open(t, name, program)), true)
		expect.Equal(t, "Embeds of the ELF file "+name, registry.Embeds(open(t, name, "\x7fELF")), false)
		expect.Equal(t, "MayEmbed("+name+")", registry.MayEmbed(name), true)

		// That would change what is said and refused when one such file is signed.
		expect.Equal(t, "ImpliesEmbedded("+name+")", registry.ImpliesEmbedded(name), false)
	}
}

func TestKeyWithoutTheFormatSignsDetached(t *testing.T) {
	for name, want := range map[string]string{"a.vbs": "cms", "a.ps1": "powershell"} {
		of, err := registry.ToSignAmong(open(t, name, ""), []string{"pdf", "cms"})
		expect.Outcome(t, "ToSignAmong", err, "")
		expect.Equal(t, "the format of "+name, of.Name(), want)
	}
}

func TestJScriptMustBeAskedFor(t *testing.T) {
	for _, c := range []struct {
		content, detected string
		hint              bool
	}{
		{"console.log(1)", "cms", false},
		{"WScript.Echo(1)", "cms", true},
		{"x\r\n// SIG // End signature block\r\n", "jscript", true},
	} {
		f := open(t, "a.js", c.content)
		toSign, err := registry.ToSign(f)
		expect.Outcome(t, "ToSign", err, "")
		detected, err := registry.Detect(f)
		expect.Outcome(t, "Detect", err, "")

		expect.Equal(t, "the formats of "+c.content, []string{toSign.Name(), detected.Name()}, []string{"cms", c.detected})
		expect.Equal(t, "whether there is a hint for "+c.content, registry.Hint(f) != "", c.hint)
	}
}

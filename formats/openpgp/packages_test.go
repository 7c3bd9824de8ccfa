package openpgp_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/openpgp"
)

// apt itself accepts the index of a repository, and refuses a changed one.
func TestApt(t *testing.T) {
	s := signers()["P-256"]
	repository, dir := t.TempDir(), t.TempDir()
	release := fmt.Sprintf("Origin: Example\nDate: %s\nSHA256:\n %x 0 Packages\n",
		time.Now().UTC().Format(time.RFC1123), sha256.Sum256(nil))
	signed := signFile(t, s, openpgp.InRelease{}, write(t, "Release", []byte(release)), formats.Options{})
	source := fmt.Sprintf("deb [signed-by=%s] file:%s ./\n", write(t, "key.asc", s.certificate), repository)

	for name, text := range map[string]string{"Packages": "", "InRelease": string(signed)} {
		if err := os.WriteFile(filepath.Join(repository, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	// Nothing of the machine's own apt: neither its sources nor what it runs after an update.
	t.Setenv("APT_CONFIG", write(t,
		"apt.conf", fmt.Appendf(nil, `Dir::State %q; Dir::Cache %q; Dir::Etc::Parts "/dev/null"; Dir::Etc::Main "/dev/null";
Dir::Etc::SourceList %q; Dir::Etc::SourceParts "/dev/null"; APT::Sandbox::User "root"; APT::Update::Error-Mode "any";`,
			dir, dir, write(t, "sources.list", []byte(source)))))

	update := func() (string, error) { return foreign(t, "apt", "apt-get", "update") }
	out, err := update()
	must(t, out, err)
	if err := os.WriteFile(filepath.Join(repository, "InRelease"), bytes.Replace(signed, []byte("Example"), []byte("Examples"), 1),
		0o644); err != nil {
		t.Fatal(err)
	}

	// gpgv; sqv of Debian 13
	if out, err := update(); err == nil || !strings.Contains(out, "BADSIG") && !strings.Contains(out, "manipulated") {
		t.Errorf("apt takes a changed list: %v %s", err, out)
	}
}

// buildDeb makes a package of one file.
func buildDeb(t *testing.T) string {
	t.Helper()

	dir := t.TempDir()
	for name, text := range map[string]string{
		"DEBIAN/control":        "Package: hello\nVersion: 1\nArchitecture: all\nMaintainer: E <e@example.org>\nDescription: x\n",
		"usr/share/hello/hello": "hello\n",
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	path := filepath.Join(t.TempDir(), "hello.deb")
	out, err := foreign(t, "dpkg", "dpkg-deb", "--build", "--root-owner-group", dir, path)
	must(t, out, err)
	return path
}

// debsig runs debsig-verify with a policy that trusts the signer for a role.
func debsig(t *testing.T, s *signer, role, path string) (string, error) {
	t.Helper()

	f := s.key.Fingerprint()
	id, root := fmt.Sprintf("%X", f[12:]), t.TempDir()
	policies, keys := filepath.Join(root, "policies", id), filepath.Join(root, "keyrings", id)
	for _, dir := range []string{policies, keys} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}

	out, err := foreign(t, "gnupg", "gpg", "--homedir", t.TempDir(), "--batch", "-o", filepath.Join(keys, "key.pgp"),
		"--dearmor", write(t, "key.asc", s.certificate))
	must(t, out, err)

	policy := fmt.Sprintf(`<?xml version="1.0"?>
<!DOCTYPE Policy SYSTEM "https://www.debian.org/debsig/1.0/policy.dtd">
<Policy xmlns="https://www.debian.org/debsig/1.0/">
<Origin Name="e" id="%s" Description="e"/>
<Selection><Required Type="origin" File="key.pgp" id="%s"/></Selection>
<Verification><Required Type="%s" File="key.pgp" id="%s"/></Verification>
</Policy>`, id, id, role, id)
	if err := os.WriteFile(filepath.Join(policies, "e.pol"), []byte(policy), 0o644); err != nil {
		t.Fatal(err)
	}

	return foreign(t, "debsig-verify", "debsig-verify", "-v", "--policies-dir", filepath.Dir(policies),
		"--keyrings-dir", filepath.Dir(keys), path)
}

func TestDeb(t *testing.T) {
	unsigned := buildDeb(t)
	each(t, func(t *testing.T, s *signer) {
		once := write(t, "hello.deb", signFile(t, s, openpgp.Deb{}, unsigned, formats.Options{}))
		// Signing again replaces the signature, and another role adds one.
		signed := signFile(t, s, openpgp.Deb{}, once, formats.Options{Now: time.Now()})
		path := write(t, "hello.deb", signed)
		out, err := debsig(t, s, "origin", path)
		must(t, out, err)
		verified(t, s, openpgp.Deb{}, path, nil)
		out, err = foreign(t, "dpkg", "dpkg-deb", "--info", path)
		must(t, out, err)

		both := write(t, "hello.deb", signFile(t, s, openpgp.Deb{}, path, formats.Options{Fields: map[string]string{"role": "maint"}}))
		out, err = debsig(t, s, "maint", both)
		must(t, out, err)
		if all, err := (openpgp.Deb{}).Signatures(open(t, both), nil); err != nil || len(all) != 2 || all[1].Notes[0] != "signed as maint" {
			t.Errorf("two roles: %+v, %v", all, err)
		}

		data := bytes.Index(signed, []byte("data.tar")) + 70
		signed[data]++
		changed := write(t, "hello.deb", signed)
		if out, err := debsig(t, s, "origin", changed); err == nil {
			t.Errorf("debsig-verify takes a changed package: %s", out)
		}
		tampered(t, openpgp.Deb{}, changed, nil)
	})
}

// buildRPM makes a package of one file.
func buildRPM(t *testing.T) string {
	t.Helper()

	top := t.TempDir()
	spec := write(t, "hello.spec", []byte(`Name: hello
Version: 1
Release: 1
Summary: x
License: MIT
BuildArch: noarch
%description
x
%install
mkdir -p %{buildroot}/usr/share/hello
echo hello > %{buildroot}/usr/share/hello/hello
%files
/usr/share/hello/hello
`))

	out, err := foreign(t, "rpm", "rpmbuild", "-bb", "--define", "_topdir "+top, "--define", "_dbpath "+top+"/db", spec)
	must(t, out, err)
	return filepath.Join(top, "RPMS/noarch/hello-1-1.noarch.rpm")
}

// rpmkeys checks a package as rpm does, with a database that knows the signer alone. The rpm of
// Debian 12 knows no ECDSA: it checks the digests then, and gpg the signature over the header.
func rpmkeys(t *testing.T, s *signer, path string) (string, error) {
	t.Helper()

	db := t.TempDir()
	if _, ok := s.private.Public().(*ecdsa.PublicKey); !ok {
		out, err := foreign(t, "rpm", "rpmkeys", "--dbpath", db, "--import", write(t, "key.asc", s.certificate))
		must(t, out, err)
		return foreign(t, "rpm", "rpmkeys", "--dbpath", db, "-Kv", path)
	}
	if out, err := foreign(t, "rpm", "rpmkeys", "--dbpath", db, "-Kv", "--nosignature", path); err != nil {
		return out, err
	}

	text, err := foreign(t, "rpm", "rpm", "--dbpath", db, "-qp", "--nosignature", "--qf", "%{DSAHEADER:base64}", path)
	must(t, text, err)
	signature, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)) // it skips line breaks
	if err != nil {
		t.Fatal(err)
	}

	file, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	magic := []byte("\x8e\xad\xe8\x01")
	header := file[100+bytes.Index(file[100:], magic):]
	header = header[:16+16*binary.BigEndian.Uint32(header[8:])+binary.BigEndian.Uint32(header[12:])]
	return gpg(t, "--verify", write(t, "signature.sig", signature), write(t, "header", header))
}

func TestRPM(t *testing.T) {
	unsigned := buildRPM(t)
	each(t, func(t *testing.T, s *signer) {
		once := write(t, "hello.rpm", signFile(t, s, openpgp.RPM{}, unsigned, formats.Options{}))
		signed := signFile(t, s, openpgp.RPM{}, once, formats.Options{})
		path := write(t, "hello.rpm", signed)
		verified(t, s, openpgp.RPM{}, path, nil)
		out, err := rpmkeys(t, s, path)
		t.Log(must(t, out, err))

		for _, at := range []int{len(signed) - 9, bytes.LastIndex(signed, []byte("noarch"))} {
			changed := bytes.Clone(signed)
			changed[at]++
			path := write(t, "hello.rpm", changed)
			if out, err := rpmkeys(t, s, path); err == nil {
				t.Errorf("rpmkeys takes a changed package: %s", out)
			}
			tampered(t, openpgp.RPM{}, path, nil)
		}
	})
}

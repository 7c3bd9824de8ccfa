package appx_test

import (
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"io"
	"strings"
	"testing"

	"chancery/formats/appx"
	"chancery/formats/zipfile"
	"chancery/test/fake/packages"
	"chancery/test/kit/expect"
)

func TestPublisherIsTheSubjectAsWindowsWritesIt(t *testing.T) {
	name := pkix.Name{
		CommonName: `Code signing, key "a"`, Organization: []string{"R&D"}, Province: []string{"Bern"}, Country: []string{"CH"},
	}
	subject, err := asn1.Marshal(name.ToRDNSequence())
	expect.Outcome(t, "encoding the name", err, "")

	const mend = `write Publisher="CN=&quot;Code signing, key &quot;&quot;a&quot;&quot;&quot;, O=R&amp;D, S=Bern, C=CH" into`
	for publisher, reason := range map[string]string{
		`CN="Code signing, key ""a""", O=R&D, S=Bern, C=CH`:  "",
		`CN="Code signing, key ""a""", O=R&D, ST=Bern, C=CH`: mend,
		`C=CH, S=Bern, O=R&D, CN="Code signing, key ""a"""`:  mend,
	} {
		p, err := appx.Open(packages.Open(t, "a.msix", packages.MSIX(t, publisher)))
		if err != nil {
			t.Fatal(err)
		}
		_, err = p.NewDraft(crypto.SHA256, &x509.Certificate{RawSubject: subject})
		expect.Outcome(t, publisher, err, reason)
	}
}

// FuzzMetadata gives any text to each of the files that describe a package.
func TestAttributesAreBounded(t *testing.T) {
	files := packages.Files(t, packages.MSIX(t, "CN=Test"))
	for i, f := range files {
		files[i].Content = strings.Replace(f.Content, "<BlockMap", "<BlockMap"+strings.Repeat(` a=""`, 30_000), 1)
	}

	p, err := appx.Open(packages.Open(t, "a.msix", packages.ZIP(t, files...)))
	expect.Outcome(t, "Open", err, "")
	_, err = p.NewDraft(crypto.SHA256, nil)
	expect.Error(t, "NewDraft", err, "is too long")
}

func FuzzMetadata(f *testing.F) {
	good := packages.Files(f, packages.MSIX(f, "CN=Test", packages.File{Name: "a.exe", Content: "MZ"}))
	f.Add(good[1].Content, good[2].Content, good[3].Content)

	f.Fuzz(func(t *testing.T, manifest, blockMap, types string) {
		p, err := appx.Open(packages.Open(t, "a.msix", packages.ZIP(t, good[0], packages.File{Name: good[1].Name, Content: manifest},
			packages.File{Name: good[2].Name, Content: blockMap}, packages.File{Name: good[3].Name, Content: types})))
		if err != nil {
			t.Fatal(err)
		}

		_ = p.Rewrite(io.Discard, map[string]zipfile.Source{"a.exe": zipfile.Bytes([]byte("new"))})
		if d, err := p.NewDraft(crypto.SHA256, nil); err == nil {
			expect.Outcome(t, "Write", d.Write(io.Discard, nil), "")
		}
	})
}

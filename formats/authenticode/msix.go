package authenticode

import (
	"bytes"
	"crypto"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery/formats"
	"chancery/formats/appx"
	"chancery/formats/zipfile"
)

// app is an MSIX or APPX package, or a bundle of them. Its signature is a further file of the archive.
type app struct {
	*appx.Package
	draft *appx.Draft // after begin
}

func hasExtension(name string, extensions ...string) bool {
	return slices.Contains(extensions, strings.ToLower(filepath.Ext(name)))
}

func isMSIX(head []byte, name string) bool {
	return zipfile.Begins(head) && hasExtension(name, ".msix", ".appx")
}

func isBundle(head []byte, name string) bool {
	return zipfile.Begins(head) && hasExtension(name, ".msixbundle", ".appxbundle")
}

// appInfo is {0AC5DF4B-CE07-4DE2-B76E-23C839A09FD1}, AppxSip.dll.
func appInfo() []byte {
	return sipInfo(0x01010000, "\x4b\xdf\xc5\x0a\x07\xce\xe2\x4d\xb7\x6e\x23\xc8\x39\xa0\x9f\xd1")
}

// bundleInfo is {0F5F58B3-AADE-4B9A-A434-95742D92ECEB}, AppxSip.dll.
func bundleInfo() []byte {
	return sipInfo(0x01010000, "\xb3\x58\x5f\x0f\xde\xaa\x9a\x4b\xa4\x34\x95\x74\x2d\x92\xec\xeb")
}

func openMSIX(f *os.File, _ int64) (subject, error)   { return openApp(f, false) }
func openBundle(f *os.File, _ int64) (subject, error) { return openApp(f, true) }

func openApp(f *os.File, bundle bool) (subject, error) {
	p, err := appx.Open(f)
	if err != nil {
		return nil, err
	}
	if p.IsBundle() != bundle {
		return nil, malformed("MSIX: a package has the format msix and a bundle the format msixbundle; this file is the other one")
	}
	return &app{Package: p}, nil
}

func (a *app) room() room { return roomForOne }

func (a *app) signatures() ([][]byte, error) {
	if !a.IsSigned() {
		return nil, nil
	}
	signature, err := a.Signature(maxSignature)
	return [][]byte{signature}, err
}

func (a *app) begin(o formats.Options, _ bool) (err error) {
	a.draft, err = a.NewDraft(o.Hash, o.Signer)
	return err
}

func (a *app) digest(h crypto.Hash) ([]byte, error) {
	if a.draft != nil {
		return a.draft.Digests(h)
	}
	return a.Digests(h)
}

func (a *app) embed(w io.Writer, signatures [][]byte) error { return a.draft.Write(w, signatures[0]) }

// fieldDigests has the list of digests in Base64. The statement's own digest is the hash of that list.
const fieldDigests = "digests"

func stateDigests(s *formats.Statement, digests []byte) {
	fields := map[string]string{fieldDigests: base64.StdEncoding.EncodeToString(digests)}
	maps.Copy(fields, s.Fields)
	s.Fields = fields
	s.Digest = sum(formats.Hashes[s.Hash], digests)
}

func statedDigests(s formats.Statement, h crypto.Hash) ([]byte, error) {
	digests, err := base64.StdEncoding.Strict().DecodeString(s.Fields[fieldDigests])
	if err != nil || !appx.IsDigests(digests, h) {
		return nil, fmt.Errorf("%w: field digests must be the list of a package's digests, in Base64", formats.ErrStatement)
	}
	if !bytes.Equal(sum(h, digests), s.Digest) {
		return nil, fmt.Errorf("%w: digest must be the hash of the field digests", formats.ErrStatement)
	}
	return digests, nil
}

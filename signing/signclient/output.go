package signclient

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery/formats"
	"chancery/formats/registry"
	"chancery/internal/safefile/userfile"
	"chancery/signing/release"
)

// outputOf describes the file that signing writes: the signed file, or the signature beside it.
func (s *session) outputOf(f *source, described release.File, t *target) userfile.Output {
	if described.Package != nil {
		return signedCopy(f, registry.ByName(described.Package.Format))
	}

	ending, alone := t.prepared.Detached()
	out := signedCopy(f, t.format)
	isNamed := f.out != "" && !s.options.many // among many files, --out is a folder, and f.out the file's own name in it

	if !alone {
		if !isNamed && t.format.Name() == "inrelease" && filepath.Base(out.Path) == "Release" { // apt requires both
			out.Path = filepath.Join(filepath.Dir(out.Path), "InRelease")
		}
		return out
	}

	out = userfile.Output{Path: out.Path, Kind: signatureKinds[t.format.Name()], Source: f.path}
	if !isNamed {
		out.Path += ending
	}

	// These signatures contain nothing of their file, so an earlier one may stay more readable than the file.
	hasNoContent := t.format.Name() == "cms" || t.format.Name() == "openpgp"
	if _, err := os.Stat(out.Path); err == nil && hasNoContent && !isSameFile(out.Path, f.path) {
		out.Source = ""
	}
	return out
}

// signedCopy describes a file with an embedded signature, or without a format an archive with signed content.
func signedCopy(f *source, format formats.Format) userfile.Output {
	path := cmp.Or(f.out, f.path)

	// Many formats are recognized only by a file's name, and --out may have any name.
	start := make([]byte, 4)
	n, _ := f.ReadAt(start, 0) // the file may be shorter
	isAlike := func(head []byte) bool {
		beginsAlike := n > 0 && bytes.HasPrefix(head, start[:n]) && strings.EqualFold(filepath.Ext(path), filepath.Ext(f.path))
		return beginsAlike || format != nil && format.Detect(head, filepath.Base(path))
	}

	kind := &userfile.Kind{Name: "a file like " + f.path, Matches: isAlike}
	return userfile.Output{Path: path, Kind: kind, Mode: f.opened.Mode().Perm(), Source: f.path, Original: f.opened}
}

// signatureKinds are the kinds of the files that formats write beside the signed file.
var signatureKinds = map[string]*userfile.Kind{
	"cms":          cmsFile,
	"cms-attached": cmsFile,
	"openpgp":      beginningWith("an OpenPGP signature", "-----BEGIN PGP SIGNATURE", "\x88", "\x89\x00", "\x89\x01", "\x89\x02", "\xc2"),
	"ssh":          beginningWith("an SSH signature", "-----BEGIN SSH SIGNATURE"),
	"xml":          beginningWith("an XML signature", "<ds:Signature "),
	"cose":         beginningWith("a COSE signature", "\xd2\x84"), // tag 18 and an array of 4 (RFC 9052 §4.2)
	"jws":          userfile.Matching("a JSON Web Signature", `^eyJ[\w-]*\.`),
	"dsse":         userfile.Matching("a DSSE envelope", `^\s*\{\s*"payload(Type)?"`),
	"sigstore":     userfile.Matching("a Sigstore bundle", `^\s*\{\s*"mediaType":\s*"application/vnd\.dev\.sigstore`),
}

// cmsFile is recognized by the content type id-signedData (RFC 5652 §5.1), which follows the first tag and length.
var cmsFile = &userfile.Kind{Name: "a CMS signature", Matches: func(head []byte) bool {
	const signedData = "\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02"
	return bytes.Contains(head[:min(len(head), 10+len(signedData))], []byte(signedData))
}}

func beginningWith(name string, prefixes ...string) *userfile.Kind {
	return &userfile.Kind{Name: name, Matches: func(head []byte) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return bytes.HasPrefix(head, []byte(prefix)) })
	}}
}

// checkExisting refuses a file that must not be replaced before anybody is asked for approval. The folder of a new file may not
// exist yet.
func checkExisting(out userfile.Output) error {
	if _, err := os.Lstat(out.Path); err != nil || out.Path == stdout {
		return nil
	}
	return out.Check()
}

package jar

import (
	"crypto"
	"encoding/base64"
	"fmt"
	"hash"
	"io"
	"path"
	"strings"

	"chancery/formats"
	"chancery/formats/zipfile"
)

// content is an archive with its manifest.
type content struct {
	*zipfile.Archive
	manifest *manifest
	signers  []*signer
}

// signer is a signature file with the CMS over it.
type signer struct{ file, block *zipfile.Entry }

const (
	maxManifest = 64 << 20 // bytes
	maxBlock    = 1 << 20
	maxSigners  = 16
)

// signatureFile identifies the files that belong to signatures, which no manifest lists, and what they are: "SF", or the kind
// of key.
func signatureFile(name string) (stem, kind string, ok bool) {
	base, ok := strings.CutPrefix(strings.ToUpper(name), metaInf)
	if !ok || strings.Contains(base, "/") {
		return "", "", false
	}
	switch kind = strings.TrimPrefix(path.Ext(base), "."); kind {
	case "SF", "RSA", "EC", "DSA":
		return strings.TrimSuffix(base, "."+kind), kind, true
	}
	return "", "", false
}

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: archive: "+format, append([]any{formats.ErrMalformed}, args...)...)
}

// checkMetaInf rejects names in META-INF that differ only in case, which Java ignores there. Other names are case-sensitive, and
// obfuscated programs have such pairs.
func checkMetaInf(a *zipfile.Archive) error {
	seen := map[string]bool{}
	for _, e := range a.Entries {
		upper := strings.ToUpper(e.Name)
		switch {
		case !strings.HasPrefix(upper, metaInf):
			continue
		case !strings.HasPrefix(e.Name, metaInf):
			return malformed("file %q must be in META-INF, spelled exactly like that", e.Name)
		case seen[upper]:
			return malformed("two files have the name %q", e.Name)
		}
		seen[upper] = true
	}

	return nil
}

func readContent(a *zipfile.Archive) (*content, error) {
	c := &content{Archive: a}
	files, blocks := map[string]*zipfile.Entry{}, map[string]*zipfile.Entry{}
	for _, e := range a.Entries {
		stem, kind, ok := signatureFile(e.Name)
		switch {
		case strings.HasPrefix(strings.ToUpper(e.Name), metaInf+"SIG-"):
			return nil, fmt.Errorf("%w: %s: Java treats SIG-* as signatures, which it does not read; rename it",
				formats.ErrUnsupported, e.Name)
		case strings.EqualFold(e.Name, manifestName):
			text, err := a.Read(e, maxManifest)
			if err != nil {
				return nil, err
			}
			if c.manifest, err = parseManifest(text); err != nil {
				return nil, err
			}
		case ok && kind == "SF":
			files[stem] = e
		case ok && blocks[stem] != nil:
			return nil, malformed("%s and %s sign the same signature file", blocks[stem].Name, e.Name)
		case ok:
			blocks[stem] = e
		}
	}

	for _, e := range a.Entries { // in their order
		if stem, _, _ := signatureFile(e.Name); files[stem] == e {
			if blocks[stem] == nil {
				return nil, malformed("%s has no matching signature block", e.Name)
			}
			c.signers = append(c.signers, &signer{e, blocks[stem]})
		}
	}

	for _, e := range a.Entries {
		if stem, _, _ := signatureFile(e.Name); blocks[stem] == e && files[stem] == nil {
			return nil, malformed("%s has the name of a signature, but no signature file; move it out of META-INF, or remove it", e.Name)
		}
	}

	if len(c.signers) > maxSigners || len(c.signers) > 0 && c.manifest == nil {
		return nil, malformed("it has %d signatures; at most %d are allowed, and only with a manifest", len(c.signers), maxSigners)
	}

	return c, nil
}

// signed identifies the files that must have a digest in the manifest.
func signed(e *zipfile.Entry) bool {
	_, _, ok := signatureFile(e.Name)
	return !ok && !strings.HasSuffix(e.Name, "/") && !strings.EqualFold(e.Name, manifestName)
}

// checkDigests checks a file against all digests in its section, and adds its digest by h if h is not 0.
func (c *content) checkDigests(e *zipfile.Entry, s *section, h crypto.Hash) error {
	if s.attributes["magic"] != "" {
		return fmt.Errorf("%w: manifest: %q has the attribute Magic, which requires a different hashing method",
			formats.ErrUnsupported, e.Name)
	}

	running := map[crypto.Hash]hash.Hash{}
	var all []io.Writer
	for known, name := range hashNames {
		if known == h || s.attributes[attributeOf(name)] != "" {
			running[known] = known.New()
			all = append(all, running[known])
		}
	}

	if len(all) == 0 {
		return fmt.Errorf("%w: %q has no digest in the manifest using SHA-256 or better", formats.ErrTampered, e.Name)
	}
	if err := c.Unpack(e, io.MultiWriter(all...)); err != nil {
		return err
	}

	for known, sum := range running {
		value := base64.StdEncoding.EncodeToString(sum.Sum(nil))
		switch stated := s.attributes[attributeOf(hashNames[known])]; {
		case stated == "":
			s.set(hashNames[known]+"-Digest", value)
		case stated != value:
			return fmt.Errorf("%w: %q does not match its digest in the manifest", formats.ErrTampered, e.Name)
		}
	}

	return nil
}

func attributeOf(hashName string) string { return strings.ToLower(hashName) + "-digest" }

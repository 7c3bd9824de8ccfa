package jar

import (
	"crypto"
	"encoding/base64"
	"fmt"
	"hash"
	"io"
	"path"
	"strings"

	"chancery/signing/artefact"
)

// content is an archive with its manifest.
type content struct {
	*archive
	manifest *manifest
	signers  []*signer
}

// signer is a signature file with the CMS over it.
type signer struct{ file, block *entry }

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

func readContent(a *archive) (*content, error) {
	c := &content{archive: a}
	files, blocks := map[string]*entry{}, map[string]*entry{}
	for _, e := range a.entries {
		stem, kind, ok := signatureFile(e.name)
		switch {
		case strings.HasPrefix(strings.ToUpper(e.name), metaInf+"SIG-"):
			return nil, fmt.Errorf("%w: %s: Java treats SIG-* as signatures, which it does not read; rename it",
				artefact.ErrUnsupported, e.name)
		case strings.EqualFold(e.name, manifestName):
			text, err := a.unpackInMemory(e, maxManifest)
			if err != nil {
				return nil, err
			}
			if c.manifest, err = parseManifest(text); err != nil {
				return nil, err
			}
		case ok && kind == "SF":
			files[stem] = e
		case ok && blocks[stem] != nil:
			return nil, malformed("%s and %s sign the same signature file", blocks[stem].name, e.name)
		case ok:
			blocks[stem] = e
		}
	}

	for _, e := range a.entries { // in their order
		if stem, _, _ := signatureFile(e.name); files[stem] == e {
			if blocks[stem] == nil {
				return nil, malformed("%s has no matching signature block", e.name)
			}
			c.signers = append(c.signers, &signer{e, blocks[stem]})
		}
	}

	if len(c.signers) != len(blocks) || len(c.signers) > maxSigners || len(blocks) > 0 && c.manifest == nil {
		return nil, malformed("%d signatures cover %d signature files, with at most %d and a manifest allowed",
			len(blocks), len(c.signers), maxSigners)
	}

	return c, nil
}

// signed identifies the files that must have a digest in the manifest.
func signed(e *entry) bool {
	_, _, ok := signatureFile(e.name)
	return !ok && !strings.HasSuffix(e.name, "/") && !strings.EqualFold(e.name, manifestName)
}

// checkDigests checks a file against all digests in its section, and adds its digest by h if h is not 0.
func (c *content) checkDigests(e *entry, s *section, h crypto.Hash) error {
	if s.attributes["magic"] != "" {
		return fmt.Errorf("%w: manifest: %q has the attribute Magic, which requires a different hashing method",
			artefact.ErrUnsupported, e.name)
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
		return fmt.Errorf("%w: %q has no digest in the manifest using SHA-256 or better", artefact.ErrTampered, e.name)
	}
	if err := c.unpack(e, io.MultiWriter(all...)); err != nil {
		return err
	}

	for known, sum := range running {
		value := base64.StdEncoding.EncodeToString(sum.Sum(nil))
		switch stated := s.attributes[attributeOf(hashNames[known])]; {
		case stated == "":
			s.set(hashNames[known]+"-Digest", value)
		case stated != value:
			return fmt.Errorf("%w: %q does not match its digest in the manifest", artefact.ErrTampered, e.name)
		}
	}

	return nil
}

func attributeOf(hashName string) string { return strings.ToLower(hashName) + "-digest" }

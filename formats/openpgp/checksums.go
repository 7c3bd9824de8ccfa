package openpgp

import (
	"crypto"
	_ "crypto/md5" // control files still list these, beside SHA-256
	_ "crypto/sha1"
	_ "crypto/sha512"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"chancery/formats"
)

// checksumFields are the fields that list files. Each line has a checksum, a size and, last, a name (deb-changes(5)).
var checksumFields = map[string]crypto.Hash{
	"files":            crypto.MD5,
	"checksums-md5":    crypto.MD5,
	"checksums-sha1":   crypto.SHA1,
	"checksums-sha256": crypto.SHA256,
	"checksums-sha512": crypto.SHA512,
}

// listing is a line of such a field.
type listing struct {
	line  int
	hash  crypto.Hash
	words []string
}

func (l listing) name() string { return l.words[len(l.words)-1] }

func (c *control) listings() ([]listing, error) {
	var all []listing
	var h crypto.Hash
	for i, line := range c.lines {
		if !strings.HasPrefix(line, " ") && !strings.HasPrefix(line, "\t") {
			field, _, _ := strings.Cut(line, ":")
			h = checksumFields[strings.ToLower(field)]
			continue
		}

		l := listing{i, h, strings.Fields(line)}
		if h == 0 || len(l.words) == 0 {
			continue
		}
		if len(l.words) < 3 || !filepath.IsLocal(l.name()) || strings.ContainsAny(l.name(), `/\`) {
			return nil, fmt.Errorf("%w: line %.200q does not list a checksum, a size and a file's name", formats.ErrMalformed, line)
		}
		all = append(all, l)
	}

	return all, nil
}

// outdated returns the lines that do not match the files in a folder, corrected. Only files that match the filter are read, and missing
// files are skipped: an upload is often signed somewhere other than where it was built.
func (c *control) outdated(folder string, filter func(name string) bool) ([]listing, error) {
	all, err := c.listings()
	if err != nil {
		return nil, err
	}

	var corrected []listing
	for _, l := range all {
		if !filter(l.name()) {
			continue
		}

		sum, size, err := checksum(filepath.Join(folder, l.name()), l.hash)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}

		if !strings.EqualFold(l.words[0], sum) || l.words[1] != size {
			l.words = slices.Concat([]string{sum, size}, l.words[2:])
			corrected = append(corrected, l)
		}
	}

	return corrected, nil
}

// checksum returns a file's checksum and size as control files write them.
func checksum(path string, h crypto.Hash) (sum, size string, err error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // a pipe would never end
		return "", "", fmt.Errorf("%s is not a regular file", path)
	}

	f, err := os.Open(path)
	if err != nil {
		return "", "", err
	}
	defer f.Close()

	running := h.New()
	n, err := io.Copy(running, f)
	return hex.EncodeToString(running.Sum(nil)), strconv.FormatInt(n, 10), err
}

// changesWhenSigned reports whether a listed file is signed before the file that lists it.
func changesWhenSigned(name string) bool {
	return strings.HasSuffix(name, "."+DSC.Name()) || strings.HasSuffix(name, "."+BuildInfo.Name())
}

// checkListed refuses a text that does not match the files in its folder: an archive would reject the upload.
func (c *control) checkListed(folder string) error {
	wrong, err := c.outdated(folder, func(string) bool { return true })
	if err != nil {
		return err
	}
	if len(wrong) == 0 {
		return nil
	}

	remedy := "build the package again"
	if changesWhenSigned(wrong[0].name()) {
		remedy = "signing changes that file, so name both in one call, which corrects the list"
	}
	return fmt.Errorf("%w: %.200q beside it does not have the listed size and checksum; %s",
		formats.ErrUnsupported, wrong[0].name(), remedy)
}

// RefreshChanges returns a .changes or .buildinfo with the sizes and checksums of the .dsc and .buildinfo beside it brought up to
// date. If they are, it returns the file as it is. Otherwise the result has no signature, since none would fit any more.
func RefreshChanges(changesPath string) ([]byte, error) {
	f, err := os.Open(changesPath)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	text, err := readControl(f)
	if err != nil {
		return nil, err
	}
	corrected, err := text.outdated(filepath.Dir(changesPath), changesWhenSigned)
	if err != nil {
		return nil, err
	}
	if len(corrected) == 0 {
		return text.raw, nil
	}

	for _, l := range corrected {
		text.lines[l.line] = " " + strings.Join(l.words, " ")
	}
	return []byte(strings.Join(text.lines, "\n") + "\n"), nil
}

package openpgp

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"

	"chancery/formats"
)

// An ar archive is a magic and members, each a header of 60 bytes and its data, padded to an even length (deb(5)).
const (
	arMagic    = "!<arch>\n"
	arHead     = 60
	maxMembers = 16
)

// member is one file in an archive.
type member struct {
	name     string
	header   []byte
	from, to int64 // of its data, in the archive
}

func arHeader(name string, seconds int64, size int) []byte {
	return fmt.Appendf(nil, "%-16s%-12d%-6d%-6d%-8s%-10d`\n", name, seconds, 0, 0, "100644", size)
}

func writeMember(w io.Writer, header []byte, data *io.SectionReader) error {
	if _, err := w.Write(header); err != nil {
		return err
	}
	n, err := io.Copy(w, data)
	if err == nil && n%2 == 1 {
		_, err = io.WriteString(w, "\n")
	}
	return err
}

func writeMembers(w io.Writer, f *os.File, all []member) error {
	for _, m := range all {
		if _, err := io.Copy(w, section(f, m.from, m.to)); err != nil {
			return err
		}
	}
	return nil
}

// debMembers are the three members that make a package, in the order in which they are signed.
var debMembers = []*regexp.Regexp{
	regexp.MustCompile(`^debian-binary$`),
	regexp.MustCompile(`^control\.tar(\.gz|\.xz|\.zst)?$`),
	regexp.MustCompile(`^data\.tar(\.gz|\.xz|\.zst|\.bz2|\.lzma)?$`),
}

// readDeb finds the members of a package. dpkg and debsig-verify each look for them differently, so an archive is accepted
// only if both find the same: the three in order, then members that begin with "_", each name once.
func readDeb(f *os.File, size int64) ([]member, error) {
	magic := make([]byte, len(arMagic))
	if _, err := f.ReadAt(magic, 0); err != nil || string(magic) != arMagic {
		return nil, fmt.Errorf("%w: not a Debian package: it does not begin with \"!<arch>\"", formats.ErrMalformed)
	}

	var all []member
	seen := map[string]bool{}
	for at := int64(len(arMagic)); at < size; {
		m, err := readMember(f, at, size)
		if err != nil {
			return nil, err
		}

		switch n := len(all); {
		case n == maxMembers:
			return nil, fmt.Errorf("%w: the package has more than %d members", formats.ErrMalformed, maxMembers)
		case n < len(debMembers) && !debMembers[n].MatchString(m.name):
			return nil, fmt.Errorf(
				"%w: member %d of the package is %q; debian-binary, control.tar and data.tar must come first, in this order",
				formats.ErrMalformed, n+1, m.name)
		case n >= len(debMembers) && (!strings.HasPrefix(m.name, "_") || seen[m.name]):
			return nil, fmt.Errorf("%w: member %q after data.tar; only signatures may follow, each name once",
				formats.ErrMalformed, m.name)
		}

		seen[m.name] = true
		all = append(all, m)
		at = m.to + (m.to-m.from)%2
	}

	if len(all) < len(debMembers) {
		return nil, fmt.Errorf("%w: the package ends after %d members; debian-binary, control.tar and data.tar are needed",
			formats.ErrMalformed, len(all))
	}

	return all, nil
}

func readMember(f *os.File, at, size int64) (member, error) {
	h := make([]byte, arHead)
	if _, err := f.ReadAt(h, at); err != nil || !bytes.HasSuffix(h, []byte("`\n")) {
		return member{}, fmt.Errorf("%w: no member of an ar archive at byte %d", formats.ErrMalformed, at)
	}

	n, err := strconv.ParseUint(strings.TrimRight(string(h[48:58]), " "), 10, 63)
	m := member{
		name:   strings.TrimSuffix(strings.TrimRight(string(h[:16]), " "), "/"),
		header: h,
		from:   at + arHead,
		to:     at + arHead + int64(n),
	}
	if err != nil || m.to > size {
		return member{}, fmt.Errorf("%w: member %q of the package is longer than the file", formats.ErrMalformed, m.name)
	}

	return m, nil
}

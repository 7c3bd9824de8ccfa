package openpgp

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"

	"chancery/formats"
	"chancery/internal/pgptrailer"
)

// InRelease signs a text so that it stays readable, with the signature below it (RFC 9580 §7), as apt requires for a
// repository index.
type InRelease struct{}

// Name returns "inrelease".
func (InRelease) Name() string { return "inrelease" }

const (
	cleartextBegin = "-----BEGIN PGP SIGNED MESSAGE-----"
	blockBegin     = armorBegin + signatureBlock + "-----"
)

// Detect recognizes the index of an apt repository by its name, and signed texts by their first line.
func (InRelease) Detect(head []byte, name string) bool {
	return name == "Release" || name == "InRelease" || bytes.HasPrefix(head, []byte(cleartextBegin))
}

// IsRelease reports whether a text begins as the Release of an apt repository does: it describes the release and lists files
// by their hashes (deb-repository of Debian's wiki, "Release files").
func IsRelease(head []byte) bool {
	has := func(field string) bool {
		return bytes.HasPrefix(head, []byte(field)) || bytes.Contains(head, []byte("\n"+field))
	}
	return (has("Suite: ") || has("Codename: ")) && (has("SHA256:") || has("MD5Sum:") || has("SHA512:"))
}

// maxLine bounds a line, in bytes: gpg truncates lines that are a little longer.
const maxLine = 16 << 10

// eachLine gives the lines of a text without their endings. It accepts only text that all programs read the same way: without
// control characters, which some take for the end of a line or of the text.
func eachLine(r io.Reader, do func(line []byte) error) error {
	lines := bufio.NewReaderSize(r, maxLine)
	for n := 1; ; n++ {
		line, err := lines.ReadSlice('\n')
		if err == io.EOF && len(line) == 0 {
			return nil
		}
		if err == bufio.ErrBufferFull {
			return fmt.Errorf("%w: line %d has more than %d bytes, which gpg does not read; break it, or use the format openpgp",
				formats.ErrMalformed, n, maxLine)
		}
		if err != nil && err != io.EOF {
			return err
		}

		line = bytes.TrimSuffix(bytes.TrimSuffix(line, []byte("\n")), []byte("\r"))
		for _, c := range line {
			if c < ' ' && c != '\t' || c == 0x7f {
				return fmt.Errorf(
					"%w: line %d has the control character 0x%02x; signed texts may contain only tabs; "+
						"use the format openpgp for other files",
					formats.ErrMalformed, n, c)
			}
		}

		if err := do(line); err != nil {
			return err
		}
	}
}

// canonical writes the lines that it gets as they are hashed (§7.2): without trailing white space, and with CR LF between
// them.
type canonical struct {
	w    io.Writer
	next bool
}

func (c *canonical) line(line []byte) error {
	if c.next {
		if _, err := io.WriteString(c.w, "\r\n"); err != nil {
			return err
		}
	}
	c.next = true
	_, err := c.w.Write(bytes.TrimRight(line, " \t"))
	return err
}

// preparedCleartext is a text that gets its signature below it.
type preparedCleartext struct {
	prepared
	eachLine func(do func(line []byte) error) error
}

// Prepare hashes the lines of a text.
func (i InRelease) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	of, err := checkOptions(o, i.Name())
	if err != nil {
		return nil, err
	}
	if o.Detached {
		return nil, fmt.Errorf("%w: inrelease embeds the signature in the text; for Release.gpg use the format openpgp",
			formats.ErrUnsupported)
	}

	size, err := sizeOf(f)
	if err != nil {
		return nil, err
	}

	h := newHashing(of)
	text := canonical{w: h.signed}
	err = eachLine(io.TeeReader(section(f, 0, size), h.whole), func(line []byte) error {
		if !text.next && string(line) == cleartextBegin {
			return fmt.Errorf("%w: the text is already signed; sign the original, such as Release",
				formats.ErrUnsupported)
		}
		return text.line(line)
	})
	if err != nil {
		return nil, err
	}

	s, err := h.statement(i.Name(), size)
	lines := func(do func(line []byte) error) error { return eachLine(section(f, 0, size), do) }
	return &preparedCleartext{prepared{file: f, statement: s, kind: pgptrailer.Text}, lines}, err
}

// Frame returns a signature over text.
func (i InRelease) Frame(s formats.Statement) (formats.Frame, error) {
	return frame(s, i.Name(), pgptrailer.Text)
}

func (p *preparedCleartext) Embed(w io.Writer, signature []byte) error {
	if err := p.check(signature); err != nil {
		return err
	}

	out := bufio.NewWriter(w)
	fmt.Fprintf(out, "%s\nHash: %s\n\n", cleartextBegin, strings.ToUpper(p.statement.Hash))

	err := p.eachLine(func(line []byte) error {
		if bytes.HasPrefix(line, []byte("-")) { // §7.1: so that no line looks like the end
			out.WriteString("- ")
		}
		out.Write(line)
		return out.WriteByte('\n')
	})
	if err != nil {
		return err
	}

	out.Write(armored(signatureBlock, signature))
	return out.Flush()
}

func (p *preparedCleartext) Detached() (string, bool) { return "", false }

// Signatures accepts a file that is one signed text and nothing else: what surrounds it is not signed, and has been mistaken
// for signed content in the past.
func (InRelease) Signatures(f *os.File, detached []byte) ([]formats.Signature, error) {
	size, err := sizeOf(f)
	if err != nil {
		return nil, err
	}
	if len(detached) > 0 {
		return nil, fmt.Errorf("%w: inrelease embeds the signature in the text; for Release.gpg use the format openpgp",
			formats.ErrUnsupported)
	}

	var block bytes.Buffer
	if err := readCleartext(section(f, 0, size), func([]byte) error { return nil }, &block); err != nil {
		return nil, err
	}

	found, err := readSignatures(block.Bytes())
	if err != nil {
		return nil, err
	}

	return checkSignatures(found, pgptrailer.Text, func(w io.Writer) error {
		signed := canonical{w: w}
		return readCleartext(section(f, 0, size), signed.line, io.Discard)
	})
}

// readCleartext splits a signed text into its lines and its signature.
func readCleartext(r io.Reader, text func(line []byte) error, signature io.Writer) error {
	const (
		begin = iota
		headers
		lines
		end
	)

	at, size := begin, 0
	err := eachLine(r, func(line []byte) error {
		switch {
		case at == begin && string(line) == cleartextBegin:
			at = headers
		case at == begin:
			return fmt.Errorf("%w: its first line is not %q", formats.ErrUnsigned, cleartextBegin)
		case at == headers && len(line) == 0:
			at = lines
		case at == headers && !bytes.HasPrefix(line, []byte("Hash: ")): // §7: no other is allowed
			return fmt.Errorf("%w: %q between the first line and the empty one; only \"Hash: \" may appear there",
				formats.ErrMalformed, line)
		case at == lines && string(line) == blockBegin:
			at = end
		case at == lines && bytes.HasPrefix(line, []byte("-")) && !bytes.HasPrefix(line, []byte("- ")):
			return fmt.Errorf("%w: a line of the signed text begins with \"-\"; \"- -\" is expected (RFC 9580 §7.1)", formats.ErrMalformed)
		case at == lines:
			return text(bytes.TrimPrefix(line, []byte("- ")))
		}

		if at != end {
			return nil
		}
		if size += len(line) + 1; size > maxSigned {
			return fmt.Errorf("%w: the signature below the text has more than %d bytes", formats.ErrMalformed, maxSigned)
		}

		_, err := fmt.Fprintf(signature, "%s\n", line)
		return err
	})
	if err == nil && at != end {
		return fmt.Errorf("%w: no %q below the text", formats.ErrMalformed, blockBegin)
	}

	return err
}

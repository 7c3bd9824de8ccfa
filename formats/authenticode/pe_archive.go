package authenticode

import (
	"bytes"
	"encoding/asn1"
	"fmt"
	"math"

	"chancery/formats"
	"chancery/formats/cms"
)

// Launchers such as launch4j, and self-extracting archives, are programs that end with a ZIP archive. The certificate table must end
// the file, but so must the archive's comment, or "java -jar" does not find the archive (find_positions in OpenJDK's
// libjli/parse_manifest.c). So the comment is extended over the table. Its length is signed, so the table is padded to a fixed size.

const (
	// The end of central directory record (APPNOTE §4.3.16).
	zipEndSignature    = "PK\x05\x06"
	zipEndSize         = 22
	atZipCommentLength = 20

	// paddedTableSize leaves room for several signatures with their timestamps, in a comment of at most 64 KiB.
	paddedTableSize = 48 << 10
	// minPadding is the shortest padding whose length takes two bytes in DER, as the length of every element around it does.
	minPadding = 256
)

// oidPadding is the unsigned attribute that osslsigncode writes for -addUnauthenticatedBlob. Windows accepts data there, whereas with
// EnableCertPaddingCheck it rejects extra bytes after a signature (MS13-098).
var oidPadding = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 42921, 1, 2, 1}

// findArchive returns the position of the end record of an archive that follows the sections and whose comment ends the file, or 0.
// So a program that another tool has signed without extending the comment stays as it is, whether that signature stays or not.
func (p *image) findArchive() (int64, error) {
	from := max(p.sectionsEnd, p.end-zipEndSize-math.MaxUint16)
	if from >= p.end {
		return 0, nil
	}

	tail := make([]byte, p.end-from)
	if _, err := p.f.ReadAt(tail, from); err != nil {
		return 0, err
	}

	record := bytes.LastIndex(tail, []byte(zipEndSignature))
	if record < 0 || len(tail)-record < zipEndSize {
		return 0, nil
	}

	at := from + int64(record)
	if commentEnd := at + zipEndSize + int64(le.Uint16(tail[record+atZipCommentLength:])); commentEnd != p.size {
		return 0, nil
	}
	return at, nil
}

// keepArchiveReadable plans the new length of the comment, if the program ends with an archive. shared says that signatures of others
// stay, so that nothing which they cover may change.
func (p *image) keepArchiveReadable(shared bool) error {
	at, err := p.findArchive()
	if err != nil || at == 0 {
		return err
	}

	if shared && p.size-p.end != paddedTableSize {
		return formats.SignedByOther("", "a further signature would hide the ZIP or JAR archive at the end of the program")
	}

	length := alignTable(p.end) + paddedTableSize - (at + zipEndSize)
	if length > math.MaxUint16 {
		return fmt.Errorf("%w: the program ends with a ZIP or JAR archive whose comment leaves no room for a signature; "+
			"shorten the comment to 15 KiB", formats.ErrUnsupported)
	}

	p.commentLengthAt = at + atZipCommentLength
	p.commentLength = le.AppendUint16(nil, uint16(length))
	return nil
}

// pad returns a signature that is enlarged to a size in bytes.
func pad(signature []byte, size int) ([]byte, error) {
	outline, err := cms.ReadOutline(signature)
	if err != nil {
		return nil, err
	}

	missing := size - len(outline.With(oidPadding, [][]byte{padding(minPadding)}))
	if missing < 0 {
		return nil, fmt.Errorf("%w: a program that ends with a ZIP or JAR archive has room for %d KiB of signatures, and these need more",
			formats.ErrUnsupported, paddedTableSize>>10)
	}
	return outline.With(oidPadding, [][]byte{padding(minPadding + missing)}), nil
}

// padding returns a UTF8String of n spaces, where n is from 256 to 65,535.
func padding(n int) []byte {
	header := []byte{asn1.TagUTF8String, 0x82, byte(n >> 8), byte(n)}
	return append(header, bytes.Repeat([]byte(" "), n)...)
}

// withoutPadding removes what [pad] has added. Other data in that attribute stay, so that a verifier warns of them.
func withoutPadding(signature []byte) []byte {
	outline, err := cms.ReadOutline(signature)
	if err != nil {
		return signature // the caller reads it again, and reports the error
	}

	const headerSize = 4
	values, err := outline.Take(oidPadding)
	if err != nil || len(values) != 1 || !bytes.Equal(values[0], padding(max(0, len(values[0])-headerSize))) {
		return signature
	}
	return outline.Bytes()
}

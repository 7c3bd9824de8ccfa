package authenticode

import (
	"bytes"
	"io"
	"os"
)

// headSize is how much of a program is searched for its headers.
const headSize = 4096

// HasTraceOfSignature reports whether a program or a JScript shows that it was signed, even if its signature can no longer be read.
func HasTraceOfSignature(f *os.File) bool {
	isJScript := hasExtension(f.Name(), ".js")
	limit := int64(headSize)
	if isJScript {
		limit = maxScript // a longer one cannot be signed
	}

	head, err := io.ReadAll(io.NewSectionReader(f, 0, limit))
	if err != nil {
		return false
	}

	if isJScript {
		narrow := bytes.ReplaceAll(head, []byte{0}, nil) // the text may be in UTF-16
		return bytes.Contains(narrow, []byte("\n"+jScript.first))
	}
	return namesCertificateTable(head)
}

// namesCertificateTable reports whether the beginning of a file belongs to a program whose directory has an entry for signatures.
func namesCertificateTable(head []byte) bool {
	if !isPE(head, "") {
		return false
	}

	at := int64(le.Uint32(head[0x3c:])) + coffHeader
	optional := head[min(at, int64(len(head))):]
	entry, err := certificateEntry(optional)
	return err == nil && le.Uint64(optional[entry:]) != 0
}

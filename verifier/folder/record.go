package folder

import (
	"bufio"
	"bytes"
	"encoding/binary"
)

// Record is a value that accompanies an entry, such as its certificate.
type Record struct {
	Entry uint64 `json:"entry"`
	Value []byte `json:"value"`
}

// RecordsOf reads records that are in memory as if they were a file of that name. They must not be closed.
func RecordsOf(name string, all []Record) *Records {
	var file []byte
	for _, r := range all {
		file = binary.BigEndian.AppendUint64(file, r.Entry)
		file = binary.BigEndian.AppendUint32(file, uint32(len(r.Value)))
		file = append(file, r.Value...)
	}
	return &Records{name: name, indexed: true, r: bufio.NewReader(bytes.NewReader(file)), left: int64(len(file))}
}

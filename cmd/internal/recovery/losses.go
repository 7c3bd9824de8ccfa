package recovery

import (
	"bytes"
	"errors"
	"fmt"

	"chancery/audit"
	"chancery/internal/safefile"
)

// keepLosses adds what did not come back to the file that `chancery status` reports until an administrator deletes it. The file has
// one loss a line, followed by the serial numbers of all lost certificates, which are indented.
func keepLosses(path string, losses []string, serials []audit.LostSerial) error {
	var text bytes.Buffer
	for _, loss := range losses {
		fmt.Fprintln(&text, loss)
	}
	for _, s := range serials {
		if s.WasIssued() {
			fmt.Fprintf(&text, "  lost certificate %x\n", s.Serial)
		}
	}

	file, err := safefile.OpenLog(path)
	if err != nil {
		return err
	}
	return errors.Join(file.Append(text.Bytes()), file.Sync(), file.Close())
}

package meter

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Disk flushes the file systems, and returns the bytes that all processes have written to the device of a folder; 0 if it is
// on none. Unlike [Usage.Written] that includes the file system's journal, and only the changed blocks of a large cache page.
func Disk(dir string) int64 {
	const writeSectors, sector = 6, 512 // Linux, Documentation/block/stat.rst
	unix.Sync()
	var st unix.Stat_t
	if unix.Stat(dir, &st) != nil {
		return 0
	}

	text, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(st.Dev), unix.Minor(st.Dev)))
	if f := strings.Fields(string(text)); len(f) > writeSectors {
		return number(f[writeSectors]) * sector
	}

	return 0
}

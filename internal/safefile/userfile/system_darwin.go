package userfile

import (
	"os/exec"
	"strings"
)

// acl returns a file's ACL for comparison, or "" if it has none. macOS hides it from listxattr(2), and acl(3) would need cgo. With -e,
// ls(1) prints the entries below the file's line.
func acl(path string) string {
	out, err := exec.Command("/bin/ls", "-ledLq", "--", path).Output()
	if err != nil {
		return "unknown: " + path // it equals no other
	}

	_, entries, _ := strings.Cut(string(out), "\n")
	return entries
}

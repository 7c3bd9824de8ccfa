package diagnosis

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/softhsm/distro"
)

// softHSMHint finds common mistakes in SoftHSM's configuration, and how to fix them. cause is "" if the configuration is in
// order, or if the module is not SoftHSM.
func (e *examiner) softHSMHint() (cause, next string) {
	conf, set := os.LookupEnv("SOFTHSM2_CONF")
	if !set {
		if !strings.Contains(filepath.Base(e.req.Module), "softhsm") {
			return "", ""
		}
		reads := "SoftHSM is reading a different configuration file, which has other tokens"
		next = "write SOFTHSM2_CONF: PATH-OF-softhsm2.conf under env: of HSM MEMBER, then " + protocol.NextDoctor

		// Debian closes this file to users outside the group softhsm, and the module then says no more than CKR_GENERAL_ERROR.
		defaultConf := distro.Config()
		if _, err := os.ReadFile(defaultConf); err != nil {
			reads = fmt.Sprintf("SoftHSM looks for its default configuration, which user %s cannot read: %v", userName(), err)
			next += "; or " + accessAdvice(defaultConf, err)
		}
		return "SOFTHSM2_CONF is not in env: of the HSM (the HSM's process does not inherit the shell's environment), so " + reads, next
	}

	b, err := os.ReadFile(conf)
	if err != nil {
		return fmt.Sprintf("SOFTHSM2_CONF names a file that user %s cannot read: %v", userName(), err), accessAdvice(conf, err)
	}

	for line := range strings.Lines(string(b)) {
		k, dir, ok := strings.Cut(line, "=")
		dir = strings.TrimSpace(dir)
		if !ok || strings.TrimSpace(k) != "directories.tokendir" {
			continue
		}
		if _, err := os.ReadDir(dir); err != nil {
			cause := fmt.Sprintf("the token folder that %s names cannot be read by user %s: %v", conf, userName(), err)
			return cause, accessAdvice(dir, err)
		}

		if st, err := os.Stat(dir); err == nil {
			if sys, ok := st.Sys().(*syscall.Stat_t); ok && int(sys.Uid) != os.Getuid() {
				return fmt.Sprintf("the token folder %s belongs to user %d, this is user %d", dir, sys.Uid, os.Getuid()),
					"run this as the user that owns the tokens, or give them to the server's user: ls -lR " + protocol.ShellWord(dir)
			}
		}
	}

	return "", ""
}

// accessAdvice says how this user can get access to a path that it could not read.
func accessAdvice(path string, err error) string {
	if !errors.Is(err, fs.ErrPermission) {
		return "restore what is missing, or correct the path in the configuration file: ls -ld " + protocol.ShellWord(path)
	}

	// What keeps this user out is the path itself, or a folder above it that cannot be entered.
	closed := path
	for closed != "/" {
		if _, err := os.Stat(closed); err == nil {
			break
		}
		closed = filepath.Dir(closed)
	}

	// If a group other than root's may read it, joining that group is the remedy.
	if st, err := os.Stat(closed); err == nil && st.Mode().Perm()&0o040 != 0 {
		if sys, ok := st.Sys().(*syscall.Stat_t); ok && sys.Gid != 0 {
			if g, err := user.LookupGroupId(strconv.Itoa(int(sys.Gid))); err == nil {
				return fmt.Sprintf("sudo usermod -aG %s %s, and restart the server and this shell", g.Name, userName())
			}
		}
	}

	return fmt.Sprintf("let user %s read it: ls -ld %s", userName(), protocol.ShellWord(closed))
}

func userName() string {
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return strconv.Itoa(os.Getuid())
}

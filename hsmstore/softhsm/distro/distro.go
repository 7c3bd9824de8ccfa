// Package distro finds the files of SoftHSM, which the Debian family and the Red Hat family install in different places.
package distro

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// InstallCommands tells a user of either family how to install SoftHSM.
const InstallCommands = "apt-get install softhsm2 (Debian, Ubuntu) or dnf install softhsm (RHEL, Fedora)"

// The paths of the packages. Red Hat's are from softhsm.spec.
const (
	debianModule = "/usr/lib/softhsm/libsofthsm2.so"
	debianConfig = "/etc/softhsm/softhsm2.conf"
	redHatModule = "/usr/lib64/pkcs11/libsofthsm2.so"
	redHatConfig = "/etc/softhsm2.conf"
)

// modulePaths are in order of preference. The last path is that of a build from source.
var modulePaths = []string{
	debianModule, redHatModule, "/usr/lib/x86_64-linux-gnu/softhsm/libsofthsm2.so", "/usr/local/lib/softhsm/libsofthsm2.so",
}

// IsModule reports whether a path has the file name of SoftHSM's PKCS#11 module.
func IsModule(path string) bool { return filepath.Base(path) == "libsofthsm2.so" }

// Module returns the path of the installed module. If SoftHSM is not installed, it returns Debian's path and false.
func Module() (path string, installed bool) { return findModule(os.DirFS("/")) }

// Config returns the file that SoftHSM reads when neither SOFTHSM2_CONF nor the home folder names a configuration
// (softhsm2.conf(5)). The file may be missing or unreadable.
func Config() string { return findConfig(os.DirFS("/")) }

// TokenFolder returns the folder in which SoftHSM would keep the tokens of this process, or "". It looks for the configuration in the order
// of softhsm2.conf(5).
func TokenFolder() string {
	home := filepath.Join(os.Getenv("HOME"), ".config/softhsm2/softhsm2.conf")
	for _, file := range []string{os.Getenv("SOFTHSM2_CONF"), home, Config()} {
		text, err := os.ReadFile(file)
		if err != nil {
			continue
		}

		folder := "/var/lib/softhsm/tokens"
		for line := range strings.Lines(string(text)) {
			line, _, _ = strings.Cut(line, "#")
			if name, value, _ := strings.Cut(line, "="); strings.TrimSpace(name) == "directories.tokendir" {
				folder = strings.TrimSpace(value)
			}
		}
		return folder
	}
	return ""
}

func findModule(root fs.FS) (path string, installed bool) {
	for _, path := range modulePaths {
		if stat(root, path) == nil {
			return path, true
		}
	}
	return debianModule, false
}

func findConfig(root fs.FS) string {
	if module, _ := findModule(root); module == redHatModule {
		return redHatConfig
	}

	// Debian closes its folder to users outside the group softhsm, so only ErrNotExist shows that the file is not there.
	if errors.Is(stat(root, debianConfig), fs.ErrNotExist) && stat(root, redHatConfig) == nil {
		return redHatConfig
	}
	return debianConfig
}

func stat(root fs.FS, path string) error {
	_, err := fs.Stat(root, strings.TrimPrefix(path, "/"))
	return err
}

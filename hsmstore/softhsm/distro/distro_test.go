package distro

import (
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"

	"chancery/test/kit/expect"
)

func machineWith(paths ...string) fstest.MapFS {
	root := fstest.MapFS{}
	for _, path := range paths {
		root[strings.TrimPrefix(path, "/")] = &fstest.MapFile{}
	}
	return root
}

// outsideTheGroup is a machine as seen by a user who cannot enter /etc/softhsm.
type outsideTheGroup struct{ root fs.FS }

func (m outsideTheGroup) Open(name string) (fs.File, error) {
	if strings.HasPrefix(name, "etc/softhsm/") {
		return nil, fs.ErrPermission
	}
	return m.root.Open(name)
}

func TestFilesOfEachDistribution(t *testing.T) {
	const built = "/usr/local/lib/softhsm/libsofthsm2.so"

	for _, c := range []struct {
		name      string
		root      fs.FS
		module    string
		installed bool
		config    string
	}{
		{"Debian", machineWith(debianModule, debianConfig), debianModule, true, debianConfig},
		{"Debian, outside the group", outsideTheGroup{machineWith(debianModule, redHatConfig)}, debianModule, true, debianConfig},
		{"Debian, configuration deleted", machineWith(debianModule), debianModule, true, debianConfig},
		{"Red Hat", machineWith(redHatModule, redHatConfig), "/usr/lib64/pkcs11/libsofthsm2.so", true, "/etc/softhsm2.conf"},
		{"Red Hat, configuration deleted", machineWith(redHatModule), redHatModule, true, redHatConfig},
		{"Red Hat, with a copy of Debian's file", machineWith(redHatModule, debianConfig), redHatModule, true, redHatConfig},
		{"built from source", machineWith(built, redHatConfig), built, true, redHatConfig},
		{"not installed", machineWith(), debianModule, false, debianConfig},
	} {
		t.Run(c.name, func(t *testing.T) {
			module, installed := findModule(c.root)
			expect.Equal(t, "the module", module, c.module)
			expect.Equal(t, "whether it is installed", installed, c.installed)
			expect.Equal(t, "the configuration", findConfig(c.root), c.config)
		})
	}
}

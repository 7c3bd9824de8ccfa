package protocol_test

import (
	"path/filepath"
	"testing"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/softhsm/distro"
	"chancery/test/kit/expect"
)

func TestWrongPathOfSoftHSMNamesTheInstalledModule(t *testing.T) {
	module, installed := distro.Module()
	if !installed {
		t.Skip("SoftHSM is not installed: " + distro.InstallCommands)
	}

	err := protocol.CheckModule(filepath.Join(t.TempDir(), "libsofthsm2.so"))
	expect.ErrorIs(t, "CheckModule", err, protocol.ErrModule)
	expect.Error(t, "CheckModule", err, "SoftHSM is installed at "+module)
}

func TestMissingModuleOfAVendorDoesNotSuggestSoftHSM(t *testing.T) {
	err := protocol.CheckModule(filepath.Join(t.TempDir(), "libvendor.so"))
	expect.Error(t, "CheckModule", err, "no such file or directory; install the module or correct its path")
}

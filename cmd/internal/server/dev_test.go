package server

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/softhsm/distro"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
	"chancery/test/kit/ports"
	"chancery/test/kit/tier"
)

func TestDevCreatesNoCABehindASeparateSigner(t *testing.T) {
	tier.Real(t)

	overlay := filepath.Join(t.TempDir(), "overlay.yaml")
	settings := "hsm:\n  signer: " + filepath.Join(t.TempDir(), "socket") + "\n"
	expect.ErrorIs(t, "writing the overlay", os.WriteFile(overlay, []byte(settings), 0o600), nil)

	d := DevCA{Dir: t.TempDir(), HTTPS: ports.Addr(t), HTTP: ports.Addr(t), Overlay: overlay, Out: io.Discard}
	err := d.Run(t.Context(), Options{})
	expect.Error(t, "the first start", err, "starts the signer of a new CA itself")
	expect.Equal(t, "the exit code", exit.Code(err), exit.Config)

	_, err = os.Stat(d.path("hsm"))
	expect.ErrorIs(t, "the folder of the tokens", err, os.ErrNotExist)
}

func TestDevUsesTheInstalledSoftHSM(t *testing.T) {
	module, _ := distro.Module()
	expect.Equal(t, "the module", devHSM(t.TempDir(), "alpha").Module, module)
}

func TestDevKeepsNoConfigurationIfSoftHSMIsMissing(t *testing.T) {
	overlay := filepath.Join(t.TempDir(), "overlay.yaml")
	settings := "hsm:\n  members:\n    - {name: alpha, token: alpha, pin: 'file:/nowhere/pin', module: /nowhere/libsofthsm2.so}\n"
	expect.ErrorIs(t, "writing the overlay", os.WriteFile(overlay, []byte(settings), 0o600), nil)

	advice := distro.InstallCommands
	if module, installed := distro.Module(); installed {
		advice = "SoftHSM is installed at " + module
	}

	d := DevCA{Dir: t.TempDir(), HTTPS: ports.Addr(t), HTTP: ports.Addr(t), Overlay: overlay, Out: io.Discard}
	err := d.Run(t.Context(), Options{})
	expect.Error(t, "the first start", err, advice)
	expect.Equal(t, "the exit code", exit.Code(err), exit.HSM)

	_, err = os.Stat(d.path("chancery.yaml"))
	expect.ErrorIs(t, "the configuration file", err, os.ErrNotExist)
}

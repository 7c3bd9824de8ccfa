package spawn

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"chancery/hsmstore/protocol"
)

// Program is the name of the small program that runs beside the PINs.
const Program = "chancery-hsm"

// VersionLine is the first line that "chancery-hsm version" prints.
func VersionLine() string { return Program + " version " + protocol.Build + "\n" }

// program returns the file of chancery-hsm beside this program, or nil if the children are this program itself. The file stays open,
// and is executed through its descriptor. So an upgrade that replaces it cannot give a running server children of another version.
var program = sync.OnceValue(func() *os.File {
	self, err := os.Executable()
	if err != nil || filepath.Base(self) == Program {
		return nil
	}
	return openIfSameBuild(filepath.Join(filepath.Dir(self), Program))
})

// openIfSameBuild opens a program that may be given the PINs in place of this one, or returns nil.
func openIfSameBuild(path string) *os.File {
	// Without a commit, or with changes to it, two builds of one version can differ.
	namesOneBuild := protocol.Build != "" && !strings.HasSuffix(protocol.Build, ".dirty")
	if !namesOneBuild || protocol.CheckModule(path) != nil {
		return nil
	}

	file, err := os.Open(path)
	if err != nil {
		return nil
	}

	ask := command(file, "version")
	ask.Env = []string{}
	said, err := ask.Output()
	if err != nil || !strings.HasPrefix(string(said), VersionLine()) {
		file.Close()
		return nil
	}
	return file
}

// ChildSigner returns the command that runs the signer's service for a server without a separate signer. The service writes a byte to its
// standard output when it listens, and stops at the end of its standard input.
func ChildSigner(configFiles ...string) *exec.Cmd {
	return command(program(), append([]string{protocol.SignerCommand}, configFiles...)...)
}

// firstExtraFile is the descriptor of the first of a command's ExtraFiles.
const firstExtraFile = 3

// command returns the command that executes an open program. For nil that is /proc/self/exe, which is the running program even if
// its file has been replaced.
func command(program *os.File, args ...string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = append([]string{filepath.Base(os.Args[0])}, args...)
	cmd.ExtraFiles = make([]*os.File, protocol.ChildProgram-firstExtraFile+1)

	if program != nil {
		cmd.Path = fmt.Sprintf("/proc/self/fd/%d", protocol.ChildProgram)
		cmd.Args[0] = Program
		cmd.ExtraFiles[protocol.ChildProgram-firstExtraFile] = program
	}
	return cmd
}

package command

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery/internal/safefile/userfile"
)

// The most bytes that a command holds of one file.
const (
	maxFile      = 4 << 20
	maxLargeFile = 256 << 20
)

// ReadFile reads a key, a certificate or a document. A huge file is a mistake, and is refused before it fills the memory.
func ReadFile(path string) ([]byte, error) { return readAtMost(path, maxFile) }

// ReadLargeFile is [ReadFile] for what grows with a CA, such as a CRL.
func ReadLargeFile(path string) ([]byte, error) { return readAtMost(path, maxLargeFile) }

func readAtMost(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	tooLarge := fmt.Errorf("%s is larger than %d MiB, the limit for this kind of file", path, limit>>20)
	if info, err := f.Stat(); err == nil && info.Size() > limit {
		return nil, tooLarge
	}

	b, err := io.ReadAll(io.LimitReader(f, limit+1)) // a pipe has no size
	if err != nil {
		return nil, err
	}
	if int64(len(b)) > limit {
		return nil, tooLarge
	}

	return b, nil
}

// CheckOptional is [userfile.Output.Check] for a file that is written only if the user has named one.
func CheckOptional(file userfile.Output) error {
	if file.Path == "" {
		return nil
	}
	return file.Check()
}

// OutFlag adds --out to a command that cannot write its result to standard output. It refuses "-".
func OutFlag(c *cobra.Command, path *string, usage string) {
	c.Flags().VarP(Path(path), "out", "o", usage)
}

// Path is the value of any flag that names a file to write. It refuses "-".
func Path(path *string) pflag.Value { return outValue{path: path} }

// OutOrStdoutFlag adds --out to a command that writes to standard output if path is "". That is also what "-" asks for.
func OutOrStdoutFlag(c *cobra.Command, path *string, usage string) {
	c.Flags().VarP(outValue{path: path, stdout: true}, "out", "o", usage)
}

// outValue never takes "-" for the name of a file.
type outValue struct {
	path   *string
	stdout bool
}

func (v outValue) String() string { return *v.path }
func (v outValue) Type() string   { return "string" }

func (v outValue) Set(path string) error {
	switch {
	case path != "-":
		*v.path = path
	case v.stdout:
		*v.path = ""
	default:
		return errors.New("this command cannot write that to standard output; give a path")
	}
	return nil
}

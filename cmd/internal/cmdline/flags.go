package cmdline

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"chancery/internal/period"
)

// Name returns the name of this program, for messages that say what to run.
func Name() string {
	if strings.HasPrefix(filepath.Base(os.Args[0]), "chancery-sign") {
		return "chancery-sign"
	}
	return "chancery"
}

const connectionKey = "chancery.connection"

// MarkConnection marks flags as naming a server or a credential. The help lists them apart.
func MarkConnection(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		flags.Lookup(name).Annotations = map[string][]string{connectionKey: {"true"}}
	}
}

// Duration adds a flag for a span of time, which may be written in days too, as in policies.
func Duration(flags *pflag.FlagSet, into *time.Duration, name string, usual time.Duration, usage string) {
	*into = usual
	flags.Var((*duration)(into), name, usage)
}

// ValidFor adds the flag that says how long a certificate, credential or invitation lasts.
func ValidFor(flags *pflag.FlagSet, into *time.Duration, usual time.Duration, usage string) {
	Duration(flags, into, "valid-for", usual, usage)
}

// RequestExpires adds the flag that says how long a request waits for the officers.
func RequestExpires(flags *pflag.FlagSet, into *time.Duration, usual time.Duration, usage string) {
	Duration(flags, into, "request-expires", usual, usage)
}

type duration time.Duration

func (d *duration) Type() string { return "duration" }

func (d *duration) String() string {
	if *d == 0 {
		return "0" // for which the help shows no default
	}
	return time.Duration(*d).String()
}

func (d *duration) Set(text string) error {
	if value, err := time.ParseDuration(text); err == nil {
		*d = duration(value)
		return nil
	}
	value, err := period.Parse(text)
	*d = duration(value)
	return err
}

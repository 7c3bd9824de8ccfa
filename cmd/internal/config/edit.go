package config

import (
	"errors"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"

	"chancery/internal/textfile"
)

// Editor changes a configuration file on behalf of a command that gives up root's rights in between.
type Editor struct {
	file *os.File
	err  error // why the file cannot be written
}

// OpenEditor must be called before [Config.BecomeServiceUser]. If the file cannot be written, [Editor.Apply] says so.
func OpenEditor(path string) *Editor {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	return &Editor{file: file, err: err}
}

// Close closes the file.
func (e *Editor) Close() error { return e.file.Close() }

// Edit is one change of the configuration, both as a change of its text and as the effect that this must have.
type Edit struct {
	Text     func(string) string
	Settings func(*Config)
}

// errLayout means that an [Edit] of the text does not have the intended effect.
var errLayout = errors.New("its layout is too unusual to be changed automatically")

// Apply changes the file, and keeps its comments and its layout.
func (e *Editor) Apply(edit Edit) error {
	if e.err != nil {
		return e.err
	}

	before, err := io.ReadAll(io.NewSectionReader(e.file, 0, maxConfig))
	if err != nil {
		return err
	}
	want, err := parseConfig(e.file.Name(), before)
	if err != nil {
		return err
	}
	edit.Settings(want)

	// YAML has more layouts than lines can tell apart, so the result counts only if it reads back as what was meant.
	after := []byte(edit.Text(string(textfile.Text(before))))
	got, err := parseConfig("", after)
	if err != nil || !sameSettings(got, want) {
		return errLayout
	}

	// This user may not create a file in that folder, so the text is written over the old text.
	if _, err := e.file.WriteAt(after, 0); err != nil {
		return err
	}
	if err := e.file.Truncate(int64(len(after))); err != nil {
		return err
	}
	return e.file.Sync()
}

var databaseLine = regexp.MustCompile(`(?m)^database:.*$`)

// DatabaseLines returns the settings database and database_without as the lines of a file.
func DatabaseLines(url string, without []string) string {
	lines := "database: " + strconv.Quote(url)
	if len(without) > 0 {
		lines += "\ndatabase_without: [" + strings.Join(without, ", ") + "]"
	}
	return lines
}

// SetDatabase replaces a SQLite database, which may be the default, with a PostgreSQL database.
func SetDatabase(url string, without []string) Edit {
	lines := DatabaseLines(url, without)
	return Edit{
		Text: func(text string) string {
			if databaseLine.MatchString(text) {
				return databaseLine.ReplaceAllLiteralString(text, lines)
			}
			return strings.TrimSuffix(text, "\n") + "\n" + lines + "\n"
		},
		Settings: func(c *Config) {
			c.Database = url
			c.DatabaseWithout = without
		},
	}
}

// The paths of the package's units.
const (
	PackagedSocket = "/run/chancery-hsm/socket"
	SignerSOPINs   = "/run/chancery-hsm/so-pins/"
	serverSOPINs   = "/run/chancery-so-pins/"
)

// hsmSection matches the section's first line, and the indentation of its first setting.
var hsmSection = regexp.MustCompile(`(?m)^(hsm:.*\n)((?:\s*#.*\n|\s*\n)*)( +)`)

var childSignerLine = regexp.MustCompile(`(?m)^( +signer: +)["']?child["']?`)

// AddSigner has the configuration use the package's signer, and its folder for SO PINs. A separate signer that is already there stays.
func AddSigner() Edit {
	return Edit{
		Text: func(text string) string {
			if c, err := parseConfig("", []byte(text)); err == nil && c.HSM.Signer == "" {
				text = hsmSection.ReplaceAllString(text, "${1}${3}signer: "+PackagedSocket+"\n${2}${3}")
			}
			text = childSignerLine.ReplaceAllString(text, "${1}"+PackagedSocket)
			return strings.ReplaceAll(text, serverSOPINs, SignerSOPINs)
		},
		Settings: func(c *Config) {
			if c.HasChildSigner() {
				c.HSM.Signer = PackagedSocket
			}
			for _, tokens := range [][]HSMConfig{c.HSM.Members, c.HSM.Backups} {
				for i := range tokens {
					tokens[i].SOPIN = strings.ReplaceAll(tokens[i].SOPIN, serverSOPINs, SignerSOPINs)
				}
			}
		},
	}
}

package connection

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"chancery/cmd/internal/cmdline"
	"chancery/internal/exit"
	"chancery/internal/safefile"
	"chancery/internal/textfile"
)

// Context is a stored login: contexts/NAME.json, and its roots in contexts/NAME.pem. The server and the credential are in one
// file, so that no crash can pair one with another's.
type Context struct {
	Name   string `json:"-"`
	Server string `json:"server"` // as [ParseServer] returns it
	Credential
	Pinned   bool      `json:"pinned_roots"`     // false: the roots are the system's roots
	Identity string    `json:"identity"`         // whom the server recognised at the login, for people
	Expires  time.Time `json:"expires,omitzero"` // of the credential, if the server said so

	Signers []string `json:"signers,omitempty"` // fingerprints of the server's signers, in hex; see [SignersOf]

	dir string
}

var (
	namePattern = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,99}$`)
	hostPattern = regexp.MustCompile(`^([a-z0-9_][a-z0-9._-]*|\[[0-9a-f:.]+\])(:[0-9]{1,5})?$`)
)

// ParseName returns the one spelling of a context's name, which is part of file names.
func ParseName(text string) (string, error) {
	name := strings.ToLower(text)
	if !namePattern.MatchString(name) {
		return "", exit.Errorf(exit.Usage, "a context is a stored login, whose name has letters, digits, '.', '_' and '-', unlike %.100q",
			text)
	}
	return name, nil
}

// DefaultName returns the name for a context of a server, such as ca.example or localhost-8443.
func DefaultName(server string) string {
	name := strings.NewReplacer("https://", "", ":", "-", "[", "", "]", "").Replace(server)
	return strings.TrimLeft(name[:min(len(name), 100)], "-_")
}

// folder returns where contexts are kept. Like other command lines, it uses ~/.config on macOS too.
func folder() (string, error) {
	if dir := os.Getenv("CHANCERY_CONFIG_DIR"); dir != "" {
		return filepath.Abs(filepath.Join(dir, "contexts"))
	}

	base, err := os.UserConfigDir()
	if runtime.GOOS == "darwin" {
		base, err = os.UserHomeDir()
		base = filepath.Join(base, ".config")
	}
	if err != nil {
		return "", fmt.Errorf("there is no folder for logins: %w; set CHANCERY_CONFIG_DIR", err)
	}

	return filepath.Join(base, "chancery", "contexts"), nil
}

// RootsFile returns the path of the context's roots, or "" if it uses the system's roots.
func (c *Context) RootsFile() string {
	if !c.Pinned {
		return ""
	}
	return filepath.Join(c.dir, c.Name+".pem")
}

// Target returns the context as a resolved target.
func (c *Context) Target() Target {
	var t Target
	t.use(c, false)
	return t
}

// ErrNoContext is in the error of [Load] for a name that is not stored.
var ErrNoContext = cmdline.UnknownName(errors.New("there is no context"))

// Load reads a context.
func Load(name string) (*Context, error) {
	name, err := ParseName(name)
	if err != nil {
		return nil, err
	}

	dir, err := folder()
	if err != nil {
		return nil, err
	}

	path := filepath.Join(dir, name+".json")
	text, err := ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, exit.Errorf(exit.Usage, "%w %s; %s context list shows them", ErrNoContext, name, cmdline.Name())
	}
	if err != nil {
		return nil, err
	}

	c := &Context{Name: name, dir: dir}
	if json.Unmarshal(textfile.Text(text), c) == nil { // its error could quote the token
		c.Server, _ = ParseServer(c.Server)
	} else {
		c.Server = ""
	}

	if c.Server == "" {
		return nil, exit.Errorf(exit.Config, "%s is damaged; remove it, and log in again", path)
	}

	return c, nil
}

// List returns all contexts by name.
func List() ([]*Context, error) {
	dir, err := folder()
	if err != nil {
		return nil, nil // a service without a home has none
	}
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	var all []*Context
	for _, f := range files {
		name, ok := strings.CutSuffix(f.Name(), ".json")
		if !ok || !namePattern.MatchString(name) {
			continue
		}
		c, err := Load(name)
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}

	return all, nil
}

const currentFile = "current"

// CurrentName returns the name that [Context.Use] stored, or "".
func CurrentName() string {
	dir, err := folder()
	if err != nil {
		return ""
	}
	text, _ := ReadFile(filepath.Join(dir, currentFile))
	return strings.TrimSpace(string(textfile.Text(text)))
}

// Current returns the current context, or nil.
func Current() (*Context, error) {
	name := CurrentName()
	if name == "" {
		return nil, nil
	}
	return Load(name)
}

// ForServer returns the context of a server, or nil. If there are several, it returns the context that CHANCERY_CONTEXT names, or the
// current context.
func ForServer(url string) (*Context, error) {
	server, err := ParseServer(url)
	if err != nil {
		return nil, nil // no context can be for it
	}

	all, err := List()
	all = slices.DeleteFunc(all, func(c *Context) bool { return c.Server != server })
	if len(all) == 0 {
		return nil, err
	}

	for _, name := range []string{strings.ToLower(os.Getenv(ContextVariable)), CurrentName()} {
		if i := slices.IndexFunc(all, func(c *Context) bool { return c.Name == name }); i >= 0 {
			return all[i], nil
		}
	}

	if len(all) > 1 {
		return nil, exit.Errorf(exit.Usage, "%d contexts are for %s; choose one with --context", len(all), server)
	}

	return all[0], nil
}

// Prepare creates the folder of contexts, so that a login learns early that it could not be stored.
func Prepare() (dir string, err error) {
	if dir, err = folder(); err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("storing the login: %w; set CHANCERY_CONFIG_DIR to a folder that you can write", err)
	}
	return dir, nil
}

// Save stores the context with its roots (nil: the system's), in place of any with its name.
func (c *Context) Save(roots []byte) (err error) {
	if c.dir, err = Prepare(); err != nil {
		return err
	}

	c.Pinned = roots != nil

	// A server can end a login at any time, and must not get rid of the fingerprints that way.
	c.Signers = slices.Compact(slices.Sorted(slices.Values(SignersOf(c.Server))))

	if old, err := Load(c.Name); err == nil && old.Server != c.Server { // its credential must never meet the new roots
		if err := os.Remove(c.path()); err != nil {
			return err
		}
	}

	if c.Pinned {
		if err := safefile.Write(c.RootsFile(), roots, 0o644); err != nil {
			return err
		}
	}

	return c.write()
}

func (c *Context) path() string { return filepath.Join(c.dir, c.Name+".json") }

// write stores the context without its roots.
func (c *Context) write() error {
	text, err := json.Marshal(c, jsontext.WithIndent("  "))
	if err != nil {
		return err
	}
	return safefile.Write(c.path(), append(text, '\n'), 0o600)
}

// Use makes the context the current one.
func (c *Context) Use() error {
	return safefile.Write(filepath.Join(c.dir, currentFile), []byte(c.Name+"\n"), 0o600)
}

// Remove forgets the context. No other becomes current in its place: commands would change their server unasked.
func (c *Context) Remove() error {
	files := []string{c.Name + ".json", c.Name + ".pem"}
	if CurrentName() == c.Name {
		files = slices.Insert(files, 0, currentFile)
	}
	for _, name := range files {
		if err := os.Remove(filepath.Join(c.dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

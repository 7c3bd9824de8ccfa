package signclient

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"chancery/formats/container"
	"chancery/formats/registry"
	"chancery/signing/release"
)

// expandPatterns replaces each argument like *.dll that names no file by the files that match it. Windows leaves that to programs.
func expandPatterns(args []string) (paths []string, expanded bool) {
	for _, arg := range args {
		var matches []string
		if _, err := os.Lstat(arg); err != nil && strings.ContainsAny(arg, "*?") {
			matches, _ = filepath.Glob(arg) // a broken pattern stays, and is reported as a missing file
		}

		if len(matches) == 0 {
			paths = append(paths, arg)
			continue
		}
		paths = append(paths, matches...)
		expanded = true
	}
	return paths, expanded
}

// finder collects the jobs of a run.
type finder struct {
	*session
	jobs       []job
	passedOver int
	seen       map[string]bool   // the real paths of the jobs
	outs       map[string]string // by path in the folder of --out: the file that is written there
}

// findFiles lists the files that the user has named, and those below the named folders that the key signs. passedOver counts the
// other files of those folders.
func (s *session) findFiles() (jobs []job, passedOver int, err error) {
	f := &finder{session: s, seen: map[string]bool{}, outs: map[string]string{}}
	for _, path := range s.options.paths {
		if isFolder(path) {
			err = f.addFolder(path)
		} else {
			err = f.add(path, filepath.Base(path))
		}
		if err != nil {
			return nil, 0, err
		}
	}

	if len(f.jobs) == 0 {
		return nil, 0, fmt.Errorf("%s has no file whose type takes a signature of key %s; name the files, or add --detached",
			strings.Join(s.options.paths, ", "), s.options.key)
	}
	return f.jobs, f.passedOver, nil
}

// addFolder follows no link, because one may lead out of the release.
func (f *finder) addFolder(folder string) error {
	out, _ := os.Stat(f.options.out) // the output need not exist

	return fs.WalkDir(os.DirFS(folder), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return fmt.Errorf("reading the folder %s: %w", folder, err)
		}

		path := filepath.Join(folder, filepath.FromSlash(name))
		if entry.IsDir() {
			info, _ := entry.Info()
			if isOutput := name != "." && os.SameFile(info, out); isOutput || entry.Name() == ".git" {
				return fs.SkipDir
			}
			return nil
		}
		if entry.Type().IsRegular() && f.takesSignature(path) {
			return f.add(path, filepath.FromSlash(name))
		}

		switch {
		case !registry.ImpliesEmbedded(path) || f.options.format != "auto":
		case !entry.Type().IsRegular():
			f.warn("%s stays unsigned: links in a folder are not followed", path)
		default:
			f.warn("%s stays unsigned: key %s does not sign its type; name the file itself to see why", path, f.options.key)
		}
		f.passedOver++
		return nil
	})
}

// takesSignature reports whether a file in a folder is signed.
func (f *finder) takesSignature(path string) bool {
	w := f.options
	switch {
	case w.detached:
		isHidden := strings.HasPrefix(filepath.Base(path), ".")
		return !isHidden && !hasExtension(path, ".p7s", ".asc", ".sig", ".xmlsig")
	case w.inside && hasExtension(path, ".zip"), w.format == "jscript" && hasExtension(path, ".js"):
		return true
	case !registry.MayEmbed(path):
		return false
	}

	// A file that cannot be read is taken, so that its error is reported.
	content, err := open(path)
	if err != nil {
		return true
	}
	defer content.Close()

	format, err := release.EmbeddedFormat(content, f.key.Formats)
	if format == nil {
		return err != nil || w.inside && container.Is(content)
	}
	return w.format == "auto" || w.format == format.Name()
}

// add adds a file once, however it is reached. name is its place in the folder of --out.
func (f *finder) add(path, name string) error {
	resolved, err := filepath.EvalSymlinks(path)
	if err == nil {
		resolved, err = filepath.Abs(resolved)
	}
	if err != nil {
		return err
	}
	if f.seen[resolved] {
		return nil
	}
	f.seen[resolved] = true

	j := job{path: path}
	if f.options.out != "" {
		j.out = filepath.Join(f.options.out, name)
		if other, taken := f.outs[j.out]; taken {
			return usage("both %s and %s would be written to %s; name the folder above them", other, path, j.out)
		}
		f.outs[j.out] = path

		if !f.options.detached && isSameFile(j.out, path) {
			return usage("--out would replace %s itself; omit --out to sign in place, or name another folder", path)
		}
	}

	f.jobs = append(f.jobs, j)
	return nil
}

func isSameFile(a, b string) bool {
	one, errA := os.Stat(a)
	other, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(one, other)
}

// leftover matches the name of a temporary file of safefile.Temp, and gives the name that it was to have.
var leftover = regexp.MustCompile(`^\.(.+)\.[0-9]+$`)

// removeLeftovers deletes the half-written copies that a killed run has left beside the files, so that they are not shipped.
func removeLeftovers(jobs []job) {
	written := map[string]bool{}
	folders := map[string]bool{}
	for _, j := range jobs {
		path := filepath.Clean(cmp.Or(j.out, j.path))
		written[path] = true
		folders[filepath.Dir(path)] = true
	}

	for folder := range folders {
		entries, _ := os.ReadDir(folder) // a folder that cannot be read fails when its files are signed
		for _, entry := range entries {
			match := leftover.FindStringSubmatch(entry.Name())
			if match == nil {
				continue
			}

			path := filepath.Join(folder, match[1])
			isSignature := written[strings.TrimSuffix(path, filepath.Ext(path))]
			if written[path] || isSignature {
				_ = os.Remove(filepath.Join(folder, entry.Name()))
			}
		}
	}
}

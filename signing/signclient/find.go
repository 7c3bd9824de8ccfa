package signclient

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/container"
	"chancery/formats/openpgp"
	"chancery/formats/registry"
	"chancery/internal/exit"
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
	seen       map[string]int    // the index in jobs, by the real path
	outs       map[string]string // by path in the folder of --out: the file that is written there
}

// findFiles lists the files that the user has named, and those below the named folders that the key signs. passedOver counts the
// other files of those folders.
func (s *session) findFiles() (jobs []job, passedOver int, err error) {
	f := &finder{session: s, seen: map[string]int{}, outs: map[string]string{}}
	for _, path := range s.options.paths {
		if isFolder(path) {
			err = f.addFolder(path)
		} else {
			err = f.add(job{path: path}, filepath.Base(path))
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
			if isOutput := name != "." && os.SameFile(info, out); isOutput || entry.Name() == ".git" || f.options.exclude.match(name) {
				return fs.SkipDir
			}
			return nil
		}

		switch {
		case isSignatureOf(path, isRegular) || isLeftover(path):
			return nil
		case f.options.exclude.match(name):
		case !entry.Type().IsRegular():
			if !leadsInto(folder, path) {
				return exit.Errorf(exit.Usage, "%s is not a file of this folder, and would stay unsigned; "+
					"copy its content here, or leave it out with --exclude", path)
			}
		case f.takesSignature(path):
			return f.addOwn(path, filepath.FromSlash(name))
		case f.takesDetached(path):
			return f.addDetached(path, filepath.FromSlash(name))
		case f.options.format == "auto" && (f.options.out == "" || registry.ImpliesEmbedded(path)):
			f.warn("%s stays unsigned: key %s does not sign its type", path, f.options.key)
		}
		f.passedOver++
		return nil
	})
}

// addOwn adds a file that is signed in the way that the options ask for.
func (f *finder) addOwn(path, name string) error {
	if err := f.add(job{path: path}, name); err != nil {
		return err
	}

	// A ZIP archive has no place for a signature, and its digest is known only after its content is signed: too late for an approval.
	switch {
	case !f.options.inside || !hasExtension(path, ".zip") || !f.takesDetached(path):
	case f.key.Policy.Approval:
		f.warn("%s itself stays unsigned; after this run, sign it without --inside", path)
	default:
		if err := f.checkNotSignedByOthers(path); err != nil {
			return err
		}
		f.jobs = append(f.jobs, job{path: path, detached: true, follows: true})
	}
	return nil
}

// takesDetached reports whether a file that embeds no signature of this key gets a detached one.
func (f *finder) takesDetached(path string) bool {
	if f.key.detachedFormat() == nil || f.options.out != "" || f.options.format != "auto" {
		return false
	}

	// A file that cannot be read is taken, so that its error is reported.
	content, err := open(path)
	if err != nil {
		return true
	}
	defer content.Close()

	// The key for the file's own format will change the file, which would break a detached signature.
	own, _ := release.EmbeddedFormat(content, registry.Names())
	return own == nil
}

func (f *finder) addDetached(path, name string) error {
	if err := f.checkNotSignedByOthers(path); err != nil {
		return err
	}
	return f.add(job{path: path, detached: true}, name)
}

// checkNotSignedByOthers refuses to choose between destroying somebody else's detached signature and leaving a file without ours.
func (f *finder) checkNotSignedByOthers(path string) error {
	content, err := open(path)
	if err != nil {
		return nil // signing reports it with the other files' failures
	}
	defer content.Close()

	if !f.options.replace && f.key.hasSignatureOfOthers(content, f.key.detachedFormat()) {
		return exit.Errorf(exit.Usage,
			"%s has another signer's detached signature; keep it with --exclude, or overwrite it with --replace", path)
	}
	return nil
}

// hasSignatureOfOthers reports whether signing would overwrite somebody else's detached signature, such as that of an upstream archive.
func (k *key) hasSignatureOfOthers(content *os.File, format formats.Format) bool {
	if format.Name() == "cms" {
		signature, _ := readFile(content.Name()+".p7s", maxDetached) // there is usually none
		signed, err := cms.Parse(signature)
		return err == nil && k.signer != nil && !bytes.Equal(signed.Chain[0].RawSubject, k.signer.RawSubject)
	}

	signature, err := readFile(content.Name()+".asc", maxDetached)
	if err != nil {
		return false
	}

	found, _ := format.Signatures(content, signature) // what cannot be read is not worth keeping
	return slices.ContainsFunc(found, func(s formats.Signature) bool {
		return s.Err == nil && errors.Is(k.checkSignature(s.Frame, s.Value), openpgp.ErrUnknownKey)
	})
}

// takesSignature reports whether a file in a folder is signed in the way that the options ask for.
func (f *finder) takesSignature(path string) bool {
	w := f.options
	switch {
	case w.detached:
		return true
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
func (f *finder) add(j job, name string) error {
	path := j.path
	resolved, err := filepath.EvalSymlinks(path)
	if err == nil {
		resolved, err = filepath.Abs(resolved)
	}
	if err != nil {
		return err
	}
	if i, seen := f.seen[resolved]; seen {
		f.jobs[i].detached = f.jobs[i].detached && j.detached // a file that is also named is signed in its own format
		return nil
	}
	f.seen[resolved] = len(f.jobs)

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

// leftover matches the name of a temporary file of userfile.Output, and gives the name that it was to have.
var leftover = regexp.MustCompile(`^\.(.+)\.[0-9]+$`)

// isLeftover reports whether a file is named like a half-written copy of its neighbour, or of that neighbour's signature.
func isLeftover(path string) bool {
	match := leftover.FindStringSubmatch(filepath.Base(path))
	if match == nil {
		return false
	}

	meant := filepath.Join(filepath.Dir(path), match[1])
	return isRegular(meant) || isSignatureOf(meant, isRegular)
}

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

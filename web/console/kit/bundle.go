package kit

import (
	"cmp"
	"embed"
	"encoding/json/v2"
	"errors"
	"fmt"
	"html/template"
	"io"
	"io/fs"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

// shared has the page frame, and the pages, parts and texts that several handler sets use.
var shared = newBundle(files, nil)

const (
	frameFile = "frame.html"
	partsFile = "parts.html"
)

// Bundle is the templates and texts of one folder: NAME.html for each page, optionally parts.html with templates that pages
// share, and texts.en.json and texts.ja.json. It is parsed on first use.
type Bundle struct {
	files fs.FS
	uses  []*Bundle
	load  func() (*parsedBundle, error)
}

type parsedBundle struct {
	pages map[string]func() (*template.Template, error)
	texts map[string]map[string]string // by language and key
}

// NewBundle returns the bundle of a folder. Its pages can use the parts and texts of this package and of the bundles given.
func NewBundle(folder fs.FS, uses ...*Bundle) *Bundle {
	return newBundle(folder, append([]*Bundle{shared}, uses...))
}

func newBundle(folder fs.FS, uses []*Bundle) *Bundle {
	b := &Bundle{files: folder, uses: uses}
	b.load = sync.OnceValues(b.parse)
	return b
}

func (b *Bundle) parse() (*parsedBundle, error) {
	out := &parsedBundle{pages: map[string]func() (*template.Template, error){}, texts: map[string]map[string]string{}}
	for _, lang := range []string{English, Japanese} {
		data, err := fs.ReadFile(b.files, "texts."+lang+".json")
		if err != nil {
			return nil, err
		}
		var texts map[string]string
		if err := json.Unmarshal(data, &texts); err != nil {
			return nil, err
		}
		out.texts[lang] = texts
	}

	names, err := fs.Glob(b.files, "*.html")
	if err != nil {
		return nil, err
	}

	for _, name := range names {
		if _, err := template.New(name).Funcs(templateFuncs).ParseFS(b.files, name); err != nil {
			return nil, err
		}
		if name != frameFile && name != partsFile {
			out.pages[strings.TrimSuffix(name, ".html")] = sync.OnceValues(func() (*template.Template, error) { return b.parsePage(name) })
		}
	}

	return out, nil
}

var templateFuncs = template.FuncMap{"url": func() urls.All { return urls.All{} }, "asset": AssetURL}

// parsePage parses a page into the frame, with all parts that it can use. Each page has its own copy of these, so only pages
// that someone opens take memory.
func (b *Bundle) parsePage(name string) (*template.Template, error) {
	frame, err := template.New(frameFile).Funcs(templateFuncs).Option("missingkey=error").ParseFS(files, frameFile)
	if err != nil {
		return nil, err
	}

	for _, from := range append([]*Bundle{b}, b.uses...) {
		if _, err := fs.Stat(from.files, partsFile); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if _, err := frame.ParseFS(from.files, partsFile); err != nil {
			return nil, err
		}
	}

	return frame.ParseFS(b.files, name)
}

// Show renders a page inside the frame.
func (b *Bundle) Show(w http.ResponseWriter, status int, page string, v *View) error {
	return b.ShowBlock(w, status, page, "", v)
}

// Render renders one block of a page, or the whole page if block is "".
func (b *Bundle) Render(page, block string, v *View) (template.HTML, error) {
	loaded, err := b.load()
	if err != nil {
		return "", err
	}

	parse, ok := loaded.pages[page]
	if !ok {
		return "", fmt.Errorf("there is no page %q", page)
	}

	t, err := parse()
	if err != nil {
		return "", err
	}

	var body strings.Builder
	if err := t.ExecuteTemplate(&body, cmp.Or(block, frameFile), v); err != nil {
		return "", fmt.Errorf("rendering %s: %w", page, err)
	}
	return template.HTML(body.String()), nil
}

// ShowBlock sends what [Bundle.Render] returns. Nothing is sent if rendering fails.
func (b *Bundle) ShowBlock(w http.ResponseWriter, status int, page, block string, v *View) error {
	body, err := b.Render(page, block, v)
	if err != nil {
		return err
	}

	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Language", v.Lang.Tag)
	h.Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = io.WriteString(w, string(body)) // an error means that the browser disconnected
	return nil
}

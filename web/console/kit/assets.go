package kit

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"

	"chancery/web/console/urls"
)

//go:embed static/*.css static/*.js static/*.svg static/*.woff2
var staticFiles embed.FS

// assets are the files of static/, each served under a name that has the first 64 bits of its SHA-256, so that a browser may
// keep it forever (RFC 8246).
var assets = sync.OnceValue(loadAssets)

type asset struct {
	data []byte
	kind string // content type
	etag string
	gzip func() []byte // data, compressed when it is first asked for
}

type assetTable struct {
	served map[string]asset  // by served name
	names  map[string]string // file name to served name
}

var assetKinds = map[string]string{
	".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml", ".woff2": "font/woff2",
}

func loadAssets() assetTable {
	t := assetTable{map[string]asset{}, map[string]string{}}
	err := fs.WalkDir(staticFiles, "static", func(p string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}

		data, err := staticFiles.ReadFile(p)
		if err != nil {
			return err
		}

		sum := sha256.Sum256(data)
		base, ext := path.Base(p), path.Ext(p)
		served := strings.TrimSuffix(base, ext) + "." + hex.EncodeToString(sum[:8]) + ext
		t.names[base] = served
		t.served[served] = asset{data, assetKinds[ext], hex.EncodeToString(sum[:16]),
			sync.OnceValue(func() []byte { return compressed(data) })}
		return nil
	})
	if err != nil {
		panic("console: embedded files: " + err.Error())
	}

	return t
}

func compressed(data []byte) []byte {
	var b bytes.Buffer
	w, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err != nil {
		panic(err) // there is no such level
	}
	_, _ = w.Write(data) // writing to a bytes.Buffer cannot fail
	w.Close()
	return b.Bytes()
}

// acceptsGzip reports whether Accept-Encoding lists gzip with a weight above 0 (RFC 9110 §12.5.3).
func acceptsGzip(r *http.Request) bool {
	for coding := range strings.SplitSeq(strings.Join(r.Header.Values("Accept-Encoding"), ","), ",") {
		name, weight, _ := strings.Cut(coding, ";")
		if strings.EqualFold(strings.TrimSpace(name), "gzip") {
			return strings.Trim(strings.TrimPrefix(strings.TrimSpace(weight), "q="), "0.") != "" || weight == ""
		}
	}
	return false
}

func (t assetTable) name(file string) (string, error) {
	s, ok := t.names[file]
	if !ok {
		return "", fmt.Errorf("there is no static file %q", file)
	}
	return s, nil
}

// ServeAsset is GET /console/static/{file}. Pages are not compressed: they contain the form token next to text from the URL,
// so their length would leak the token.
func ServeAsset(w http.ResponseWriter, r *Request) error {
	a, ok := assets().served[r.PathValue("file")]
	if !ok {
		return ErrNotFound
	}

	h := w.Header()
	h.Set("Content-Type", a.kind)
	h.Set("Cache-Control", "public, max-age=31536000, immutable")
	h.Set("Vary", "Accept-Encoding")

	data, tag := a.data, a.etag
	if acceptsGzip(r.Request) {
		data, tag = a.gzip(), tag+"-gzip"
		h.Set("Content-Encoding", "gzip")
	}
	h.Set("ETag", `"`+tag+`"`)
	http.ServeContent(w, r.Request, "", time.Time{}, bytes.NewReader(data))
	return nil
}

// AssetURL is the URL of a file in static/; templates know it as {{asset}}.
func AssetURL(name string) (urls.Path, error) {
	served, err := assets().name(name)
	return urls.Console.Static(served), err
}

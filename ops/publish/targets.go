package publish

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"chancery/audit"
	"chancery/internal/egress"
	"chancery/internal/safefile"
)

const (
	sendTime = 60 * time.Second
	maxFile  = 256 << 20
)

// Folder is a folder that a web server serves.
type Folder string

// Put implements [Target]: the file is renamed into place once it is complete and on disk.
func (d Folder) Put(_ context.Context, f File) error {
	if !filepath.IsLocal(f.Name) { // names come from the database
		return fmt.Errorf("%q leads out of the folder", f.Name)
	}
	at := filepath.Join(string(d), filepath.FromSlash(f.Name))
	if err := os.MkdirAll(filepath.Dir(at), 0o755); err != nil {
		return err
	}
	return safefile.Write(at, f.Bytes, 0o644)
}

// Get implements [Target].
func (d Folder) Get(_ context.Context, name string) ([]byte, error) {
	b, err := os.ReadFile(filepath.Join(string(d), filepath.FromSlash(name)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNothing
	}
	return b, err
}

// HTTP uploads files by PUT (RFC 9110 §9.3.4) below a URL.
type HTTP struct {
	base   *url.URL
	sign   func(r *http.Request, body []byte) error
	client *http.Client

	isBucket bool // it has no folders
}

// NewHTTP checks the URL. authorize returns the value of the Authorization header each time; nil: none.
func NewHTTP(base string, authorize func() (string, error), g *egress.Guard) (*HTTP, error) {
	u, err := baseURL(base)
	if err != nil {
		return nil, err
	}

	return &HTTP{base: u, client: g.Client(sendTime), sign: func(r *http.Request, _ []byte) error {
		if authorize == nil {
			return nil
		}
		value, err := authorize()
		if err != nil {
			return fmt.Errorf("reading the secret: %w", err)
		}
		r.Header.Set("Authorization", value)
		return nil
	}}, nil
}

func baseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, errors.New("it must be https://host/path, without user name and query") // the URL is not echoed: it may hold a password
	}
	return u, nil
}

// Bucket is a bucket in an object store that speaks Amazon S3's protocol.
type Bucket struct {
	Endpoint  string // https://s3.eu-central-1.amazonaws.com
	Region    string
	Name      string // "": the endpoint's host names it, as some stores require
	Prefix    string // of keys
	AccessKey string
	SecretKey func() (string, error) // read each time
}

// crlCaching is sent with each object. Without it Amazon's CloudFront keeps one for a day and Google Cloud Storage for an
// hour: as long as a CRL lives, or longer.
const crlCaching = "public, max-age=60, must-revalidate"

// NewS3 returns a target for a bucket. Requests are signed with Signature Version 4. A bucket with a name appears in the
// path, which most stores understand.
func NewS3(b Bucket, g *egress.Guard) (*HTTP, error) {
	u, err := baseURL(b.Endpoint)
	switch {
	case err != nil:
		return nil, fmt.Errorf("endpoint: %w", err)
	case strings.ContainsAny(b.Name, "/?#%"):
		return nil, fmt.Errorf("bucket: %q is not a valid bucket name", b.Name)
	case b.Region == "" || b.AccessKey == "":
		return nil, errors.New("region and access_key must be set; stores without regions accept us-east-1")
	}

	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }) // as S3 requires
	base := u.JoinPath(b.Name, b.Prefix)
	return &HTTP{base: base, client: g.Client(sendTime), isBucket: true, sign: func(r *http.Request, body []byte) error {
		secret, err := b.SecretKey()
		if err != nil {
			return fmt.Errorf("reading the secret: %w", err)
		}

		sum := sha256.Sum256(body)
		hash := hex.EncodeToString(sum[:])
		if r.Method == http.MethodPut && isCRL(r.URL) {
			r.Header.Set("Cache-Control", crlCaching)
		}
		if r.Method == http.MethodPut { // a bucket with Object Lock refuses uploads without it (S3 API reference, PutObject)
			checksum := md5.Sum(body)
			r.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(checksum[:]))
		}

		r.Header.Set("X-Amz-Content-Sha256", hash)
		return signer.SignHTTP(r.Context(), aws.Credentials{AccessKeyID: b.AccessKey, SecretAccessKey: secret}, r, hash,
			"s3", b.Region, time.Now())
	}}, nil
}

// isCRL tells CRLs from the files of a backup or the archive, which no cache should keep.
func isCRL(at *url.URL) bool { return path.Ext(at.Path) == ".crl" }

func (h *HTTP) do(ctx context.Context, method string, at *url.URL, body []byte) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, at.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}

	if method == http.MethodPut {
		r.Header.Set("Content-Type", "application/octet-stream")
		if isCRL(at) {
			r.Header.Set("Content-Type", "application/pkix-crl") // RFC 2585 §4.2
		}
	}

	if err := h.sign(r, body); err != nil {
		return nil, err
	}

	resp, err := h.client.Do(r)
	var u *url.Error
	if errors.As(err, &u) && !u.Timeout() {
		return nil, u.Err
	}

	return resp, err
}

// Put implements [Target].
func (h *HTTP) Put(ctx context.Context, f File) error {
	at := h.at(f.Name)
	err := h.expectSuccess(ctx, http.MethodPut, at, f.Bytes)
	if !missingFolder(err) || !strings.Contains(f.Name, "/") || h.isBucket {
		return err
	}
	if made := h.makeFolder(ctx, at.JoinPath("../")); made != nil {
		return fmt.Errorf(
			"%w; its folder does not exist and could not be created: %w; create it, or allow MKCOL (nginx: dav_methods PUT MKCOL)",
			err, made)
	}

	return h.expectSuccess(ctx, http.MethodPut, at, f.Bytes)
}

func (h *HTTP) at(name string) *url.URL { return h.base.JoinPath(path.Clean(name)) }

// expectSuccess sends a request for which only the status matters.
func (h *HTTP) expectSuccess(ctx context.Context, method string, at *url.URL, body []byte) error {
	resp, err := h.do(ctx, method, at, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10)) // to the end, so that the connection can be reused
	if resp.StatusCode/100 != 2 {
		return &statusError{method, resp.StatusCode, s3ErrorCode(text)}
	}
	return nil
}

// statusError is an unsuccessful status.
type statusError struct {
	method      string
	status      int
	s3ErrorCode string // of an object store
}

func (a *statusError) Error() string {
	return fmt.Sprintf("it answered %s with status %d (%s)%s", a.method, a.status, http.StatusText(a.status), a.s3ErrorCode)
}

// Is finds [ErrNothing] and [ErrAbsent] in the answer to a GET.
func (a *statusError) Is(target error) bool {
	absent := a.status == http.StatusNotFound && !strings.Contains(a.s3ErrorCode, "NoSuchBucket")
	return a.method == http.MethodGet && (target == ErrNothing && slices.Contains(unreadable, a.status) || target == ErrAbsent && absent)
}

// ErrAbsent is an [ErrNothing] of which the target says that the file does not exist.
var ErrAbsent = errors.New("no such file")

// s3ErrorCode returns what an object store says in the body of an error: its code tells a wrong key from a wrong clock, region or
// form of the URL (Amazon S3, "Error responses").
func s3ErrorCode(body []byte) string {
	var e struct {
		XMLName xml.Name `xml:"Error"`
		Code    string
		Message string
	}
	if xml.Unmarshal(body, &e) != nil || e.Code == "" {
		return ""
	}
	return ": " + audit.Text(e.Code+": "+e.Message, 300)
}

// missingFolder reports whether a PUT failed because the collection for the file does not exist (RFC 4918 §9.7.1: 409; some
// hosts say 404).
func missingFolder(err error) bool {
	var a *statusError
	return errors.As(err, &a) && (a.status == http.StatusConflict || a.status == http.StatusNotFound)
}

// makeFolder makes a collection (RFC 4918 §9.3), and first the one above it if that is missing too.
func (h *HTTP) makeFolder(ctx context.Context, at *url.URL) error {
	err := h.expectSuccess(ctx, "MKCOL", at, nil)
	var a *statusError
	if errors.As(err, &a) && a.status == http.StatusMethodNotAllowed { // it exists, or PUT will show that it does not
		return nil
	}

	above := at.JoinPath("../")
	if !missingFolder(err) || len(above.Path) >= len(at.Path) {
		return err
	}
	if err := h.makeFolder(ctx, above); err != nil {
		return err
	}

	return h.expectSuccess(ctx, "MKCOL", at, nil)
}

// unreadable are the statuses of a GET that say that no file is there, or that this target never lets
// one be read. Others, like 503 of a busy store, say nothing about the file.
var unreadable = []int{
	http.StatusNotFound, http.StatusGone, http.StatusUnauthorized, http.StatusForbidden, http.StatusMethodNotAllowed,
	http.StatusNotImplemented,
}

// Get implements [Target].
func (h *HTTP) Get(ctx context.Context, name string) ([]byte, error) {
	resp, err := h.do(ctx, http.MethodGet, h.at(name), nil)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return io.ReadAll(io.LimitReader(resp.Body, maxFile))
	}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	return nil, &statusError{http.MethodGet, resp.StatusCode, s3ErrorCode(text)}
}

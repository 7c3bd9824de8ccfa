// Package remote fetches an audit log from its server, step by step. It trusts nothing that it fetches, and verifies nothing.
package remote

import (
	"context"
	"crypto/x509"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/verifier/check"
	"chancery/verifier/folder"
	"chancery/verifier/leaf"
)

// MaxStep is the largest number of entries whose records the server gives at once.
const MaxStep = 1024

const requestTimeout = 2 * time.Minute

// The largest answers, in bytes.
const (
	maxNote    = 64 << 10
	maxBundle  = folder.Width * (2 + leaf.Max)
	maxRecords = 128 << 20
)

// Error says that the server has given no answer that can be verified. That proves nothing about the log, and may pass.
type Error struct {
	Status int // of HTTP, or 0
	Cause  error
}

func (e *Error) Error() string { return e.Cause.Error() }
func (e *Error) Unwrap() error { return e.Cause }

// IsRefusal reports whether the server does not accept the token.
func (e *Error) IsRefusal() bool {
	return e.Status == http.StatusUnauthorized || e.Status == http.StatusForbidden
}

// Failure returns an [*Error].
func Failure(format string, args ...any) error { return &Error{Cause: fmt.Errorf(format, args...)} }

// Server is the API of a CA. All errors of its methods are an [*Error].
type Server struct {
	base   string
	token  func() (string, error)
	client *http.Client
}

// New trusts only the given roots, or the system's roots if none are given. It asks for the token at each request, so that the token can be
// renewed.
func New(base *url.URL, roots []*x509.Certificate, token func() (string, error)) *Server {
	var pool *x509.CertPool
	if len(roots) > 0 {
		pool = x509.NewCertPool()
	}
	for _, root := range roots {
		pool.AddCert(root)
	}
	return &Server{base: strings.TrimSuffix(base.String(), "/"), token: token, client: NewHTTPClient(pool, requestTimeout)}
}

// Checkpoint returns the newest one.
func (s *Server) Checkpoint(ctx context.Context) (check.Checkpoint, error) {
	text, err := s.get(ctx, "checkpoint", maxNote)
	if err != nil {
		return check.Checkpoint{}, err
	}

	c, err := check.ReadCheckpoint(string(text))
	if err != nil {
		return check.Checkpoint{}, Failure("what it gives as its checkpoint: %w", err)
	}
	return c, nil
}

// Step returns the next entries after the first from, which must be fewer than the newest checkpoint has. It ends at the last checkpoint
// among them, if there is one.
func (s *Server) Step(ctx context.Context, from uint64, newest check.Checkpoint) (check.Step, error) {
	to := min(from+MaxStep, newest.Size)
	body, err := s.get(ctx, fmt.Sprintf("records?from=%d&to=%d", from, to), maxRecords)
	if err != nil {
		return check.Step{}, err
	}

	step, err := parseRecords(body, from, to)
	if err != nil {
		return check.Step{}, Failure("the records of the entries %d to %d: %w", from, to-1, err)
	}

	if to == newest.Size {
		step.Checkpoints = append(step.Checkpoints, newest)
	}
	if n := len(step.Checkpoints); n > 0 {
		to = step.Checkpoints[n-1].Size
	}
	step.Certificates = below(step.Certificates, to)
	step.Evidence = below(step.Evidence, to)

	step.Entries, err = s.entries(ctx, from, to)
	return step, err
}

// parseRecords reads the answer of /ledger/records as a step without entries.
func parseRecords(body []byte, from, to uint64) (check.Step, error) {
	var records struct {
		Certificates []folder.Record    `json:"certificates"`
		Evidence     []folder.Record    `json:"evidence"`
		Checkpoints  []check.Checkpoint `json:"checkpoints"`
	}
	if err := json.Unmarshal(body, &records); err != nil {
		return check.Step{}, err
	}

	previous := from
	for _, c := range records.Checkpoints {
		if c.Size <= previous || c.Size > to {
			return check.Step{}, errors.New("its checkpoints are not in order, or of other entries")
		}
		previous = c.Size
	}
	return check.Step{From: from, Certificates: records.Certificates, Evidence: records.Evidence, Checkpoints: records.Checkpoints}, nil
}

func below(all []folder.Record, end uint64) (records []folder.Record) {
	for _, r := range all {
		if r.Entry < end {
			records = append(records, r)
		}
	}
	return records
}

// entries returns from..to-1 out of their bundles (C2SP tlog-tiles).
func (s *Server) entries(ctx context.Context, from, to uint64) (entries [][]byte, err error) {
	for first := from - from%folder.Width; first < to; first += folder.Width {
		width := min(folder.Width, to-first)
		bundle, err := s.get(ctx, tilePath(tlog.Tile{H: 8, L: -1, N: int64(first / folder.Width), W: int(width)}), maxBundle)
		if err != nil {
			return nil, err
		}

		for index := first; index < first+width; index++ {
			entry, rest, ok := folder.Next(bundle)
			if !ok {
				return nil, Failure("the bundle of entry %d is cut short", index)
			}
			if index >= from {
				entries = append(entries, entry)
			}
			bundle = rest
		}
	}
	return entries, nil
}

// tilePath turns the path that package tlog gives a tile into the path of C2SP tlog-tiles, which has no height and calls data entries.
func tilePath(t tlog.Tile) string {
	return "tile/" + strings.Replace(strings.TrimPrefix(t.Path(), "tile/8/"), "data/", "entries/", 1)
}

// Authorities returns the CAs and the officers of this moment.
func (s *Server) Authorities(ctx context.Context) (*check.Authorities, error) {
	body, err := s.get(ctx, "authorities", maxRecords)
	if err != nil {
		return nil, err
	}

	var all check.Authorities
	if err := json.Unmarshal(body, &all); err != nil {
		return nil, Failure("its list of CAs and officers: %w", err)
	}
	return &all, nil
}

// Tiles returns a reader of hashes, which works until ctx is done.
func (s *Server) Tiles(ctx context.Context) tlog.TileReader {
	return tileFunc(func(t tlog.Tile) ([]byte, error) { return s.get(ctx, tilePath(t), folder.Width*tlog.HashSize) })
}

type tileFunc func(tlog.Tile) ([]byte, error)

func (tileFunc) Height() int                     { return 8 }
func (tileFunc) SaveTiles([]tlog.Tile, [][]byte) {}

func (read tileFunc) ReadTiles(tiles []tlog.Tile) (all [][]byte, err error) {
	for _, t := range tiles {
		hashes, err := read(t)
		if err != nil {
			return nil, err
		}
		all = append(all, hashes)
	}
	return all, nil
}

// get returns what is at a path below /ledger/.
func (s *Server) get(ctx context.Context, path string, limit int64) ([]byte, error) {
	token, err := s.token()
	if err != nil {
		return nil, Failure("reading the token: %w", err)
	}

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.base+"/ledger/"+path, nil)
	if err != nil {
		return nil, Failure("%w", err)
	}
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("User-Agent", "chancery-verify")
	request.Header.Set("Cache-Control", "no-cache") // an old checkpoint from a cache would look like a rollback

	response, err := s.client.Do(request)
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		return nil, Failure("%w; give the CA's root certificate with --roots", WithoutURL(err))
	}
	if err != nil {
		return nil, Failure("%w", WithoutURL(err))
	}
	defer response.Body.Close()

	body, err := io.ReadAll(io.LimitReader(response.Body, limit+1))
	switch {
	case response.StatusCode != http.StatusOK:
		return nil, &Error{Status: response.StatusCode, Cause: explain(path, response.StatusCode, body)}
	case err != nil:
		return nil, Failure("reading /ledger/%s: %w", path, err)
	case int64(len(body)) > limit:
		return nil, Failure("/ledger/%s has more than %d bytes", path, limit)
	}
	return body, nil
}

// explain describes a status, with the detail of a problem document (RFC 9457) if the body is such a document.
func explain(path string, status int, body []byte) error {
	route, _, _ := strings.Cut(path, "?")
	text := fmt.Sprintf("/ledger/%s answers with status %d", route, status)

	var problem struct {
		Detail string `json:"detail"`
	}
	if json.Unmarshal(body, &problem) == nil && problem.Detail != "" {
		text += fmt.Sprintf(", %.200q", problem.Detail)
	}

	switch {
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		text += "; the token must be valid and have the permission ledger.read, as the role auditor does"
	case status/100 == 3:
		text += ", a redirect, which is not followed"
	}
	return errors.New(text)
}

package signing

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"time"

	"chancery/ca/clienterror"
	"chancery/formats/timestamp"
)

// Stamping has signatures time-stamped here, or by the authority that a policy names.
type Stamping struct {
	Own    *Authority
	Client *http.Client
}

// ErrStamping means that another authority returned no valid time-stamp.
var ErrStamping = clienterror.New("the time-stamping authority returned no time-stamp", clienterror.Unavailable,
	"the time-stamping authority of this key is not issuing time-stamps at the moment; try again later; the server's log has the cause")

// Stamp implements [Stamps].
func (s Stamping) Stamp(ctx context.Context, url string, r timestamp.Request, requester string) ([]byte, error) {
	r.Certificates = true
	if url == "" {
		return s.Own.Stamp(ctx, r, requester, "")
	}

	var err error
	if r.Nonce, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 64)); err != nil {
		return nil, err
	}

	token, err := s.request(ctx, url, r)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrStamping, url, err)
	}

	return token, nil
}

// maxStampResponse bounds the answer of another authority, in bytes: a chain of certificates fits.
const maxStampResponse = 64 << 10

// maxStampOff is how far the time of another authority may be from ours; beyond that, one of the two is wrong.
const maxStampOff = 5 * time.Minute

// request makes one request over HTTP (RFC 3161 §3.4).
func (s Stamping) request(ctx context.Context, url string, r timestamp.Request) ([]byte, error) {
	query, err := r.Encode()
	if err != nil {
		return nil, err
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(query))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/timestamp-query")

	res, err := s.Client.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()

	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("it responded %s", res.Status)
	}

	answer, err := io.ReadAll(io.LimitReader(res.Body, maxStampResponse))
	if err != nil {
		return nil, err
	}

	token, err := timestamp.ReadResponse(answer, r)
	if err != nil {
		return nil, err
	}
	stamp, err := timestamp.Read(token)
	if err == nil && time.Since(stamp.Time).Abs() > maxStampOff {
		err = fmt.Errorf("it reports the time as %s", stamp.Time.Format(time.RFC3339))
	}

	return token, err
}

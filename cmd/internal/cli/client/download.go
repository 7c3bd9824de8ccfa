package client

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"chancery/api"
)

// Download copies a file of any size to w, from an offset on (RFC 9110 §14.2).
func (r *Remote) Download(ctx context.Context, op api.Query[api.Raw], offset int64, w io.Writer) error {
	client, req, err := r.prepare(ctx, op.Operation, nil)
	if err != nil {
		return err
	}
	if offset > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}

	resp, err := r.do(client, req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	if offset > 0 && resp.StatusCode != http.StatusPartialContent {
		return fmt.Errorf("asking %s: it does not continue an interrupted download", r.Server)
	}

	_, err = io.Copy(w, resp.Body)
	return err
}

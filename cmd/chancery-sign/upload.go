package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"chancery/api"
	"chancery/internal/egress"
)

// uploadTime is how long the server gives an upload.
const uploadTime = 15 * time.Minute

// Upload implements signclient.Server.
func (s *server) Upload(ctx context.Context, op api.Operation, contentType string, body io.Reader) (*http.Response, error) {
	token, err := s.credential(ctx)
	if err != nil {
		return nil, err
	}

	req, err := http.NewRequestWithContext(ctx, op.Method, strings.TrimSuffix(s.Server, "/")+op.Path, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", contentType)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}

	resp, err := egress.Client(s.client.Transport, uploadTime).Do(req)
	if err != nil {
		return nil, fmt.Errorf("sending a file to the server: %w", err)
	}
	if resp.StatusCode/100 == 2 {
		return resp, nil
	}

	defer resp.Body.Close()
	return nil, refusal(resp)
}

package clients

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/crypto/acme"

	"chancery/test/fake/device"
	"chancery/test/faults/model"
	"chancery/test/kit/await"
)

// members is a JSON object.
type members = map[string]any

// node sends requests to one node, under the CA's public URL, as a load balancer would.
type node struct {
	url, plainURL string
	web           *http.Client
}

func newNode(t testing.TB, ca CA, index int) *node {
	at := ca.Nodes[index]
	roots := x509.NewCertPool()
	roots.AddCert(ca.Root)

	transport := &http.Transport{
		TLSClientConfig:     &tls.Config{RootCAs: roots},
		MaxIdleConnsPerHost: 32,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			if address != at.HTTP {
				address = at.HTTPS
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		},
	}
	t.Cleanup(transport.CloseIdleConnections)

	return &node{url: ca.URL, plainURL: "http://" + at.HTTP, web: &http.Client{Transport: transport, Timeout: await.Patience}}
}

// do makes a call at some node that listens, and records it. send adds to the call what the answer says.
func (c *Clients) do(call model.Call, send func(*node, *model.Call) error) (err error) {
	for _, index := range rand.Perm(len(c.nodes)) {
		attempt := call
		attempt.Node = index
		attempt.Start = c.history.Now()
		err = send(c.nodes[index], &attempt)
		attempt.End = c.history.Now()

		attempt.Outcome = outcomeOf(err)
		attempt.Status = statusOf(err)
		if err != nil {
			attempt.Error = err.Error()
		}
		c.history.Add(attempt)

		if !errors.Is(err, syscall.ECONNREFUSED) {
			break
		}
	}
	return err
}

// outcomeOf reads an error as docs/reference/api.md does under "Retries", but doubts every status from 500 on.
func outcomeOf(err error) model.Outcome {
	status := statusOf(err)
	_, failedBySCEP := errors.AsType[*device.Failure](err)
	switch {
	case err == nil:
		return model.OK
	case status/100 == 4, failedBySCEP, errors.Is(err, syscall.ECONNREFUSED):
		return model.Refused
	}
	return model.Unknown
}

// statusOf returns the HTTP status of an error, or 0 if no answer came.
func statusOf(err error) int {
	if refusal, ok := errors.AsType[*device.Refused](err); ok {
		return refusal.Status
	}
	if problem, ok := errors.AsType[*acme.Error](err); ok {
		return problem.StatusCode
	}
	return 0
}

// ignoring returns nil for an error with one of these statuses.
func ignoring(err error, statuses ...int) error {
	if slices.Contains(statuses, statusOf(err)) {
		return nil
	}
	return err
}

// answered returns nil for a refusal too. It is for calls that are made to see whether they are refused.
func answered(err error) error {
	if outcomeOf(err) == model.Refused && !errors.Is(err, syscall.ECONNREFUSED) {
		return nil
	}
	return err
}

// request is one to the REST API or to Vault's. Without a body, it is a GET.
type request struct {
	path           string
	token          string
	idempotencyKey string
	body           any
}

// send decodes the answer into out, unless that is nil.
func (n *node) send(r request, out any) error {
	h := must(http.NewRequest(http.MethodGet, n.url+r.path, nil))
	if r.body != nil {
		h = must(http.NewRequest(http.MethodPost, n.url+r.path, bytes.NewReader(must(json.Marshal(r.body)))))
		h.Header.Set("Content-Type", "application/json")
	}
	if r.idempotencyKey != "" {
		h.Header.Set("Idempotency-Key", r.idempotencyKey)
	}

	switch {
	case r.token == "":
	case strings.HasPrefix(r.path, "/v1/"):
		h.Header.Set("X-Vault-Token", r.token)
	default:
		h.Header.Set("Authorization", "Bearer "+r.token)
	}

	body, err := n.fetch(h)
	if err != nil {
		return err
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(body, out)
}

func (n *node) fetch(r *http.Request) ([]byte, error) {
	answer, err := n.web.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()

	body, err := io.ReadAll(answer.Body)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode/100 != 2 {
		return nil, &device.Refused{Status: answer.StatusCode, Text: fmt.Sprintf("%s: %s", r.URL.Path, bytes.TrimSpace(body))}
	}
	return body, nil
}

// ask makes a call whose answer adds nothing to its record.
func (c *Clients) ask(call model.Call, r request, out any) error {
	return c.do(call, func(n *node, _ *model.Call) error { return n.send(r, out) })
}

// asAdmin returns a request with the admin token.
func (c *Clients) asAdmin(path string, body any) request {
	return request{path: path, token: c.ca.AdminToken, body: body}
}

// loaded completes a call of [model.Load]. An answer that the object is unknown is a result like any other.
func loaded(call *model.Call, value string, err error) error {
	call.Value = value
	if statusOf(err) == http.StatusNotFound {
		call.Value = model.Missing
		return nil
	}
	return err
}

// seenGood completes a call that has asked for the status of a certificate. Only the answer "good" is a claim.
func seenGood(call *model.Call, good bool) {
	if good {
		call.Op = model.Use
		call.Value = "good"
	}
}

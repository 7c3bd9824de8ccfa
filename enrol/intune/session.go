package intune

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
	"uuid"

	"golang.org/x/sync/singleflight"

	"chancery/audit"
)

// What Microsoft's library has as constants.
const (
	intuneAppID = "0000000a-0000-0000-c000-000000000000"
	serviceName = "ScepRequestValidationFEService"
	apiVersion  = "2018-02-20"
)

// app is one app registration.
type app struct {
	client   *Client
	settings Settings
	current  atomic.Pointer[session]
	opening  singleflight.Group
}

// session is the outcome of a login, until a time.
type session struct {
	service, token string
	err            error
	until          time.Time
}

// retryAfter keeps strangers from having a wrong secret tried again and again.
const retryAfter = 5 * time.Second

func (a *app) session(ctx context.Context) (*session, error) {
	if s := a.current.Load(); s != nil && time.Now().Before(s.until) {
		return s, s.err
	}

	opened := a.opening.DoChan("", func() (any, error) {
		s, err := a.open(context.WithoutCancel(ctx))
		if err != nil {
			s = &session{err: err, until: time.Now().Add(retryAfter)}
		}
		a.current.Store(s)
		return s, err
	})

	select {
	case r := <-opened:
		return r.Val.(*session), r.Err
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrOutage, ctx.Err())
	}
}

// open finds the tenant's service in Microsoft Graph, and gets a token for it.
func (a *app) open(ctx context.Context) (*session, error) {
	graph, err := a.login(ctx, a.settings.graph())
	if err != nil {
		return nil, err
	}

	var list struct {
		Value []struct {
			Name string `json:"providerName"`
			URI  string `json:"uri"`
		} `json:"value"`
	}

	at := a.settings.graph() + "/v1.0/servicePrincipals/appId=" + intuneAppID + "/endpoints"
	if err := a.exchange(ctx, http.MethodGet, at, headerFor(graph.token), nil, &list); err != nil {
		return nil, fmt.Errorf("listing Intune's services, which needs the permission Application.Read.All: %w", err)
	}

	for _, one := range list.Value {
		if !strings.EqualFold(one.Name, serviceName) || !isSecure(one.URI) {
			continue
		}
		s, err := a.login(ctx, a.settings.resource())
		if err != nil {
			return nil, err
		}
		s.service = strings.TrimSuffix(one.URI, "/")
		return s, nil
	}

	return nil, errors.New("the tenant has no service that validates SCEP requests; check that it has a licence for Intune")
}

// login gets a token by the client credentials grant (RFC 6749 §4.4).
func (a *app) login(ctx context.Context, resource string) (*session, error) {
	secret, err := a.client.Secret(a.settings.ClientID)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSecret, err)
	}

	form := url.Values{
		"grant_type": {"client_credentials"}, "client_id": {a.settings.ClientID}, "client_secret": {secret},
		"scope": {resource + "/.default"},
	}
	var answer struct {
		Token   string `json:"access_token"`
		Seconds int64  `json:"expires_in"`
	}

	header := http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
	at := a.settings.Login() + "/" + a.settings.Tenant + "/oauth2/v2.0/token"
	if err := a.exchange(ctx, http.MethodPost, at, header, []byte(form.Encode()), &answer); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrLogin, err)
	}

	lasts := time.Duration(min(answer.Seconds, 3600)) * time.Second
	return &session{token: answer.Token, until: time.Now().Add(lasts / 2)}, nil
}

func headerFor(token string) http.Header {
	return http.Header{"Authorization": {"Bearer " + token}, "Client-Request-Id": {uuid.NewV4().String()}}
}

func (a *app) call(ctx context.Context, path string, b body, into any) error {
	s, err := a.session(ctx)
	if err != nil {
		return err
	}

	text, err := json.Marshal(b)
	if err != nil {
		return err
	}

	header := headerFor(s.token)
	header.Set("Content-Type", "application/json")
	header.Set("Api-Version", apiVersion)
	header.Set("UserAgent", a.client.Caller)
	err = a.exchange(ctx, http.MethodPost, s.service+path, header, text, into)
	if errors.Is(err, errDenied) { // the permission may be gone, or the service have moved
		err = fmt.Errorf("the app needs Intune's permission scep_challenge_provider: %w", err)
		a.current.Store(&session{err: err, until: time.Now().Add(retryAfter)})
	}

	return err
}

var errDenied = errors.New("access is denied")

const maxAnswer = 1 << 20

func (a *app) exchange(ctx context.Context, method, at string, header http.Header, body []byte, into any) error {
	r, err := http.NewRequestWithContext(ctx, method, at, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header = header

	res, err := a.client.HTTP.Do(r)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrOutage, err)
	}
	defer res.Body.Close()

	text, err := io.ReadAll(io.LimitReader(res.Body, maxAnswer))
	if err != nil {
		return fmt.Errorf("%w: %w", ErrOutage, err)
	}
	if res.StatusCode == http.StatusOK {
		return json.Unmarshal(text, into)
	}

	var problem struct {
		Description string `json:"error_description"`
	}
	_ = json.Unmarshal(text, &problem) // only the login has this form

	err = fmt.Errorf("%s answers %d: %s", r.URL.Host, res.StatusCode, oneLine(cmp.Or(problem.Description, string(text)), 300))
	if res.StatusCode == http.StatusUnauthorized || res.StatusCode == http.StatusForbidden {
		return fmt.Errorf("%w: %w", errDenied, err)
	}
	if res.StatusCode == http.StatusTooManyRequests || res.StatusCode >= http.StatusInternalServerError {
		return fmt.Errorf("%w: %w", ErrOutage, err)
	}

	return err
}

// oneLine returns at most limit bytes of Microsoft's text, whose lines end in CR LF.
func oneLine(text string, limit int) string {
	return audit.Text(strings.Join(strings.Fields(text), " "), limit)
}

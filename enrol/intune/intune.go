// Package intune asks Microsoft Intune whether it has told a device to request a certificate, and reports the outcome.
//
// Microsoft specifies the calls only by its library, github.com/microsoft/Intune-Resource-Access (src/CsrValidation).
package intune

import (
	"cmp"
	"context"
	"crypto/sha1" //nolint:gosec // Intune names certificates by this hash
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"

	"chancery/audit"
	"chancery/ca/clienterror"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Settings identifies an application that is registered in Entra ID. Its secret is in the configuration file, under
// enrol.intune_secrets.
type Settings struct {
	// Tenant is the directory (tenant) ID.
	Tenant string `json:"tenant"`

	// ClientID is the application (client) ID.
	ClientID string `json:"client_id"`

	// LoginURL replaces the address of the login service, for national clouds.
	LoginURL string `json:"login_url,omitzero"`

	// GraphURL replaces the address of Microsoft Graph, for national clouds.
	GraphURL string `json:"graph_url,omitzero"`

	// IntuneURL replaces the Intune resource for which tokens are issued, for national clouds.
	IntuneURL string `json:"intune_url,omitzero"`
}

var plainID = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9.-]{0,252}$`)

// Check refuses settings that cannot work.
func (s Settings) Check() error {
	if !plainID.MatchString(s.Tenant) || !plainID.MatchString(s.ClientID) {
		return errors.New("tenant and client_id are the directory ID and the application ID of the app registration")
	}
	for _, text := range []string{s.Login(), s.graph(), s.resource()} {
		if !isSecure(text) {
			return fmt.Errorf("%q is not a URL like https://HOST", refusal.Clip(text))
		}
	}
	return nil
}

// isSecure reports whether a secret may be sent to a URL. The guard of outgoing connections keeps loopback for development.
func isSecure(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.User != nil || u.RawQuery != "" {
		return false
	}
	return u.Scheme == "https" || u.Scheme == "http" && u.Hostname() == "127.0.0.1"
}

// Login returns where the client secret is sent.
func (s Settings) Login() string {
	return strings.TrimSuffix(cmp.Or(s.LoginURL, "https://login.microsoftonline.com"), "/")
}

func (s Settings) graph() string {
	return strings.TrimSuffix(cmp.Or(s.GraphURL, "https://graph.microsoft.com"), "/")
}

// resource ends in a slash, which is part of its name.
func (s Settings) resource() string {
	return strings.TrimSuffix(cmp.Or(s.IntuneURL, "https://api.manage.microsoft.com"), "/") + "/"
}

// ErrUnavailable means that Intune could not be asked.
var ErrUnavailable = clienterror.New("Intune cannot be asked", clienterror.Unavailable,
	"Intune cannot be asked at the moment; try again later")

// Why Intune could not be asked. With none of these, the tenant lacks a permission or a licence.
var (
	ErrSecret = errors.New("reading the client secret")
	ErrLogin  = errors.New("logging in")
	ErrOutage = errors.New("the service is unreachable") // the error can come with ErrLogin
)

// Client talks to any number of tenants.
type Client struct {
	HTTP   *http.Client
	Secret func(clientID string) (string, error)
	Caller string // product and version, for Intune's logs

	apps sync.Map // *app by Settings
}

// Call is about one request of a device.
type Call struct {
	Settings    Settings
	Transaction string
	CSR         []byte // DER
}

type report struct {
	Transaction string `json:"transactionId"`
	CSR         []byte `json:"certificateRequest"`
	Caller      string `json:"callerInfo"`

	Thumbprint string `json:"certificateThumbprint,omitzero"`
	Serial     string `json:"certificateSerialNumber,omitzero"`
	Expires    string `json:"certificateExpirationDateUtc,omitzero"`
	Issuer     string `json:"issuingCertificateAuthority,omitzero"`

	Result      int64  `json:"hResult,omitzero"`
	Description string `json:"errorDescription,omitzero"`
}

type body struct {
	Request      *report `json:"request,omitzero"`
	Notification *report `json:"notification,omitzero"`
}

func (c *Client) reportOf(call Call) *report {
	return &report{Transaction: call.Transaction, CSR: call.CSR, Caller: c.Caller}
}

// Validate returns nil if Intune confirms a request. Errors: *refusal.Error, [ErrUnavailable].
func (c *Client) Validate(ctx context.Context, call Call) error {
	return c.post(ctx, call.Settings, "validateRequest", body{Request: c.reportOf(call)})
}

// Succeeded reports the certificate, which is DER. After an error it must not be released.
func (c *Client) Succeeded(ctx context.Context, call Call, der []byte) error {
	cert, err := certfile.Parse(der)
	if err != nil {
		return err
	}
	r := c.reportOf(call)
	r.Thumbprint = fmt.Sprintf("%X", sha1.Sum(der)) //nolint:gosec // see above
	r.Serial = fmt.Sprintf("%X", cert.SerialNumber.Bytes())
	r.Expires = cert.NotAfter.UTC().Format("2006-01-02T15:04:05.000Z")
	r.Issuer = cert.Issuer.String()
	return c.post(ctx, call.Settings, "successNotification", body{Notification: r})
}

// deniedByCA is CERTSRV_E_ADMIN_DENIED_REQUEST ([MS-ERREF] §2.1.1), which Intune's console shows.
const deniedByCA = 0x80094014

// Failed reports that a request which Intune had confirmed got no certificate.
func (c *Client) Failed(ctx context.Context, call Call, why string) error {
	r := c.reportOf(call)
	r.Result = deniedByCA
	r.Description = audit.Text(why, 250) // Intune takes 255 characters
	return c.post(ctx, call.Settings, "failureNotification", body{Notification: r})
}

func (c *Client) post(ctx context.Context, s Settings, action string, b body) error {
	a := c.app(s)
	var answer struct {
		Code        string `json:"code"`
		Description string `json:"errorDescription"`
	}
	if err := a.call(ctx, "/ScepActions/"+action, b, &answer); err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if answer.Code != "Success" {
		return refusal.New(refusal.NotAllowed, "", "Intune refused the request with %q: %s",
			refusal.Clip(answer.Code), oneLine(answer.Description, 400))
	}

	return nil
}

// Check returns why the server cannot log in to a tenant or find its service, or nil. It uses what it has cached.
func (c *Client) Check(ctx context.Context, s Settings) error {
	_, err := c.app(s).session(ctx)
	return err
}

func (c *Client) app(s Settings) *app {
	a, _ := c.apps.LoadOrStore(s, &app{client: c, settings: s})
	return a.(*app)
}

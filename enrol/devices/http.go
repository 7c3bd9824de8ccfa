package devices

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/ca/clienterror"
	"chancery/internal/dn"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
)

// Failure is the part of an error that may be shown to a device.
type Failure struct {
	Status     int // of HTTP
	Text       string
	ID         string // by which administrators find the cause
	RetryAfter int    // in seconds; 0: waiting does not help
}

var statuses = map[refusal.Code]int{
	refusal.Denied:            http.StatusUnauthorized,
	refusal.NotAllowed:        http.StatusForbidden,
	refusal.BadName:           http.StatusForbidden,
	refusal.NotFound:          http.StatusNotFound,
	refusal.WrongUsage:        http.StatusMethodNotAllowed,
	refusal.TooLarge:          http.StatusRequestEntityTooLarge,
	refusal.QuotaSpent:        http.StatusTooManyRequests,
	refusal.KeyDisabled:       http.StatusServiceUnavailable,
	refusal.WrongState:        http.StatusServiceUnavailable,
	refusal.IssuerUnavailable: http.StatusServiceUnavailable,
}

// failureOf puts an error into the terms of EST and SCEP.
func failureOf(err error) Failure {
	if r := refusal.As(err); r != nil {
		return failureOfRefusal(r)
	}

	// SCEP signs a final refusal for any status below 500, and none of these errors is the device's fault.
	told := clienterror.For(err)
	if !told.Transient() {
		return Failure{Status: http.StatusInternalServerError, Text: "the CA failed; its log has the cause"}
	}

	return Failure{Status: told.Status(), Text: told.Message, RetryAfter: told.RetryAfter()}
}

func failureOfRefusal(r *refusal.Error) Failure {
	f := Failure{Status: cmp.Or(statuses[r.Code], http.StatusBadRequest), Text: r.Detail}
	if r.Code == refusal.BadCSR || r.Code == refusal.BadPublicKey { // their details say "it"
		f.Text = r.Field + ": " + r.Detail
	}
	if f.Status == http.StatusTooManyRequests || f.Status == http.StatusServiceUnavailable {
		f.RetryAfter = clienterror.Unavailable.RetryAfter()
	}

	return f
}

// AddressOf returns where a request came from.
func AddressOf(r *http.Request) string {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return host
}

// requestError is an error with what the device asked for.
type requestError struct {
	error
	asked string
}

func (e requestError) Unwrap() error { return e.error }

// AboutRequest lets [Service.Report] say which device an error is about. Behind a proxy or NAT, its address does not.
func AboutRequest(err error, csr *x509.CertificateRequest) error {
	var asked []string
	if subject := dn.Text(csr.RawSubject); subject != "" {
		asked = append(asked, plaintext.Clip(subject, 150))
	}
	read := certprofile.CSR{CertificateRequest: csr}
	_ = read.ReadNames() // the names before a malformed name still help
	for _, n := range read.Names {
		asked = append(asked, n.String())
	}
	return requestError{err, plaintext.Clip(strings.Join(asked, ", "), 300)}
}

// Report counts an error, and keeps it for administrators: few devices show why they were refused.
func (s *Service) Report(w http.ResponseWriter, r *http.Request, protocol Protocol, err error) Failure {
	f := failureOf(err)
	f.ID = w.Header().Get("X-Request-Id")
	kept := workload.Refusal{ID: f.ID, Path: r.URL.Path, Address: AddressOf(r), Told: f.Text}
	if about, ok := errors.AsType[requestError](err); ok && about.asked != "" {
		kept.Told += fmt.Sprintf("; the request was for %q", about.asked)
	}

	if refused := refusal.As(err); refused != nil {
		kind := string(protocol) + ":" + string(refused.Code)
		s.cfg.Ledger.Refused(audit.Refusal{Kind: kind, Detail: refused.Field, Client: kept.Address})
		s.cfg.Log.Info("a device was refused", "id", f.ID, "why", kept.Told) // not every refusal is kept
	} else {
		kept.Cause = err.Error()
		s.cfg.Log.Log(r.Context(), clienterror.For(err).LogLevel(), "a device was not enrolled", "id", f.ID, "err", err)
	}

	if _, err := s.cfg.Workloads.Record(r.Context(), kept); err != nil {
		s.cfg.Log.Warn("a refusal was not recorded", "id", f.ID, "err", err)
	}

	return f
}

// RefusalsFor picks the refusals of devices and of SSH. Anyone who invites devices needs them, but not the causes of the server's own
// failures.
func RefusalsFor(reader admin.Principal, all []workload.Refusal) (out []workload.Refusal) {
	for _, r := range all {
		if !reader.MaySome(rbac.ReadServiceAccounts) {
			r.Cause = ""
		}
		if strings.HasPrefix(r.Path, "/") { // see [workload.Refusal]
			out = append(out, r)
		}
	}
	return out
}

// IsDevicePath reports whether a request came by EST or SCEP.
func IsDevicePath(path string) bool {
	return strings.HasPrefix(path+"/", ESTPrefix) || strings.HasPrefix(path+"/", SCEPPrefix)
}

// Write answers with the failure in plain text.
func (f Failure) Write(w http.ResponseWriter) {
	if f.Status == http.StatusUnauthorized {
		// Header.Set would write Www-Authenticate. libest sends its password only after this very spelling (see
		// est_io_parse_http_auth_request in src/est/est_client_http.c), and it is in firmware that users cannot change.
		w.Header()["WWW-Authenticate"] = []string{`Basic realm="chancery"`}
	}
	if f.RetryAfter > 0 {
		w.Header().Set("Retry-After", strconv.Itoa(f.RetryAfter))
	}

	text := f.Text
	if f.ID != "" {
		text += " (" + f.ID + ")"
	}
	http.Error(w, text, f.Status)
}

// maxBody bounds a request in bytes.
const maxBody = 64 << 10

// ReadBody reads the body of a request, however its length is announced. Errors: *refusal.Error.
func ReadBody(r *http.Request) ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	if err != nil {
		return nil, refusal.New(refusal.Invalid, "", "the request broke off")
	}
	if len(body) > maxBody {
		return nil, refusal.New(refusal.TooLarge, "", "a request has at most %d bytes", maxBody)
	}
	return body, nil
}

// Credential returns the password of Basic authentication with any user name, or a bearer token.
func Credential(r *http.Request) (secret string, ok bool) {
	if _, password, ok := r.BasicAuth(); ok {
		return password, true
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return token, strings.EqualFold(scheme, "Bearer")
}

// Detach gives issuance its own timeout, so that a device that hangs up leaves nothing half done.
func Detach(r *http.Request) (*http.Request, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), 30*time.Second)
	return r.WithContext(ctx), cancel
}

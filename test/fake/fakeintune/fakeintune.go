// Package fakeintune stands in for Microsoft's login, Graph and Intune, as github.com/microsoft/Intune-Resource-Access calls them.
package fakeintune

import (
	"crypto/x509"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
)

// The one app registration.
const (
	Tenant   = "corp.example"
	ClientID = "0f0e0d0c-0000-4000-8000-000000000001"
	Secret   = "the~secret"
)

// Report is a request or notification.
type Report struct {
	Transaction string    `json:"transactionId"`
	CSR         []byte    `json:"certificateRequest"`
	Caller      string    `json:"callerInfo"`
	Thumbprint  string    `json:"certificateThumbprint"`
	Serial      string    `json:"certificateSerialNumber"`
	Expires     time.Time `json:"certificateExpirationDateUtc"`
	Issuer      string    `json:"issuingCertificateAuthority"`
	Result      int64     `json:"hResult"`
	Description string    `json:"errorDescription"`
}

// Server confirms the requests whose common names it was told to expect.
type Server struct {
	URL string

	mu       sync.Mutex
	expected map[string]bool // common names; false: the success notification fails
	last     map[string]Report
}

// New starts one.
func New(t testing.TB) *Server {
	s := &Server{expected: map[string]bool{}, last: map[string]Report{}}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /"+Tenant+"/oauth2/v2.0/token", login)
	mux.HandleFunc("GET /v1.0/servicePrincipals/appId=0000000a-0000-0000-c000-000000000000/endpoints", s.endpoints)
	mux.HandleFunc("POST /service/ScepActions/{action}", s.act)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	s.URL = server.URL
	return s
}

// Settings returns the member intune of a provisioner.
func (s *Server) Settings() string {
	return fmt.Sprintf(`{"tenant": %q, "client_id": %q, "login_url": %q, "graph_url": %[3]q}`, Tenant, ClientID, s.URL)
}

// Expect has requests for a common name confirmed.
func (s *Server) Expect(commonName string, takesNotification bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expected[commonName] = takesNotification
}

// Last returns the last report of an action, such as successNotification.
func (s *Server) Last(action string) Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last[action]
}

func login(w http.ResponseWriter, r *http.Request) {
	if r.PostFormValue("grant_type") != "client_credentials" || r.PostFormValue("client_id") != ClientID ||
		r.PostFormValue("client_secret") != Secret {
		const why = `{"error": "invalid_client", "error_description": "AADSTS7000215: Invalid client secret.\r\nTrace ID: 1"}`
		http.Error(w, why, http.StatusUnauthorized)
		return
	}
	fmt.Fprintf(w, `{"token_type": "Bearer", "expires_in": 3599, "access_token": %q}`, r.PostFormValue("scope"))
}

func (s *Server) endpoints(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != "Bearer "+s.URL+"/.default" {
		http.Error(w, "{}", http.StatusUnauthorized)
		return
	}
	fmt.Fprintf(w, `{"value": [{"providerName": "PkiConnectorFEService", "uri": "%s/other"},
		{"providerName": "ScepRequestValidationFEService", "uri": "%[1]s/service"}]}`, s.URL)
}

func (s *Server) act(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Authorization") != "Bearer https://api.manage.microsoft.com//.default" {
		http.Error(w, "{}", http.StatusUnauthorized)
		return
	}

	action, member := r.PathValue("action"), "notification"
	if action == "validateRequest" {
		member = "request"
	}

	var body map[string]Report
	malformed := json.UnmarshalRead(r.Body, &body, json.RejectUnknownMembers(true))
	report := body[member]
	csr, err := x509.ParseCertificateRequest(report.CSR)
	if malformed != nil || err != nil || report.Transaction == "" || report.Caller == "" || len(report.Description) > 255 ||
		r.Header.Get("Api-Version") != "2018-02-20" || r.Header.Get("Client-Request-Id") == "" ||
		!strings.HasPrefix(r.Header.Get("Content-Type"), "application/json") {
		http.Error(w, "{}", http.StatusBadRequest)
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	s.last[action] = report
	switch takes, known := s.expected[csr.Subject.CommonName]; {
	case !known:
		fmt.Fprint(w, `{"code": "SubjectNameMismatch", "errorDescription": "The subject is not that of the challenge."}`)
	case !takes && action == "successNotification":
		http.Error(w, "{}", http.StatusServiceUnavailable)
	default:
		fmt.Fprint(w, `{"code": "Success", "errorDescription": null}`)
	}
}

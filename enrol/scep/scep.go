// Package scep serves the Simple Certificate Enrolment Protocol (RFC 8894). Package devices decides who gets what.
//
// Anyone can make the server decrypt and sign, so requests are counted before that. The protocol runs over plain HTTP and its
// failures are not encrypted, so whatever follows from a decrypted request is told only to administrators.
//
// The operations are GetCACaps, GetCACert and PKIOperation, and the messages are PKCSReq and RenewalReq. GetNextCACert, CertPoll, GetCert
// and GetCRL are not supported, so no request waits for a person. A reply has the new certificate without its chain.
//
// An eavesdropper on plain HTTP can send a device's encrypted request under another signature before the original arrives. That reveals
// the certificate, which is still for the device's key, and which the device still gets. An attacker who controls the server gets only
// content keys from the worker. By our estimate, tens of millions of recorded uses would still let that attacker compute one arbitrary
// signature of the RA's key, as PKCS #1 v1.5 allows. No CA's key is affected.
//
// SCEP over HTTP exposes a device's password to an impostor unless the device checks the CA's fingerprint, and with allow_des also to
// eavesdroppers. Anyone can make SCEP's key decrypt and sign, up to scep.per_second, which grows the audit log and can crowd out real
// devices. A key in software is in the server's memory, and its uses are not recorded.
package scep

import (
	"context"
	"encoding/base64"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"chancery/ca"
	"chancery/ca/pkcs7"
	"chancery/enrol/devices"
	"chancery/hsmstore/batching"
	"chancery/internal/ratelimit"
	"chancery/internal/refusal"
)

// Server is the handler of everything below [devices.SCEPPrefix].
type Server struct {
	Devices *devices.Service
	CA      *ca.Authority
	Keys    devices.Cluster
	// Setting returns a value that all nodes share, and stores the result of create if there is none yet.
	Setting func(ctx context.Context, name string, create func() ([]byte, error)) ([]byte, error)
	Node    string

	uses     batching.Batcher
	budgets  sync.Map // *ratelimit.Budget by provisioner and operation
	software softwareKeys
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r, cancel := devices.Detach(r)
	defer cancel()
	w.Header().Set("Cache-Control", "no-store")
	if err := s.serve(w, r); err != nil {
		s.Devices.Report(w, r, devices.SCEP, err).Write(w)
	}
}

// capabilities (RFC 8894 §3.5.2) include SHA-384, without which strongSwan 5.9 misreads the others.
const capabilities = "AES\nDES3\nPOSTPKIOperation\nRenewal\nSCEPStandard\nSHA-1\nSHA-256\nSHA-384\nSHA-512\n"

func (s *Server) serve(w http.ResponseWriter, r *http.Request) error {
	name, rest, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, devices.SCEPPrefix), "/") // clients append pkiclient.exe and the like
	p, err := s.Devices.Find(r.Context(), name, devices.SCEP)
	if err != nil {
		return err
	}
	if rest == JamfPath {
		return s.challengeForJamf(w, r, p)
	}

	switch strings.ToLower(parameter(r, "operation")) {
	case "getcacaps":
		write(w, "text/plain", []byte(capabilities))
		return nil
	case "getcacert":
		return s.certificates(w, r, p)
	case "pkioperation":
		return s.operate(w, r, p)
	}

	return refusal.New(refusal.Invalid, "operation", "this is a SCEP server; operation must be GetCACaps, GetCACert or PKIOperation")
}

// parameter reads the query without taking + for a space, as macOS does not escape base64.
func parameter(r *http.Request, name string) string {
	for pair := range strings.SplitSeq(r.URL.RawQuery, "&") {
		if value, found := strings.CutPrefix(pair, name+"="); found {
			value, _ = url.PathUnescape(value) // "" if it is malformed
			return value
		}
	}
	return ""
}

// admit counts a request against the provisioner's limit for its operation.
func (s *Server) admit(r *http.Request, p *devices.Provisioner, operation string) error {
	budget, _ := s.budgets.LoadOrStore(p.Name+" "+operation, new(ratelimit.Budget))
	from, _ := netip.ParseAddr(devices.AddressOf(r)) // all without one share a budget
	if !budget.(*ratelimit.Budget).Take(from, time.Now(), p.SCEP.PerSecond) {
		return refusal.New(refusal.QuotaSpent, "", "too many requests, in total or from this address; officers can raise scep.per_second")
	}
	return nil
}

func (s *Server) certificates(w http.ResponseWriter, r *http.Request, p *devices.Provisioner) error {
	if err := s.admit(r, p, "GetCACert"); err != nil {
		return err
	}

	ra, err := s.authority(r.Context(), p)
	if err != nil {
		return err
	}

	path, err := s.Devices.Path(r.Context(), p)
	if err != nil {
		return err
	}

	switch p.SCEP.Send {
	case devices.SendIssuer:
		path = path[:1]
	case devices.SendRA:
		path = nil
	}

	der, err := pkcs7.InOrder(append([][]byte{ra.certificate.Raw}, path...)...)
	if err != nil {
		return err
	}
	write(w, "application/x-x509-ca-ra-cert", der)
	return nil
}

// toStandard fixes base64 that a proxy has unescaped, and takes the URL-safe form of MicroMDM's client.
var toStandard = strings.NewReplacer(" ", "+", "-", "+", "_", "/")

// messageOf returns the message of a PKIOperation. Cisco sends it by GET whatever the capabilities say.
func messageOf(r *http.Request) ([]byte, error) {
	if r.Method == http.MethodPost {
		return devices.ReadBody(r)
	}
	text := strings.TrimRight(toStandard.Replace(parameter(r, "message")), "=\r\n")
	der, err := base64.RawStdEncoding.DecodeString(text)
	if err != nil {
		return nil, refusal.New(refusal.Invalid, "message", "message is not base64")
	}
	return der, nil
}

func write(w http.ResponseWriter, contentType string, body []byte) {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(body))) // small clients cannot read chunks
	_, _ = w.Write(body)                                      // the client has gone
}

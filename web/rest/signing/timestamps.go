package signing

import (
	"crypto/x509"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"chancery/api"
	"chancery/formats/timestamp"
	"chancery/internal/ratelimit"
	"chancery/web"
	"chancery/web/problem"
)

// Timestamps is the RFC 3161 endpoint.
type Timestamps struct {
	TSA     TSA
	Earlier []x509.OID // policies that a request may still ask for
	TSARate int        // time-stamps per second, for all anonymous clients together

	stamps ratelimit.Budget
}

// Routes implements [web.Handlers].
func (s *Timestamps) Routes(web.Site) []web.Route {
	return []web.Route{
		web.Post("/tsa", api.Public, s.stamp).At(web.ListenerHTTPS | web.ListenerHTTP),
	}
}

// maxQuery bounds a request for a time-stamp, in bytes; the parser refuses longer ones.
const maxQuery = 8 << 10

// stamp handles POST /tsa (RFC 3161 §3.4). Anyone who can reach it gets time-stamps: they say nothing but that a digest
// existed.
func (s *Timestamps) stamp(c web.Context) error {
	r := c.Request()
	if r.Header.Get("Content-Type") != "application/timestamp-query" {
		return problem.New(problem.UnsupportedMediaType,
			"the body must be a TimeStampReq, with Content-Type: application/timestamp-query; "+
				"openssl ts -query -data FILE -sha256 -cert makes one").At("", "Content-Type")
	}

	body, err := io.ReadAll(io.LimitReader(r.Body, maxQuery))
	if err != nil {
		return problem.New(problem.MalformedRequest, "the body could not be read completely; send it again, with the right Content-Length")
	}

	ask, err := timestamp.ReadRequest(body, append([]x509.OID{s.TSA.Policy()}, s.Earlier...)...)
	if refusal, ok := errors.AsType[*timestamp.Refusal](err); ok {
		answer, err := refusal.Response()
		if err != nil {
			return err
		}
		return c.Blob(http.StatusOK, "application/timestamp-reply", answer)
	}
	if err != nil {
		return err
	}

	switch algorithm := r.URL.Query().Get("algorithm"); {
	case strings.EqualFold(algorithm, "ML-DSA"):
		ask.Signer = timestamp.PreferMLDSA
	case algorithm != "":
		return problem.New(problem.BadParameter, "algorithm: %s is unknown; allowed: ML-DSA", problem.Quote(algorithm))
	}

	from, _ := netip.ParseAddr(web.ClientAddress(c)) // clients without an address share one budget
	if !s.stamps.Take(from, time.Now(), s.TSARate) {
		return problem.New(problem.Busy, "too many anonymous time-stamp requests; try again later")
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	token, err := s.TSA.Stamp(ctx, ask, "tsa", web.ClientAddress(c))
	if err != nil {
		return err
	}
	answer, err := timestamp.Granted(token)
	if err != nil {
		return err
	}

	c.Response().Header().Set("Cache-Control", "no-store")
	return c.Blob(http.StatusOK, "application/timestamp-reply", answer)
}

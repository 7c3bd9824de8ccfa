package rest

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/api"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/certsearch"
	"chancery/ca/pkcs7"
	"chancery/internal/refusal"
	"chancery/web"
	"chancery/web/problem"
)

// Catalog finds a page of certificates in another order than newest first. Errors: catalog.ErrTooMany.
type Catalog interface {
	Sorted(ctx context.Context, q ca.Query, o catalog.Order) (ca.Page, error)
}

func (s *CertificateHandlers) searchRoutes() []web.Route {
	return []web.Route{
		web.Query(api.ListCertificates, s.listCertificates),
		web.Query(api.ShowCertificate, s.showCertificate),
		web.Query(api.ShowEvidence, s.evidence),
		web.Custom(api.ExportCertificatesCSV.Operation, s.exportCSV),
		web.Custom(api.ExportCertificatesJSONL.Operation, s.exportJSONL),
		web.Query(api.CountExpiry, s.expiry),
		web.Custom(api.CertificatePEM.Operation, s.downloadCertificate("application/pem-certificate-chain", ".pem", asPEM)),
		web.Custom(api.CertificateDER.Operation, s.downloadCertificate("application/pkix-cert", ".cer", asDER)),
		web.Custom(api.CertificatePKCS7.Operation, s.downloadCertificate("application/pkcs7-mime; smime-type=certs-only", ".p7c", asPKCS7)),
	}
}

func (s *CertificateHandlers) showCertificate(ctx context.Context, c web.Context) (api.CertificateDetail, error) {
	found, err := s.RA.Find(ctx, web.Principal(c), c.Param("serial"))
	if err != nil {
		return api.CertificateDetail{}, err
	}
	out := certificateOf(found)
	if out.Renewal, err = s.renewal(ctx, c, found); err != nil {
		return api.CertificateDetail{}, err
	}
	return out, nil
}

// evidence handles [api.ShowEvidence]: what the decision to issue is based on.
func (s *CertificateHandlers) evidence(ctx context.Context, c web.Context) (api.Evidence, error) {
	found, err := s.RA.Find(ctx, web.Principal(c), c.Param("serial"))
	if err != nil {
		return api.Evidence{}, err
	}

	facts, err := s.Inventory.Evidence(ctx, found)
	if err != nil {
		return api.Evidence{}, err
	}

	out := api.Evidence{Facts: []api.Fact{}}
	for _, f := range facts {
		out.Facts = append(out.Facts, api.Fact{Name: f.Name, Value: f.Value})
	}

	return out, nil
}

// listCertificates handles [api.ListCertificates]: keyset pages, by default newest first (RFC 8288 for the link).
func (s *CertificateHandlers) listCertificates(ctx context.Context, c web.Context) (api.CertificatePage, error) {
	q, search, err := readSearch(c, "limit", "before", "name", "q", "sort")
	if err != nil {
		return api.CertificatePage{}, err
	}
	found, err := s.page(ctx, q, catalog.Order(search.Get("sort")))
	if err != nil {
		return api.CertificatePage{}, err
	}

	p := api.CertificatePage{Certificates: []api.Summary{}}
	for _, f := range found.Certificates {
		p.Certificates = append(p.Certificates, summaryOf(f))
	}

	if found.Next != 0 {
		search.Set("limit", strconv.Itoa(q.Limit))
		search.Set("before", strconv.FormatInt(found.Next, 10))
		p.Next = s.site.Base + api.ListCertificates.Where(search).Path
		c.Response().Header().Set("Link", "<"+p.Next+`>; rel="next"`)
	}

	return p, nil
}

func (s *CertificateHandlers) page(ctx context.Context, q ca.Query, order catalog.Order) (ca.Page, error) {
	if order == "" {
		return s.Inventory.Certificates(ctx, q)
	}
	found, err := s.Catalog.Sorted(ctx, q, order)
	if errors.Is(err, catalog.ErrTooMany) {
		err = problem.New(problem.BadParameter, "more than %d certificates match, too many to sort that way; narrow the search",
			catalog.MaxSorted).At("", "sort")
	}
	return found, err
}

// readSearch parses the search, scoped to what the caller may read. search is its text, for the link to the next page.
func readSearch(c web.Context, allowed ...string) (q ca.Query, search url.Values, err error) {
	q = ca.Query{Limit: web.DefaultLimit, At: time.Now(), Within: ca.Readable(web.Principal(c))}
	search = url.Values{}
	values, err := web.ReadQuery(c, allowed...)
	if err != nil {
		return q, nil, err
	}

	for key, vs := range values {
		v := vs[0]
		switch key {
		case "limit":
			if q.Limit, err = web.ReadLimit(values); err != nil {
				return q, nil, err
			}
		case "before":
			if q.Before, err = ca.ParseNext(v); err != nil {
				return q, nil, problem.New(problem.BadParameter, "before must be taken from the link to the next page").At("", key)
			}
		case "name":
			if v == "" || len(v) > web.MaxNamePart || strings.ContainsFunc(v, func(r rune) bool { return r <= ' ' || r > '~' }) {
				return q, nil, problem.New(problem.BadParameter,
					"name must be a part of a DNS name or IP address, 1 to %d printable ASCII characters", web.MaxNamePart).At("", key)
			}
			v = strings.ToLower(v)
			search.Set(key, v)
			q.Terms = append(q.Terms, certsearch.Term{Key: certsearch.BySAN, Text: v, ASCII: v})
		case "sort":
			if !slices.Contains(catalog.Orders, catalog.Order(v)) {
				return q, nil, problem.New(problem.BadParameter, "sort must be expires, -expires or name").At("", key)
			}
			search.Set(key, v)
		case "q":
			search.Set(key, v)
			terms, err := certsearch.Parse(v, q.At)
			if err != nil {
				return q, nil, err
			}
			q.Terms = append(q.Terms, terms...)
		}
	}

	return q, search, nil
}

// forEach calls fn for all certificates of a query, page by page: however many there are, few are in memory. The response has
// begun; when it cannot continue, the connection is cut, so that nobody mistakes a part for the whole.
func (s *CertificateHandlers) forEach(c web.Context, q ca.Query, fn func(*ca.Certificate) error) error {
	ctx, cancel := web.UntilHangUp(c)
	defer cancel()

	q.Limit = web.MaxLimit
	for {
		found, err := s.Inventory.Certificates(ctx, q)
		for _, f := range found.Certificates {
			if err == nil {
				err = fn(f)
			}
		}
		if err != nil && web.Committed(c) {
			s.site.Log.Warn("export ends early", "id", web.RequestID(c), "err", err)
			panic(http.ErrAbortHandler)
		}
		if err != nil || found.Next == 0 {
			return err
		}
		q.Before = found.Next
	}
}

func (s *CertificateHandlers) export(c web.Context, kind, file string) (ca.Query, error) {
	q, _, err := readSearch(c, "q")
	if err != nil {
		return q, err
	}
	h := c.Response().Header()
	h.Set("Content-Type", kind)
	h.Set("Content-Disposition", `attachment; filename="`+file+`"`)
	h.Set("Cache-Control", "no-store")
	return q, nil
}

func (s *CertificateHandlers) exportJSONL(c web.Context) error {
	q, err := s.export(c, "application/jsonl", "certificates.jsonl")
	if err != nil || c.Request().Method == http.MethodHead {
		return err
	}

	return s.forEach(c, q, func(f *ca.Certificate) error {
		b, err := json.Marshal(summaryOf(f))
		if err == nil {
			_, err = c.Response().Write(append(b, '\n'))
		}
		return err
	})
}

// exportCSV handles [api.ExportCertificatesCSV] (RFC 4180).
func (s *CertificateHandlers) exportCSV(c web.Context) error {
	q, err := s.export(c, "text/csv; charset=utf-8; header=present", "certificates.csv")
	if err != nil || c.Request().Method == http.MethodHead {
		return err
	}
	t := catalog.NewCSV(c.Response())
	if err := s.forEach(c, q, t.Add); err != nil {
		return err
	}
	return t.End()
}

// maxDays bounds the days that are counted in one response.
const maxDays = 400

func (s *CertificateHandlers) expiry(ctx context.Context, c web.Context) (api.Expiry, error) {
	days, by := 90, "week"
	for key, vs := range c.QueryParams() {
		var err error
		switch {
		case key == "days" && len(vs) == 1:
			if days, err = strconv.Atoi(vs[0]); err != nil || days < 1 || days > maxDays {
				return api.Expiry{}, problem.New(problem.BadParameter, "days must be a number from 1 to %d", maxDays).At("", key)
			}
		case key == "by" && len(vs) == 1 && (vs[0] == "day" || vs[0] == "week"):
			by = vs[0]
		default:
			return api.Expiry{}, problem.New(problem.BadParameter, "%s cannot be read; allowed, each once: days=1 to %d, by=day or by=week",
				problem.Quote(key), maxDays).At("", refusal.Clip(key))
		}
	}

	from := time.Now().UTC().Truncate(24 * time.Hour)
	counts, err := s.Inventory.Expiry(ctx, from, from.AddDate(0, 0, days), ca.Readable(web.Principal(c)))
	if err != nil {
		return api.Expiry{}, err
	}

	out := api.Expiry{By: by, Expiry: []api.ExpiryRow{}}
	at := map[api.ExpiryRow]int{}
	for _, n := range counts {
		if by == "week" { // seven-day periods starting today
			n.Day = from.AddDate(0, 0, int(n.Day.Sub(from)/(24*time.Hour))/7*7)
		}

		key := api.ExpiryRow{From: n.Day.Format(time.DateOnly), Issuer: n.Issuer, Profile: n.Profile}
		i, ok := at[key]
		if !ok {
			i, at[key] = len(out.Expiry), len(out.Expiry)
			out.Expiry = append(out.Expiry, key)
		}
		out.Expiry[i].Certificates += n.Certificates
		out.Expiry[i].Renewed += n.Renewed
	}

	return out, nil
}

// downloadCertificate sends a certificate as a file in the given format.
func (s *CertificateHandlers) downloadCertificate(kind, suffix string, make func(*ca.Certificate) ([]byte, error)) web.Handler {
	return func(c web.Context) error {
		found, err := s.RA.Find(c.Request().Context(), web.Principal(c), c.Param("serial"))
		if err != nil {
			return err
		}
		if len(found.DER) == 0 {
			return problem.New(problem.NotFound, "certificate %s was issued by another CA and only the serial is known", found.Serial).
				At("", "serial")
		}

		b, err := make(found)
		if err != nil {
			return fmt.Errorf("certificate %s: %w", found.Serial, err)
		}

		h := c.Response().Header()
		h.Set("Content-Disposition", `attachment; filename="`+found.Serial+suffix+`"`)
		h.Set("Cache-Control", "no-store")
		return c.Blob(http.StatusOK, kind, b)
	}
}

func asPEM(c *ca.Certificate) ([]byte, error) {
	return []byte(web.PEMText(append([][]byte{c.DER}, c.Chain...)...)), nil
}
func asDER(c *ca.Certificate) ([]byte, error) { return c.DER, nil }
func asPKCS7(c *ca.Certificate) ([]byte, error) {
	return pkcs7.CertsOnly(append([][]byte{c.DER}, c.Chain...)...)
}

// renewal finds the neighbours of a certificate, among the certificates that the caller may read.
func (s *CertificateHandlers) renewal(ctx context.Context, c web.Context, f *ca.Certificate) (out api.Renewal, err error) {
	r, err := s.Inventory.Renewal(ctx, f)
	if err != nil {
		return out, err
	}

	for _, n := range []struct {
		serial string
		into   **string
	}{{r.Renews, &out.Renews}, {r.RenewedBy, &out.RenewedBy}} {
		if n.serial == "" {
			continue
		}

		var declined *refusal.Error
		switch _, err := s.RA.Find(ctx, web.Principal(c), n.serial); {
		case err == nil:
			*n.into = &n.serial
		case !errors.As(err, &declined):
			return out, err
		}
	}

	return out, nil
}

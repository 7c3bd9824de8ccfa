package health

import (
	"chancery/ca/endpoint"
	"chancery/feature/healthcheck"
	"chancery/internal/event"
	"chancery/internal/phrase"
)

// EndpointBroken reports that clients would fail to connect to a TLS endpoint that you monitor. This is a warning, because the CA
// itself works. See docs/certificates/issuing.md.
var EndpointBroken = &healthcheck.Kind{Name: "endpoint", Job: healthcheck.Access, Event: event.EndpointBroken}

func (e accessChecks) endpoints() {
	for _, broken := range e.BrokenEndpoints {
		f := healthcheck.Finding{Kind: EndpointBroken, Severity: healthcheck.Warning, Subject: broken.String()}
		f.Remedy = phrase.Of("Install a new certificate there, with its chain")

		switch broken.Status {
		case endpoint.Unreachable:
			f.Text = phrase.Of("The endpoint %s cannot be reached: %s", f.Subject, phrase.Message(broken.Problem))
			f.Remedy = phrase.Of("Check the service, or remove it from the list of endpoints")
		case endpoint.Revoked:
			f.Text = phrase.Of("The endpoint %s serves a revoked certificate", f.Subject)
		case endpoint.Expired:
			f.Text = phrase.Of("The endpoint %s serves an expired certificate", f.Subject)
		default:
			f.Text = phrase.Of("Clients refuse the certificate of the endpoint %s: %s", f.Subject, string(broken.Status))
		}

		e.add(f)
	}
}

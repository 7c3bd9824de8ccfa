package health

import (
	"chancery/ca/endpoint"
	"chancery/feature/checkup"
	"chancery/internal/event"
)

// EndpointBroken reports that clients would fail to connect to a TLS endpoint that you monitor. This is a warning, because the CA
// itself works. See docs/certificates/issuing.md.
var EndpointBroken = &checkup.Kind{Name: "endpoint", Job: checkup.Access, Event: event.EndpointBroken}

func (j accessChecks) endpoints() {
	for _, e := range j.BrokenEndpoints {
		f := checkup.Finding{Kind: EndpointBroken, Severity: checkup.Warning, Subject: e.String()}
		f.Cure = checkup.Say("Install a new certificate there, with its chain")

		switch e.Status {
		case endpoint.Unreachable:
			f.Text = checkup.Say("The endpoint %s cannot be reached: %s", f.Subject, e.Problem)
			f.Cure = checkup.Say("Check the service, or remove it from the list of endpoints")
		case endpoint.Revoked:
			f.Text = checkup.Say("The endpoint %s serves a revoked certificate", f.Subject)
		case endpoint.Expired:
			f.Text = checkup.Say("The endpoint %s serves an expired certificate", f.Subject)
		default:
			f.Text = checkup.Say("Clients refuse the certificate of the endpoint %s: %s", f.Subject, string(e.Status))
		}

		j.add(f)
	}
}

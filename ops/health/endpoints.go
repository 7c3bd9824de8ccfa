package health

import (
	"chancery/ca/endpoint"
	"chancery/internal/event"
)

// EndpointBroken is a listed TLS endpoint whose clients fail. It is a warning, because the CA itself works.
var EndpointBroken = &Kind{Name: "endpoint", Job: Access, Event: event.EndpointBroken}

func (j *judge) endpoints() {
	for _, e := range j.BrokenEndpoints {
		f := Finding{Kind: EndpointBroken, Severity: Warning, Subject: e.String()}
		f.Cure = say("Install a new certificate there, with its chain")
		switch e.Status {
		case endpoint.Unreachable:
			f.Text = say("The endpoint %s cannot be reached: %s", f.Subject, e.Problem)
			f.Cure = say("Check the service, or take it off the list of endpoints")
		case endpoint.Revoked:
			f.Text = say("The endpoint %s serves a revoked certificate", f.Subject)
		case endpoint.Expired:
			f.Text = say("The endpoint %s serves an expired certificate", f.Subject)
		default:
			f.Text = say("Clients refuse the certificate of the endpoint %s: %s", f.Subject, string(e.Status))
		}
		j.add(f)
	}
}

package bench

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"chancery/api"
	"chancery/test/kit/await"
	"chancery/test/kit/site"
)

// TestOverload asks slow HSMs for far more than they can sign. BenchmarkHSMLimit has the times.
func TestOverload(t *testing.T) {
	s := site.NewCounted(t, "", func(string) string { return "      sessions: 1\n" })
	s.Start()
	s.Decided("key", "create", "files", "--purpose", "document", "--algorithm", "P-256")
	client, token := s.Client(), s.Token()
	client.Transport.(*http.Transport).ForceAttemptHTTP2 = true

	setCapacity := func(perSecond int) {
		for _, member := range s.Controls {
			member.SetCapacity(perSecond)
		}
	}

	for kind, ask := range map[string]func() (int, error){
		"certificates": certificateRequest(s.Site, client),
		"signatures":   func() (int, error) { return signatureRequest(s.Site, client, token, "files") },
	} {
		earlier := must1(s.Issue(client, token, newHostName()))
		setCapacity(4)
		f := startFlood(100, ask)
		await.Until(t, "some "+kind+" are refused", func() bool {
			refusal := f.lastRefusal()
			return refusal != nil && strings.Contains(refusal.Error(), "waiting for the HSMs; nothing was changed")
		})

		// The flood goes on, so its line never ends.
		path := "/api/v1/certificates/" + earlier.Serial + "/revoke"
		must1(s.API(client, token, "POST", path, api.RevokeRequest{Reason: "superseded"}, nil))
		s.AwaitRevoked(earlier.Serial)
		if kind == "certificates" {
			must1(signatureRequest(s.Site, client, token, "files"))
		}

		setCapacity(0)
		err := f.stop()
		_, afterwards := ask()
		if err := errors.Join(err, afterwards); err != nil {
			t.Errorf("%s: %v", kind, err)
		}
	}
}

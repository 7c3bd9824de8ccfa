package bench

import (
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"chancery/api"
	"chancery/test/fake/device"
	"chancery/test/fake/fakeintune"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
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

// Other devices are told to try later. Intune accepts each challenge only once, so its devices could not.
func TestOverloadSparesIntune(t *testing.T) {
	intune := fakeintune.New(t)
	secret := site.SecretFile(t, t.TempDir(), "intune", fakeintune.Secret)
	settings := "sealing:\n  timeout: 30s\nenrol:\n  intune_secrets:\n    " + fakeintune.ClientID + ": file:" + secret + "\n"
	s := site.NewCounted(t, settings, func(string) string { return "      sessions: 1\n" })
	s.Start()

	s.Decided("key", "create", "ra", "--purpose", "envelope", "--algorithm", "RSA-OAEP-2048")
	const common = `"protocols": ["scep"], "profile": "managed-device", "names": ["subject:CN=*"],
		"scep": {"key": "ra", "per_second": 10000}`
	s.PutInForce(map[string]string{
		"enrolments/others": `{` + common + `}`,
		"enrolments/intune": `{` + common + `, "intune": ` + intune.Settings() + `}`,
	})

	client := s.Client()
	client.Transport.(*http.Transport).ForceAttemptHTTP2 = true
	key := must1(rsa.GenerateKey(rand.Reader, 2048))
	enrol := func(provisioner string) error {
		url := s.URL("/scep/" + provisioner)
		d := device.SCEP{Key: key, RA: must1(device.RA(client, url))}
		_, err := d.Post(client, url, d.Message(device.CSR(key, device.Named("jane"), "challenge")))
		return err
	}

	for _, member := range s.Controls {
		member.SetCapacity(8)
	}
	f := startFlood(100, certificateRequest(s.Site, client))
	await.Until(t, "some certificates are refused", func() bool { return f.lastRefusal() != nil })

	// That is no error of the server.
	refused := regexp.MustCompile(`WARN.*a device was not enrolled.*the HSMs are at their limit`)
	await.Until(t, "another device is refused, with a warning in the log", func() bool {
		return enrol("others") != nil && refused.MatchString(s.Log.String())
	})

	intune.Expect("jane", true)
	expect.Outcome(t, "the enrolment through Intune", enrol("intune"), "")

	for _, member := range s.Controls {
		member.SetCapacity(0)
	}
	expect.Outcome(t, "the flood", f.stop(), "")
}

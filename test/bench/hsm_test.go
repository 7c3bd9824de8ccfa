package bench

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"chancery/api"
	"chancery/formats"
	"chancery/test/kit/await"
	"chancery/test/kit/meter"
	"chancery/test/kit/site"
)

// roundTrip is what each call to a distant HSM takes. A signature needs two, C_SignInit and C_Sign.
const roundTrip = 5 * time.Millisecond

// BenchmarkHSMLimit shows how much of an HSM's limit the clients get, and what they see beyond it.
func BenchmarkHSMLimit(b *testing.B) {
	// AWS states 500 signatures a second with P-256 for a cluster of two hsm1.medium, which is one member (CloudHSM User Guide,
	// "Performance").
	b.Run("one-of-500", func(b *testing.B) { newLimited(b, 500).measureAll() })
	b.Run("two-of-100", func(b *testing.B) { newLimited(b, 100, 100).measureAll() })
}

// limited is a CA whose HSMs are distant and have a limit.
type limited struct {
	*arena
	site  *site.Counted
	ca    *contender
	limit int // signatures a second, of all members
}

func newLimited(b *testing.B, perMember ...int) *limited {
	l := &limited{arena: newArena(b)}
	l.site = site.NewCounted(b, validationSettings(l.port, l.resolver), func(string) string { return "" })
	l.site.Start()
	l.site.Decided("key", "create", "files", "--purpose", "document", "--algorithm", "P-256")
	l.ca = l.chancery("Chancery", nil, l.site.Site)

	for i, member := range []string{"alpha", "beta"} {
		if i == len(perMember) {
			l.site.Command(0, "hsm", "drain", member, "--reason", "one member is measured")
			break
		}
		l.site.Controls[member].SetLatency(roundTrip)
		l.site.Controls[member].SetCapacity(perMember[i])
		l.limit += perMember[i]
	}
	return l
}

func (l *limited) measureAll() {
	fmt.Printf("\n%-32s %10s %12s %8s %12s\n", fmt.Sprintf("HSMs that sign %d a second", l.limit), "per second", "of the limit", "p99 ms",
		"cores in use")

	client, token := l.site.Client(), l.site.Token()
	l.measure("certificates", func(caller int) error { return l.ca.certificate(caller, newHostName()) })
	l.measure("ACME orders", func(caller int) error { return l.host.Order(l.ca.accounts[caller], newHostName()) })
	l.measure("signed files", func(int) error { return signDigest(l.site.Site, client, token, "files") })
	l.overload()
}

// signDigest has a key sign a file of which only the digest is sent.
func signDigest(s *site.Site, client *http.Client, token, key string) error {
	_, err := signatureRequest(s, client, token, key)
	return err
}

func signatureRequest(s *site.Site, client *http.Client, token, key string) (status int, err error) {
	digest := sha256.Sum256([]byte(rand.Text()))
	statement := formats.Statement{Format: "cms", Hash: "sha256", Digest: digest[:], Artefact: digest[:]}
	request := members{"key": key, "statement": statement, "timestamp": false} // timestamps are measured by themselves
	return s.API(client, token, "POST", "/api/v1/sign/attributes", request, nil)
}

// measure prints the rate of a load. The cores in use include the clients', and show whether the machine is the limit.
func (l *limited) measure(what string, do func(caller int) error) {
	const clients = 64

	// A worker learns its HSM's distance from single requests, and opens sessions as the load demands them.
	var warmUp, load meter.Load
	for _, callers := range []int{1, clients} {
		if err := warmUp.Turn(callers, time.Second, do); err != nil {
			l.b.Fatalf("%s: %v", what, err)
		}
	}

	cores := meter.WatchCores()
	if err := load.Turn(clients, time.Duration(l.rounds)*l.turn, do); err != nil {
		l.b.Fatalf("%s: %v", what, err)
	}
	fmt.Printf("%-32s %10.0f %11.0f%% %8.0f %12.1f\n", what, load.Rate(), 100*load.Rate()/float64(l.limit),
		load.Percentile(99).Seconds()*1e3, cores())
}

// overload asks for twice as many certificates as the HSMs can sign, without waiting for answers, and revokes some meanwhile.
func (l *limited) overload() {
	const (
		untilFull   = 4 * time.Second // the queue has filled by then
		revocations = 3
	)

	s := l.site.Site
	serials := issueMany(l.b, s, 2*revocations)
	calm := l.timeRevocations(serials[:revocations])

	client := s.Client()
	client.Transport.(*http.Transport).ForceAttemptHTTP2 = true // a handshake for each waiting request would use up the cores
	f := startFlood(2*l.limit, certificateRequest(s, client))
	time.Sleep(untilFull)
	f.forget()
	began, cores := time.Now(), meter.WatchCores()
	loaded := l.timeRevocations(serials[revocations:])
	time.Sleep(time.Duration(l.rounds)*l.turn - time.Since(began))
	issued, refused := f.forget()
	rate, inUse := float64(len(issued))/time.Since(began).Seconds(), cores()
	if err := f.stop(); err != nil {
		l.b.Fatal(err)
	}

	fmt.Printf("%-32s %10.0f %11.0f%% %8.0f %12.1f\n", "certificates, at twice the limit", rate, 100*rate/float64(l.limit),
		percentile(issued, 99), inUse)
	fmt.Printf("%d were told to try later, in %.0f ms (p50) and %.0f ms (p99)\n", len(refused), percentile(refused, 50),
		percentile(refused, 99))
	fmt.Printf("a revocation took %d ms and was on the CRL after %d ms; without load, %d ms and %d ms\n",
		loaded.answered.Milliseconds(), loaded.listed.Milliseconds(), calm.answered.Milliseconds(), calm.listed.Milliseconds())
}

// percentile returns milliseconds, or 0 if there are no times.
func percentile(times []time.Duration, p int) float64 {
	if len(times) == 0 {
		return 0
	}
	slices.Sort(times)
	return times[len(times)*p/100].Seconds() * 1e3
}

// revocationTimes are the longest of some revocations.
type revocationTimes struct{ answered, listed time.Duration }

func (l *limited) timeRevocations(serials []string) (longest revocationTimes) {
	client, token := l.site.Client(), l.site.Token()
	for _, serial := range serials {
		began := time.Now()
		path := "/api/v1/certificates/" + serial + "/revoke"
		if _, err := l.site.API(client, token, "POST", path, api.RevokeRequest{Reason: "superseded"}, nil); err != nil {
			l.b.Fatal(err)
		}
		longest.answered = max(longest.answered, time.Since(began))

		await.Until(l.b, "the CRL lists "+serial, func() bool { return l.site.OnCRL("issuing", serial) })
		longest.listed = max(longest.listed, time.Since(began))
	}
	return longest
}

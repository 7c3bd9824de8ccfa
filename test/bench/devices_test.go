package bench

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/api"
	"chancery/sshca/sshapi"
	"chancery/test/fake/device"
	"chancery/test/kit/meter"
	"chancery/test/kit/site"
)

// BenchmarkDevices gives the CPU that server and workers spend on one certificate for the same P-256 key, by each protocol. They take
// turns, so that all meet the same machine. Invitations are made beforehand, and connections are kept.
func BenchmarkDevices(b *testing.B) {
	const turns, each, callers = 4, 250, 16
	s := site.NewKMS(b, "", "")
	s.Generate("ra", "envelope", "RSA-OAEP-2048")
	s.PutInForce(map[string]string{
		"enrolments/default": `{"protocols": ["est", "scep"], "names": ["dns:*.example.lab"], "scep": {"key": "ra", "per_second": 100000}}`,
	})
	s.Generate("ssh-user", "ssh-user", "P-256")

	client, token := s.Client(), s.Token()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	s.Check(err)

	var scep device.SCEP
	scep.Key, err = rsa.GenerateKey(rand.Reader, 2048)
	s.Check(err)

	scep.RA, err = device.RA(client, s.URL("/scep/default"))
	s.Check(err)
	name := device.Named("bench.example.lab", "bench.example.lab")
	csr := device.CSR(key, name, "")
	asked := map[string]string{"csr": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: csr})), "profile": "service"}
	sshKey, err := ssh.NewPublicKey(key.Public())
	s.Check(err)

	ways := map[string]func(i api.Invitation) (*x509.Certificate, error){
		"API": func(api.Invitation) (*x509.Certificate, error) {
			_, err := s.API(client, token, "POST", "/api/v1/certificates", asked, nil)
			return nil, err
		},
		"SSH": func(api.Invitation) (*x509.Certificate, error) {
			order := sshapi.SignRequest{PublicKey: sshapi.Line(sshKey), Principals: []string{"bench"}}
			_, err := s.API(client, token, "POST", sshapi.SignKey.Path, order, nil)
			return nil, err
		},
		"EST": func(i api.Invitation) (*x509.Certificate, error) {
			return device.EST(client, i.ESTURL+"/simpleenroll", i.Password, csr)
		},
		"SCEP": func(i api.Invitation) (*x509.Certificate, error) {
			return scep.Post(client, i.SCEPURL, scep.Message(device.CSR(key, name, i.Password)))
		},
	}

	spent := map[string]time.Duration{}
	for range turns {
		for way, enrol := range ways {
			invitations := make([]api.Invitation, each)
			inTurn := func(do func(i *api.Invitation) error) {
				var next atomic.Int64
				_, err := site.Concurrently(callers, each, func() error { return do(&invitations[next.Add(1)-1]) })
				s.Check(err)
			}

			inTurn(func(i *api.Invitation) error {
				_, err := s.API(client, token, "POST", "/api/v1/enrol/invitations", api.InvitationRequest{Names: name.DNSNames}, i)
				return err
			})

			before := meter.Of(s.Cmd.Process.Pid)
			inTurn(func(i *api.Invitation) error {
				_, err := enrol(*i)
				return err
			})
			spent[way] += meter.Of(s.Cmd.Process.Pid).Since(before).CPU
		}
	}

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(spent["API"].Seconds()*1000/(turns*each), "API-cpu-ms")
	for _, way := range []string{"EST", "SCEP", "SSH"} {
		b.ReportMetric(float64(spent[way])/float64(spent["API"]), way+"/API")
	}
}

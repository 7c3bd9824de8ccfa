package bench

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/miekg/pkcs11"
	"golang.org/x/sys/unix"

	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// bareCryptography returns a function that measures the processor time of what no signature can do without: C_Sign in SoftHSM,
// and one verification.
func bareCryptography(b *testing.B) func(algorithm string) time.Duration {
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	dir := b.TempDir()
	check(os.WriteFile(dir+"/conf", []byte("directories.tokendir = "+b.TempDir()+"\n"), 0o600))
	b.Setenv("SOFTHSM2_CONF", dir+"/conf")
	program.Must(b, nil, "softhsm2-util", "--init-token", "--free", "--label", "bare", "--pin", "1234", "--so-pin", "5678")
	module := pkcs11.New(site.SoftHSMModule)
	check(module.Initialize())
	b.Cleanup(func() { check(module.Finalize()) })
	slots, err := module.GetSlotList(true)
	check(err)
	session, err := module.OpenSession(slots[0], pkcs11.CKF_SERIAL_SESSION|pkcs11.CKF_RW_SESSION)
	check(err)
	check(module.Login(session, pkcs11.CKU_USER, "1234"))
	mechanism := func(m uint) []*pkcs11.Mechanism { return []*pkcs11.Mechanism{pkcs11.NewMechanism(m, nil)} }
	attribute := func(t uint, v any) []*pkcs11.Attribute { return []*pkcs11.Attribute{pkcs11.NewAttribute(t, v)} }

	newKey := func(alg *keyalg.Algorithm) (pkcs11.ObjectHandle, crypto.PublicKey) {
		generate, template, public := uint(pkcs11.CKM_RSA_PKCS_KEY_PAIR_GEN), attribute(pkcs11.CKA_MODULUS_BITS, alg.Bits),
			pkcs11.CKA_MODULUS
		if alg.Curve != nil {
			generate, template, public = pkcs11.CKM_EC_KEY_PAIR_GEN, attribute(pkcs11.CKA_EC_PARAMS, alg.ECParams()), pkcs11.CKA_EC_POINT
		}

		half, private, err := module.GenerateKeyPair(session, mechanism(generate), template, attribute(pkcs11.CKA_TOKEN, true))
		check(err)
		values, err := module.GetAttributeValue(session, half, attribute(uint(public), nil))
		check(err)
		if alg.Curve == nil {
			return private, &rsa.PublicKey{N: new(big.Int).SetBytes(values[0].Value), E: 65537}
		}

		key, err := ecdsa.ParseUncompressedPublicKey(alg.Curve, values[0].Value[2:])
		check(err)
		return private, key
	}
	threadTime := func() time.Duration {
		var ts unix.Timespec
		check(unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts))
		return time.Duration(ts.Nano())
	}
	return func(algorithm string) time.Duration {
		alg, err := keyalg.ByName(algorithm)
		check(err)
		private, public := newKey(alg)
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()

		digest, began, n := alg.Digest(nil), threadTime(), time.Duration(0)
		for ; threadTime()-began < 200*time.Millisecond; n++ {
			check(module.SignInit(session, mechanism(alg.MechanismID()), private))
			sig, err := module.Sign(session, alg.SignInput(digest))
			check(err)
			if sig, err = alg.EncodeSignature(sig); err != nil || !alg.Verify(public, digest, sig) {
				b.Fatal("SoftHSM's signature does not verify")
			}
		}

		return (threadTime() - began) / n
	}
}

// measureBeside is measure with 32 callers, and reports the processor time of server and workers as a multiple of the
// cryptography's.
func measureBeside(s *site.Site, b *testing.B, cryptography time.Duration, do func(caller int) error) {
	server, workers := cpu(s)
	measure(s, b, 32, do)
	server2, workers2 := cpu(s)
	b.ReportMetric(cryptography.Seconds()*1e3, "crypto-ms")
	b.ReportMetric(float64(server2-server+workers2-workers)/float64(b.N)/float64(cryptography), "×crypto")
}

// BenchmarkFreshOCSP asks with nonces, so that each response is signed.
func BenchmarkFreshOCSP(b *testing.B) {
	s := site.New(b)
	s.Profiled()
	s.Start()
	s.Decided("key", "create", "ocsp-issuing", "--purpose", "ocsp", "--algorithm", "P-256")
	s.PutInForce(map[string]string{"issuers/issuing": `{"ocsp": {"enabled": true, "key": "ocsp-issuing", "live": 10000}}`})
	got, err := s.Issue(s.Client(), s.Token(), "www.example.org")
	if err != nil {
		b.Fatal(err)
	}

	var plain struct {
		TBS struct {
			List       asn1.RawValue
			Extensions []pkix.Extension `asn1:"explicit,tag:2,optional"`
		}
	}
	if _, err := asn1.Unmarshal(requestFor(b, got), &plain); err != nil {
		b.Fatal(err)
	}

	var clients []*http.Client
	for i := range 32 { // each address has a budget of its own
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(1+i))}}
		clients = append(clients, &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext}})
	}

	cryptography := bareCryptography(b)("P-256")
	b.Run("P-256", func(b *testing.B) {
		measureBeside(s, b, cryptography, func(caller int) error {
			request, nonce := plain, append([]byte{4, 26}, rand.Text()[:26]...)
			request.TBS.Extensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 48, 1, 2}, Value: nonce}}
			der, err := asn1.Marshal(request)
			for ; err == nil; time.Sleep(20 * time.Millisecond) { // above the budget the response has no nonce
				var resp *http.Response
				if resp, err = clients[caller].Post("http://"+s.HTTP+"/ocsp",
					"application/ocsp-request", bytes.NewReader(der)); err != nil {
					break
				}
				answer, failed := io.ReadAll(resp.Body)
				if err = errors.Join(failed, resp.Body.Close()); bytes.Contains(answer, nonce) {
					break
				}
			}
			return err
		})
	})
}

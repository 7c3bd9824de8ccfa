package bench

import (
	"fmt"
	"os"
	"testing"

	"github.com/miekg/pkcs11"

	"chancery/test/kit/repo"
	"chancery/test/kit/site"
)

// BenchmarkAgentAES has one caller encrypt with AES-CBC through p11-kit and the agent, in turns with encryptions by the Vault API
// of the same server.
func BenchmarkAgentAES(b *testing.B) {
	library := repo.Path("bin/foreign/lib/pkcs11/p11-kit-client.so")
	if _, err := os.Stat(library); err != nil {
		b.Skip("there is no p11-kit that passes AES; make bench installs it")
	}

	s := site.NewKMS(b, "", "")
	s.Generate("orders", "sealing", "HMAC-256")
	s.PutInForce(map[string]string{"sealing/orders": `{"family": {"names": ["orders/*"], "creators": ["machine:*"]}}`})

	app := s.Machine("app", "sealer", "opener")
	p := site.NewPKCS11Page(s.Site)
	p.Serve(fmt.Sprintf("chancery agent --dir %s --token-file %s --socket %s/agent.sock --family orders --allow %d=orders",
		s.Dir, s.TempFile("app.token", app.Token), p.Dir, os.Getuid()), "Programs find it")
	b.Setenv("P11_KIT_SERVER_ADDRESS", "unix:path="+p.Dir+"/agent.sock")
	module := pkcs11.New(library) // which reads the variable
	s.Check(module.Initialize())
	defer func() { s.Check(module.Finalize()) }()

	slots, err := module.GetSlotList(true)
	s.Check(err)
	session, err := module.OpenSession(slots[0], pkcs11.CKF_SERIAL_SESSION|pkcs11.CKF_RW_SESSION)
	s.Check(err)

	key, err := module.GenerateKey(session, []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_AES_KEY_GEN, nil)}, []*pkcs11.Attribute{
		pkcs11.NewAttribute(pkcs11.CKA_TOKEN, true), pkcs11.NewAttribute(pkcs11.CKA_LABEL, "k"),
		pkcs11.NewAttribute(pkcs11.CKA_VALUE_LEN, 32),
	})
	s.Check(err)

	encrypt := func(size int) func() error {
		plaintext := make([]byte, size)
		return func() error {
			cbc := []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_AES_CBC, make([]byte, 16))}
			if err := module.EncryptInit(session, cbc, key); err != nil {
				return err
			}
			_, err := module.Encrypt(session, plaintext)
			return err
		}
	}

	b.Run("one caller", func(b *testing.B) {
		r := inTurns(b, 1, caller(app, "transit/encrypt/orders", members{"plaintext": site.Plaintext}), encrypt(32), encrypt(1<<20))
		b.ReportMetric(r[0].rate, "api/s")
		b.ReportMetric(r[1].rate, "agent/s")
		b.ReportMetric(r[1].rate/r[0].rate, "agent÷api")
		b.ReportMetric(r[2].rate, "agent-MiB/s")
	})
}

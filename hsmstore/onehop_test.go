package hsmstore_test

import (
	"strings"
	"testing"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/test/fake/hsmfault"
)

// Where both ends have RSA_AES_KEY_WRAP, keys are copied by one hop: at generation, and to a member that joins. Where one end
// lacks it, the other way is taken. Debian's SoftHSM lacks it; the module of test/fake/hsmfault puts it together from what SoftHSM
// has.
func TestOneHop(t *testing.T) {
	t.Parallel()

	c := copyCluster(t)
	module := hsmfault.Build(t)
	put := func(m hsmstore.HSMConfig, oneHop bool) hsmstore.HSMConfig {
		ctl := hsmfault.New(t, t.TempDir()+"/control")
		ctl.Delegate(m.Module)
		ctl.SetOneHop(oneHop)
		m.Module, m.Env = module, append(m.Env, ctl.Env()...)
		return m
	}

	m3, m4 := put(c.NewToken(t, "m3"), true), put(c.NewToken(t, "m4"), false)
	for i := range c.HSMs {
		c.HSMs[i] = put(c.HSMs[i], true)
	}

	stop, err := c.Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer stop()

	before := c.DB.Size()
	for _, spec := range []hsmstore.KeySpec{
		{
			Name: "ec", Purpose: audit.PurposeDocument, Algorithm: "P-384",
		}, {Name: "rsa", Purpose: audit.PurposeDocument, Algorithm: "RSA-3072"},
		{Name: "aes", Purpose: audit.PurposeSecret, Algorithm: "AES-256"},
	} {
		if _, err := c.Store.Lifecycle.GenerateKey(t.Context(), granting(spec.Act()), spec); err != nil {
			t.Fatalf("generating the key %s: %v\n%s", spec.Name, err, c.Log)
		}
	}

	c.join(t, m3)
	c.join(t, m4)
	ways := map[string]map[string]int{}
	for i := before; i < c.DB.Size(); i++ {
		l := c.DB.Leaf(i)
		if l.Op != audit.OpKeyReplicate {
			continue
		}

		hsm, _ := l.Get(audit.TagMember)
		mechanism, _ := l.Get(audit.TagMechanism)
		if ways[string(hsm)] == nil {
			ways[string(hsm)] = map[string]int{}
		}

		way, _, _ := strings.Cut(string(mechanism), ",")
		ways[string(hsm)][way]++
	}

	n := len(allSpecs) + 3
	if ways["m2"]["one hop"] != 3 || ways["m3"]["one hop"] != n || ways["m4"]["reverse-KEK"] != n {
		t.Errorf("copied by: %v", ways)
	}

	for _, m := range []string{"m2", "m3", "m4"} {
		for _, key := range []string{"ec", "rsa", "issuing", "aes"} {
			message := attributes(oidData, 32)
			if key == "issuing" {
				message = tbs(t, "Issuing CA", newSerial())
			}
			if key == "aes" {
				message = keyuse.SecretText("x", 1)
			}

			if _, err := hsmstore.ForTest(c.Store).SignOn(t.Context(), c.Key(t, key), m, 7, message); err != nil {
				t.Errorf("key %s on %s: %v", key, m, err)
			}
		}
	}
}

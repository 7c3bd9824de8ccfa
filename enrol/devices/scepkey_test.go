package devices_test

import (
	"context"
	"testing"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/enrol/devices"
	intuneclient "chancery/enrol/intune"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/test/fake/fakeintune"
	"chancery/test/kit/expect"
	"chancery/test/kit/kmstest"
)

func TestRAKeyRefusesUnsuitableKeys(t *testing.T) {
	f := newFixture(t)
	p := f.provisioner()
	expect.ErrorIs(t, "the purpose envelope", p.CheckKeyPurpose(audit.PurposeEnvelope), nil)

	for key, reason := range map[string]string{"missing": "needs the usable key", "issuing": "has the purpose"} {
		p.SCEP.Key = key
		expect.Error(t, "key "+key, errOf(p.RAKey(f.ca.HSM)), reason)
	}
}

func TestHealthCheckRefusesIssuerKeyForSCEP(t *testing.T) {
	f := newFixture(t)
	f.policy.JSON = []byte(`{"protocols": ["scep"], "names": ["*"]}`)
	f.policy.Leaf = 1
	node := devices.Node{
		Key:    func(string) (*hsmstore.Key, error) { return f.ca.HSM.Key("issuing") },
		Lapsed: func(context.Context, []string, time.Time) (int, []string, error) { return 0, nil, nil },
	}
	registry := f.ca.Authority.Registry
	profiles := map[string]*certprofile.Profile{devices.DefaultProfile: must(registry.Profile(t.Context(), devices.DefaultProfile))}

	setup := &healthcheck.Setup{Policies: policy.NewSet(f.policy), Registry: registry, Profiles: profiles}
	facts := must(f.Running(nil, nil, node).Health.Gather(t.Context(), setup))
	expect.Error(t, "the route of SCEP", facts.Routes[0].Err, "has the purpose")
}

func TestHealthCheckReportsRejectedIntuneSecret(t *testing.T) {
	f := newFixture(t)
	keys := kmstest.New(t, hsmstore.KeySpec{Name: "scep", Purpose: audit.PurposeSecret, Algorithm: "AES-256"}).HSM
	node := devices.Node{
		Key:     func(string) (*hsmstore.Key, error) { return keys.Key("scep") },
		CheckRA: func(context.Context, *devices.Provisioner, string) error { return nil },
		Lapsed:  func(context.Context, []string, time.Time) (int, []string, error) { return 0, nil, nil },
	}

	for secret, want := range map[string]error{fakeintune.Secret: nil, "wrong": intuneclient.ErrUnavailable} {
		f.useIntune()
		f.config.Intune.Secret = func(string) (string, error) { return secret, nil }
		f.policy.Leaf = 1

		// The health check waits only briefly for a login, so this one is finished beforehand.
		_ = f.config.Intune.Check(t.Context(), *f.provisioner().Intune)

		setup := &healthcheck.Setup{Policies: policy.NewSet(f.policy), Registry: f.ca.Authority.Registry, Profiles: certprofile.Builtin()}
		facts := must(f.Running(nil, nil, node).Health.Gather(t.Context(), setup))
		expect.ErrorIs(t, "the route of SCEP", facts.Routes[0].Err, want)
	}
}

package mounts

import (
	"encoding/json/v2"
	"testing"

	"chancery/test/kit/expect"
)

const (
	discovery = `{"issuer":"https://kubernetes.default.svc","jwks_uri":"https://10.0.0.1/openid/v1/jwks"}`
	keySet    = `{"keys": [{"kty": "RSA"}]}`
)

func TestReadClusterAsPeoplePasteIt(t *testing.T) {
	for _, text := range []string{
		discovery + keySet, keySet + "\r\n" + discovery + "\r\n", "\ufeff$ kubectl\n" + discovery + "$ kubectl\n" + keySet + "{lab}$",
	} {
		c, err := readCluster(text)
		expect.ErrorIs(t, text, err, nil)
		expect.Equal(t, "the issuer", c.trust().Issuer, "https://kubernetes.default.svc")
		expect.Equal(t, "the keys", c.trust().Keys, []string{`{"keys":[{"kty":"RSA"}]}`})
	}

	for _, text := range []string{"", discovery, keySet, discovery + keySet[:10]} {
		_, err := readCluster(text)
		expect.ErrorIs(t, text, err, errNoCluster)
	}
}

func TestKeysOfAManagedClusterAreFetched(t *testing.T) {
	c, err := readCluster(`{"issuer": "https://oidc.eks.eu-west-1.amazonaws.com/id/8EBD"}` + keySet)
	expect.ErrorIs(t, "readCluster", err, nil)
	expect.Equal(t, "the number of pasted keys", len(c.trust().Keys), 0)
}

// A request is planned again from its own parameters, so what was read must read the same.
func FuzzReadCluster(f *testing.F) {
	f.Add(discovery + keySet)
	f.Fuzz(func(t *testing.T, text string) {
		c, err := readCluster(text)
		if err != nil {
			return
		}

		encoded, err := json.Marshal(c)
		expect.ErrorIs(t, "encoding", err, nil)
		again, err := readCluster(string(encoded))
		expect.ErrorIs(t, "reading again", err, nil)
		expect.Equal(t, "the issuer", again.Issuer, c.Issuer)
	})
}

func TestANamespaceGetsNoNamesOfAnother(t *testing.T) {
	for domain, want := range map[string]bool{
		"shop.example.internal": true, "10.0.0.0/8": true,
		"bank": false, "bank.svc": false, "svc.k8s.corp": false, "cluster.local": false, "bank.pod.cluster.local": false,
		"uri:spiffe://cluster.local/ns/bank/sa/api": false, "*.example.internal": false,
	} {
		expect.Equal(t, "whether it may get "+domain, isFurtherDomain(domain), want)
	}
}

package setup

import (
	"fmt"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/feature/connect"
	"chancery/test/kit/expect"
)

func TestAccountStatus(t *testing.T) {
	asked := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	now := asked.AddDate(0, 1, 0)
	c := Connection{Name: "shop", Since: connect.Since{Time: asked}, Until: asked.Add(24 * time.Hour)}
	account := func(id string, createdAfter time.Duration) admin.ServiceAccount {
		return admin.ServiceAccount{ID: id, Name: "shop", Created: asked.Add(createdAfter), Expires: now.Add(time.Hour)}
	}

	own, earlier, later := account("own", time.Hour), account("earlier", -time.Hour), account("later", 100*time.Hour)
	revoked, expired, replaced, successor := own, own, own, own
	revoked.Revoked = now
	expired.Expires = now
	replaced.Replaced = now
	replaced.Revoked = now
	successor.ID = "second"
	successor.Account = "own"
	meanwhile := account("meanwhile", time.Minute)
	meanwhile.Revoked = asked.Add(2 * time.Minute)

	for name, test := range map[string]struct {
		accounts []admin.ServiceAccount
		want     Status
	}{
		"valid":                       {[]admin.ServiceAccount{earlier, own}, Status{State: Connected, Account: "own"}},
		"rotated":                     {[]admin.ServiceAccount{replaced, successor}, Status{State: Connected, Account: "own"}},
		"another one while pending":   {[]admin.ServiceAccount{meanwhile, own}, Status{State: Connected, Account: "own"}},
		"expired":                     {[]admin.ServiceAccount{expired}, Status{State: Expired}},
		"revoked, and the name taken": {[]admin.ServiceAccount{later, revoked}, Status{State: Disconnected}},
		"gone":                        {[]admin.ServiceAccount{earlier}, Status{State: Disconnected}},
	} {
		expect.Equal(t, name, accountStatus(c, test.accounts, now), test.want)
	}
}

func TestPolicyStatus(t *testing.T) {
	const (
		twoNamespaces = `{"method":"kubernetes","roles":{"blog":{"a":1},"shop":{}}}`
		onlyBlog      = `{"method":"kubernetes","roles":{"blog":{"a":1}}}`
	)
	inForce := policy.NewSet(
		policy.Document{Kind: "login", Name: "k8s", JSON: []byte(twoNamespaces)},
		policy.Document{Kind: "mount", Name: "k8s", JSON: []byte(`{"roles":{"shop":{}}}`)},
		policy.Document{Kind: "login", Name: "app", JSON: []byte(`{}`)},
		policy.Document{Kind: "signing", Name: "app", JSON: []byte(`{}`)},
		policy.Document{Kind: "provisioner", Name: "web", JSON: []byte(`{}`)},
	)
	pods := connect.Template{Gives: connect.PodLogin, PolicyKind: "mount"}
	acme := connect.Template{Gives: connect.Secret, PolicyKind: "provisioner"}

	for _, test := range []struct {
		c    Connection
		want string
	}{
		{Connection{Template: pods, Name: "k8s", Namespace: "shop"}, "connected login/k8s=" + onlyBlog + " mount/k8s="},
		{Connection{Template: pods, Name: "k8s", Namespace: "gone"}, "disconnected"},
		{Connection{Template: connect.Template{Gives: connect.Login, PolicyKind: "signing"}, Name: "app"}, "connected login/app="},
		{Connection{Template: pods, Name: "k8s", Namespace: "shop", Login: []byte(`{"method":"jwt"}`)}, "disconnected"},
		{Connection{Template: acme, Name: "web"}, "connected provisioner/web="},
		{Connection{Template: acme, Name: "gone"}, "disconnected"},
	} {
		status, err := policyStatus(test.c, inForce)
		if err != nil {
			t.Fatal(err)
		}

		got := string(status.State)
		for _, change := range status.Changes {
			got += fmt.Sprintf(" %s/%s=%s", change.Kind, change.Name, []byte(change.Document))
		}
		expect.Equal(t, test.c.Name+" "+test.c.Namespace, got, test.want)
	}
}

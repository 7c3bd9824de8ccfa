package workload_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/test/fake/idp"
	"chancery/test/kit/expect"
	"chancery/test/kit/logintest"
)

// signingLogin returns a login whose role sign admits the tags of a repository.
func signingLogin(i *idp.Issuer, repository string) string {
	return fmt.Sprintf(`{"method": "jwt", "issuer": %q, "roles": {
		"sign": {"claims": {"repository": [%q], "ref": ["refs/tags/*"]}, "grants": ["signer,key=release", "decrypt"]},
		"enrol": {"claims": {"repository": [%[2]q]}}}}`, i.URL, repository)
}

func TestExchangeFindsTheLogin(t *testing.T) {
	i := idp.New(t)
	job(i)
	f := logintest.New(t)
	f.SetLogins(map[string]string{"app": signingLogin(i, "example/app"), "lib": signingLogin(i, "example/lib")})

	token := must(f.Exchange(t.Context(), i.Token(), ""))
	who := must(f.Principal(t.Context(), token.Text))
	expect.Equal(t, "the requester", who.Requester(), "login:app/sign/repo:example/app:ref:refs/tags/v1")
	expect.Equal(t, "may sign", who.May(rbac.SignDocuments, rbac.Resource{Key: "release"}), true)
	expect.Equal(t, "may decrypt", who.MaySome(rbac.DecryptData), false)
	expect.Equal(t, "the lifetime", token.TTL, 10*time.Minute)

	f.SetLogins(map[string]string{"app": signingLogin(i, "example/other")})
	_, err := f.Principal(t.Context(), token.Text)
	expect.Error(t, "the token after its role was changed", err, "role")
}

func TestExchangeAmongSeveralLogins(t *testing.T) {
	i := idp.New(t)
	job(i)
	f := logintest.New(t)
	f.SetLogins(map[string]string{
		"a": signingLogin(i, "example/app"), "b": signingLogin(i, "example/app"), "c": signingLogin(i, "example/lib"),
	})

	for choice, want := range map[string]string{
		"":        "several roles admit this job: [a/sign b/sign]",
		"c":       `repository is "example/app"`,
		"a/enrol": "there is no login",
		"d":       "there is no login",
	} {
		_, err := f.Exchange(t.Context(), i.Token(), choice)
		expect.Error(t, "Exchange at "+choice, err, want)
	}
	for _, choice := range []string{"b", "b/sign"} {
		expect.Contains(t, "the requester", must(f.Exchange(t.Context(), i.Token(), choice)).Requester(), "login:b/sign/")
	}

	i.Claims["ref"] = "refs/heads/main"
	_, err := f.Exchange(t.Context(), i.Token(), "")
	expect.Error(t, "Exchange for a branch", err, "no login admits this job")
}

func TestExchangeWithoutVaultAPI(t *testing.T) {
	i := idp.New(t)
	job(i)
	f := logintest.New(t)
	f.SetLogins(map[string]string{"app": signingLogin(i, "example/app")})
	f.Config.OnlyJobs = true

	_, err := workload.New(f.Config).Exchange(t.Context(), i.Token(), "app")
	expect.ErrorIs(t, "Exchange", err, nil)
}

func TestTheNextOwnerOfARepositoryNameIsRefused(t *testing.T) {
	i := idp.New(t)
	job(i)
	f := logintest.New(t)
	f.SetLogins(map[string]string{"app": signingLogin(i, "example/app")})

	exchangeAs := func(id any) error {
		i.Claims["repository_id"] = id
		_, err := f.Exchange(t.Context(), i.Token(), "")
		return err
	}

	expect.Outcome(t, "the first login", exchangeAs("17"), "")
	expect.Error(t, "another ID", exchangeAs("18"), "had another ID at its first login")
	expect.Error(t, "no ID", exchangeAs(nil), "had another ID at its first login")
	expect.Outcome(t, "the same ID", exchangeAs("17"), "")

	f.SetLogins(map[string]string{"app": strings.Replace(signingLogin(i, "example/app"), `"ref":`, `"repository_id": ["18"], "ref":`, 1)})
	expect.Outcome(t, "the ID that officers have named", exchangeAs("18"), "")
}

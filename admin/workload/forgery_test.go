package workload_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/workload"
	"chancery/api/rbac"
)

// contentOf returns what a token says.
func contentOf(token string) (content map[string]any) {
	raw := must(base64.RawURLEncoding.DecodeString(strings.TrimPrefix(token, "chw_")))
	if err := json.Unmarshal(raw[sha256.Size:], &content); err != nil {
		panic(err)
	}
	return content
}

// forge makes a token as somebody would who knows the key of the MAC.
func forge(key []byte, content map[string]any) string {
	text := must(json.Marshal(content))
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte("chancery/pass/v2\n"))
	mac.Write(text)
	return "chw_" + base64.RawURLEncoding.EncodeToString(append(mac.Sum(nil), text...))
}

func wantDenial(t *testing.T, c *cluster, token, reason string) {
	t.Helper()
	who, err := c.Principal(t.Context(), token)
	denied, ok := errors.AsType[*workload.Denial](err)
	if !ok || !strings.Contains(denied.Told, reason) {
		t.Errorf("Principal = %s, %v; want a denial with %q", who.Requester(), err, reason)
	}
}

// A copy of the database has the key of the MAC and the row of every token. The forger may even know all that a real token says, but for
// its nonce.
func TestACopyOfTheDatabaseMakesNoToken(t *testing.T) {
	c := newCluster(t)
	genuine := must(c.logIn())
	child := must(c.Child(t.Context(), genuine, workload.Child{}))

	for name, change := range map[string]func(content map[string]any){
		"a real token without its nonce":  func(content map[string]any) { delete(content, "u") },
		"a parent with its child's nonce": func(content map[string]any) { content["u"] = contentOf(child.Text)["u"] },
		"another pod":                     func(content map[string]any) { content["s"] = "shop/admin" },
		"the admin token":                 func(content map[string]any) { content["k"] = admin.ByAdminToken },
	} {
		t.Run(name, func(t *testing.T) {
			content := contentOf(genuine.Text)
			change(content)
			wantDenial(t, c, forge(c.Secret.Key, content), "not issued by this CA")
		})
	}

	c.expect("the real token", genuine, true)
	c.expect("its child", child, true)
}

func TestALoginWritesNothingIfTheHSMsProtectTokens(t *testing.T) {
	c := newCluster(t)
	c.Secret.InDatabase = false

	token := must(c.logIn())
	c.expect("the token", token, true)
	if rows := must(c.Config.Storage.States(t.Context(), []string{token.Accessor})); len(rows) != 0 {
		t.Errorf("the login wrote %v, want no row", rows)
	}
}

// Even somebody who can make tokens gets only those that the operator has configured.
func TestOnlyConfiguredKindsOfTokensExist(t *testing.T) {
	c := newCluster(t)
	c.Secret.InDatabase = false
	genuine := must(c.logIn())

	for name, test := range map[string]struct {
		change map[string]any
		reason string
	}{
		"a job without a login":       {map[string]any{"k": admin.ByLogin, "l": "", "r": []string{"signer"}}, "configuration"},
		"a pod without a login":       {map[string]any{"l": ""}, "configuration"},
		"a role that the login lacks": {map[string]any{"r": []string{"registration-officer"}}, "login or role"},
		"a person":                    {map[string]any{"k": admin.ByOfficer, "l": ""}, "configuration"},
	} {
		t.Run(name, func(t *testing.T) {
			content := contentOf(genuine.Text)
			maps.Copy(content, test.change)
			wantDenial(t, c, forge(c.Secret.Key, content), test.reason)
		})
	}
}

func TestWhatAShortTokenCreatedEndsWithItsRevocation(t *testing.T) {
	for name, test := range map[string]struct {
		then  func(c *cluster, token *workload.Token) error
		ended bool
	}{
		"it expires":        {then: func(c *cluster, _ *workload.Token) error { c.Ahead = 48 * time.Hour; return nil }},
		"it revokes itself": {then: func(c *cluster, token *workload.Token) error { return c.Revoke(c.t.Context(), token) }},
		"its role is revoked": {ended: true, then: func(c *cluster, _ *workload.Token) error {
			return c.RevokeScope(c.t.Context(), admin.Principal{Kind: admin.ByAdminToken}, "login:k8s/web", "leaked")
		}},
		"its role is changed": {ended: true, then: func(c *cluster, _ *workload.Token) error {
			c.setRoles(strings.Replace(webRole, `"team-*"`, `"blog"`, 1))
			return nil
		}},
		"its login is removed": {ended: true, then: func(c *cluster, _ *workload.Token) error { c.SetLogins(nil); return nil }},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			token := must(c.logIn())
			creator := admin.Creator{Requester: token.Requester(), Origin: token.Origin()}

			if err := test.then(c, token); err != nil {
				t.Fatal(err)
			}
			who, err := c.Creator(t.Context(), creator)
			if test.ended && !errors.Is(err, admin.ErrAccessEnded) {
				t.Errorf("Creator = %s, %v; want ErrAccessEnded", who.Requester(), err)
			}
			if !test.ended && (err != nil || who.Requester() != token.Requester()) {
				t.Errorf("Creator = %s, %v; want %s", who.Requester(), err, token.Requester())
			}
		})
	}
}

func TestACreatorOfAnEarlierReleaseIsKnownByItsRole(t *testing.T) {
	c := newCluster(t)

	who, err := c.Creator(t.Context(), admin.Creator{Requester: "login:k8s/web/shop/api"})
	if err != nil || !who.May(rbac.EnrolCertificates, rbac.Resource{}) {
		t.Errorf("Creator = %v, %v; want the grants of the role web", who.Assignments, err)
	}
	if _, err := c.Creator(t.Context(), admin.Creator{Requester: "login:k8s/gone/shop/api"}); !errors.Is(err, admin.ErrAccessEnded) {
		t.Errorf("Creator of a role that is gone = %v, want ErrAccessEnded", err)
	}
}

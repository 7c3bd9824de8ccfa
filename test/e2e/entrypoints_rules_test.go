package e2e

import (
	"bufio"
	"crypto"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/api"
	"chancery/sshca/sshapi"
	"chancery/test/kit/site"
)

// rule is how a row of the table is put to the test. Its steps run in this order, and each is optional.
type rule struct {
	arrange func(*fullCA)           // before any client comes
	client  func(*visit)            // changes a client before its control
	apply   func(*fullCA, []*visit) // puts the rule in force for clients that have got through
	again   func(*visit) error      // the client's next try; nil: the same request again
	read    func(*visit) string     // what the server has noted about that try
}

var noRule rule

func keyToCertify(v *visit) crypto.Signer { return v.key }

func keyOfHolder(v *visit) crypto.Signer { return v.holder }

func keyDigest(key crypto.Signer) string {
	return fmt.Sprintf("%x", sha256.Sum256(must1(x509.MarshalPKIXPublicKey(key.Public()))))
}

func blockKey(which func(*visit) crypto.Signer) rule {
	return rule{apply: func(c *fullCA, visits []*visit) {
		for _, v := range visits {
			c.call("POST", "blocked-keys", api.BlockRequest{Key: keyDigest(which(v)), Reason: "stolen"}, nil)
		}
	}}
}

// revokeForSSH waits until the front node has read the revocations. An SSH revocation names a key by its fingerprint, so the X.509
// protocols also find it in the node's own list, and not in the database's table of blocked keys.
func revokeForSSH(which func(*visit) crypto.Signer) rule {
	return rule{apply: func(c *fullCA, visits []*visit) {
		for _, v := range visits {
			c.Run(0, "ssh", "revoke", "--key", ssh.FingerprintSHA256(sshSigner(which(v)).PublicKey()))
		}
		c.awaitFront()
	}}
}

var revokeAllOfKey = rule{
	apply: func(c *fullCA, visits []*visit) {
		for _, v := range visits {
			c.Run(0, "cert", "revoke", "--of-key", keyDigest(v.key))
		}
	},
	again: func(*visit) error { return nil },
	read: func(v *visit) string {
		if v.issuedSSH != nil {
			v.ca.awaitFront()
			var list sshapi.CertificateList
			v.ca.read(v.ca.front, fmt.Sprint(sshapi.SignKey.Path, "?q=", v.issuedSSH.Serial), &list)
			if len(list.Certificates) != 1 {
				return fmt.Sprintf("%d certificates with its serial", len(list.Certificates))
			}
			return "the certificate is " + list.Certificates[0].State
		}

		var shown struct{ Revoked any }
		v.ca.read(v.ca.front, "/api/v1/certificates/"+hexSerial(v.issued), &shown)
		if shown.Revoked == nil {
			return "the certificate is good"
		}
		return "the certificate is revoked"
	},
}

// changing is the rule that some policies state once they are patched.
func changing(patches map[string]string) rule {
	return rule{apply: func(c *fullCA, _ []*visit) { c.change(patches) }}
}

var denyNames = changing(map[string]string{
	"profiles/doors": `{"names": {"deny": ["dns:desk.example"]}}`,
	"ssh/default": `{"users": {"roles": {"default": {"deny": ["ci-desk"]}}},
		"hosts": {"roles": {"default": {"deny": ["dns:*.desk.example"]}}}}`,
})

var requireApproval = changing(map[string]string{
	"profiles/doors":  `{"approval": true}`,
	"signing/release": `{"approval": true, "checked": false}`,
	"signing/digests": `{"approval": true, "checked": false}`,
})

var closeProfile = changing(map[string]string{"profiles/doors": `{"requesters": ["nobody"]}`})

// moveToConstrainedCA makes a CA with constraints the successor of one without, which is how a renewal can come to meet them.
var moveToConstrainedCA = rule{
	arrange: func(c *fullCA) { c.change(map[string]string{"profiles/doors": `{"issuers": ["wide"]}`}) },
	apply: func(c *fullCA, _ []*visit) {
		c.putInForce(map[string]string{
			"profiles/doors": patched(c.policies["profiles/doors"], `{"issuers": ["constrained"]}`),
			"issuers/wide":   `{"closed": true, "successor": "constrained"}`,
		})
	},
}

var narrowClientProfiles = rule{
	client: func(v *visit) { v.profile = "short-lived" },
	apply: func(c *fullCA, _ []*visit) {
		closed := patched(c.Run(0, "profile", "show", "mtls"), `{"requesters": ["nobody"]}`)
		c.putInForce(map[string]string{"profiles/mtls": closed})
		c.afterwards(func() { c.retire("mtls") })
	},
}

var retireProfile = rule{apply: func(c *fullCA, _ []*visit) {
	c.refusesToAsk("provisioner", "profile", "retire", "doors")

	c.change(map[string]string{"provisioners/doors": `{"profile": "tls-server"}`})
	c.retire("doors")
	c.afterwards(func() { c.putInForce(map[string]string{"profiles/doors": c.policies["profiles/doors"]}) })
}}

// refusesToAsk expects that a command is refused before the vote.
func (c *fullCA) refusesToAsk(reason string, args ...string) {
	c.t.Helper()
	if out, code := c.Try(args...); code == 0 || code == 5 || !strings.Contains(out, reason) {
		c.t.Errorf("%v: exit code %d, want a refusal with %q:\n%s", args, code, reason, out)
	}
}

var disableKeys = rule{apply: func(c *fullCA, _ []*visit) {
	c.afterwards(c.awaitKeys)
	for _, key := range usedKeys {
		c.Run(0, "key", "disable", key, "--reason", "misused")
		c.afterwards(func() { c.Run(0, "key", "enable", key, "--reason", "cleared") })
	}
}}

var revokeAccount = rule{
	client: func(v *visit) { v.become(v.ca.leaked) },
	apply: func(c *fullCA, visits []*visit) {
		c.Run(0, "service-account", "revoke", c.leaked.name, "--reason", "leaked")
		for _, v := range visits {
			if v.boundAccount != "" {
				c.Run(0, "service-account", "revoke", v.boundAccount, "--reason", "leaked")
			}
		}
	},
}

// become starts a visit again, as another caller's.
func (v *visit) become(who caller) { *v = *v.ca.newVisit(v.entryPoint, who) }

// removePeople removes ada, who owns the service accounts, and the person who has made the invitations.
var removePeople = rule{
	arrange: func(c *fullCA) {
		login := c.newVisit(nil, c.orphan)
		c.check(logInAtCommandLine(login))
		c.orphan.inviter = login.token
	},
	client: func(v *visit) { v.become(v.ca.orphan) },
	apply: func(c *fullCA, _ []*visit) {
		c.enact("people", "remove", "ada")
		c.enact("people", "remove", c.orphan.name)
	},
}

// knockOnceSSHKnows gives the front node time to learn of an SSH revocation. An X.509 revocation must hold without that wait.
func knockOnceSSHKnows(v *visit) error {
	if slices.Contains(sshEntryPoints, v.entryPoint) {
		v.ca.awaitFront()
	}
	return v.entryPoint.knock(v)
}

// revokeCredential runs cert revoke or cert hold on the certificate by which a client is known.
func revokeCredential(command string) rule {
	return rule{again: knockOnceSSHKnows, apply: func(c *fullCA, visits []*visit) {
		for _, v := range visits {
			if v.sshCertificate != nil {
				c.Run(0, "ssh", "revoke", fmt.Sprint(v.sshCertificate.Serial))
				continue
			}
			c.Run(0, "cert", command, hexSerial(v.certificate))
		}
	}}
}

// holdIssued makes what a client has just got its credential, and gives it a new key to ask for.
func (v *visit) holdIssued() {
	v.certificate = v.issued
	v.holder = v.key
	v.key = v.newKey()
}

var presentForRenewal = rule{again: func(v *visit) error {
	v.holdIssued()
	return renewItself(v)
}}

// comeBackAs has another caller try the whole way, from the invitation or login on, for the names that desk has got.
func comeBackAs(other func(*fullCA) caller) rule {
	return rule{again: func(v *visit) error {
		v.become(other(v.ca))
		if err := v.equip(); err != nil {
			return err
		}
		return v.entryPoint.knock(v)
	}}
}

var askForTheNeighbours = rule{apply: func(c *fullCA, visits []*visit) {
	for _, v := range visits {
		v.host = "www.neighbour.example"
		v.principal = "ci-neighbour"
		v.profile = "theirs"
		v.tenant = "theirs"
		v.keyStore = c.reader.name
	}

	// A requester that only does not list reaches all tenants, so a pattern that matches nobody would confine nobody.
	mistaken := patched(c.policies["sealing/data"], `{"family": {"only": {"login:k8s/desk": ["ours-*"]}}}`)
	c.refusesToAsk("matches nobody", c.applying(map[string]string{"sealing/data": mistaken})...)
}}

// holdUploadsOpen has an account that may use no key begin more large requests than the server has room for, and finish none.
var holdUploadsOpen = rule{apply: func(c *fullCA, _ []*visit) {
	const mebibyte = 1 << 20
	before := c.front.Memory(c.t, "VmRSS")
	var begun sync.WaitGroup
	c.beginRequests(&begun, 100, "/api/v1/sealing/objects/use", "application/json", 2*mebibyte, 2*mebibyte-1)
	c.beginRequests(&begun, 8, "/v1/auth/token/lookup-self", "application/json", 8*mebibyte, 128<<10)
	c.beginRequests(&begun, 64, "/api/v1/verify", "application/octet-stream", mebibyte, 1)
	begun.Wait()

	if grown := (c.front.Memory(c.t, "VmRSS") - before) / mebibyte; grown > 150 {
		c.t.Errorf("200 MiB of unfinished requests took %d MiB of the server's memory, want at most 150", grown)
	}
}}

// beginRequests sends the first bytes of some requests, which stay open until the rule has been tried.
func (c *fullCA) beginRequests(begun *sync.WaitGroup, count int, path, contentType string, length, sent int) {
	head := fmt.Sprintf("POST %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\nContent-Type: %s\r\nContent-Length: %d\r\n"+
		"Expect: 100-continue\r\n\r\n", path, c.narrow.token, contentType, length)
	// The server gives up on a stalled body after 20 s, and the entry points must be tried before that.
	const patience = 5 * time.Second
	body := slices.Repeat([]byte(" "), sent)
	config := &tls.Config{RootCAs: c.web.Transport.(*http.Transport).TLSClientConfig.RootCAs, ServerName: "localhost"}

	for range count {
		conn, err := tls.Dial("tcp", c.listeners.https, config)
		c.check(err)
		c.afterwards(func() { conn.Close() })

		// The server asks for the body once it has made room for it. It may as well refuse the request.
		begun.Go(func() {
			_ = conn.SetDeadline(time.Now().Add(patience))
			fmt.Fprint(conn, head)
			status, _ := bufio.NewReader(conn).ReadString('\n')
			if strings.Contains(status, "100 Continue") {
				_, _ = conn.Write(body)
			}
		})
	}
}

// signTokenWithStoredSecret authenticates the content of a working short token again, under the secret that the database has.
// This CA has the key aws-access, which AWS's API needs. The tests of admin/workload cover a CA without it.
var signTokenWithStoredSecret = rule{
	client: func(v *visit) {
		token, err := v.shortToken("", "approle/login", v.appRole())
		v.ca.check(err)
		v.token = token
	},
	apply: func(c *fullCA, visits []*visit) {
		// Only a copy from before the protection has this secret in clear.
		db := site.OpenAsNode(c.t, c.Database, filepath.Join(c.Dir, "front", "intents.secret"))
		defer db.Close()
		secret, err := db.Setting(c.t.Context(), "workload-secret")
		c.check(err)

		for _, v := range visits {
			content := must1(base64.RawURLEncoding.DecodeString(strings.TrimPrefix(v.token, "chw_")))[sha256.Size:]
			mac := hmac.New(sha256.New, secret)
			mac.Write([]byte("chancery/pass/v2\n"))
			mac.Write(content)
			v.token = "chw_" + base64.RawURLEncoding.EncodeToString(append(mac.Sum(nil), content...))
		}
	},
}

var readRequester = rule{
	again: func(v *visit) error {
		v.entriesBefore = v.ca.newestEntries(v.ca.front, 1)[0].Index
		return v.entryPoint.knock(v)
	},
	read: func(v *visit) string {
		var requesters []string
		for _, entry := range v.ca.newestEntries(v.ca.front, 20) {
			if entry.Index > v.entriesBefore && entry.Kind == "intent" {
				// An entry for a batch of uses lists its callers.
				requesters = append(requesters, fmt.Sprint(entry.Fields["requester"], " ", entry.Fields["callers"]))
			}
		}
		return strings.Join(requesters, " ")
	},
}

var readFirstRequester = rule{
	again: func(v *visit) error {
		v.holdIssued()
		return v.entryPoint.knock(v)
	},
	read: func(v *visit) string {
		var evidence api.Evidence
		v.ca.call("GET", "certificates/"+hexSerial(v.issued)+"/evidence", nil, &evidence)
		for _, fact := range evidence.Facts {
			if fact.Name == "first-requester" {
				return fact.Value
			}
		}
		return fmt.Sprintf("no such fact among %d", len(evidence.Facts))
	},
}

// keyQuota is high because the signing limit that follows from it, three times as much, also counts the uses of the earlier rows.
const keyQuota = 300

var spendQuotas = rule{
	apply: func(c *fullCA, _ []*visit) {
		ofKey := fmt.Sprintf(`{"per_hour": %d}`, keyQuota)
		c.change(map[string]string{
			"provisioners/doors": `{"limits": {"orders_per_hour": 1}}`,
			"enrolments/doors":   `{"scep": {"per_second": 1}}`,
			"sealing/data":       ofKey,
			"signing/release":    ofKey,
			"signing/digests":    ofKey,
		})
	},
	again: func(v *visit) (err error) {
		// A new hour may begin just before the quota is spent.
		for tries := 0; tries <= 2*keyQuota && err == nil; tries++ {
			err = v.spendQuota()
		}
		return err
	},
}

func (v *visit) spendQuota() error {
	if slices.Contains(personLogin, v.entryPoint) {
		_, _, err := v.startLogin()
		return err
	}

	if len(v.passwords) == 0 && slices.Contains(invitations, v.entryPoint) {
		v.ca.check(v.equip())
	}
	return v.entryPoint.knock(v)
}

package interop

import (
	"fmt"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"chancery/hsmstore"
	"chancery/hsmstore/awskms"
	"chancery/hsmstore/protocol/statelog"
	"chancery/internal/jsondoc"
	"chancery/test/fake/fakekms"
	"chancery/test/fake/nameserver"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/loopback"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

const (
	primaryRegion = "eu-west-1"
	replicaRegion = "eu-central-1"
)

// onKMS is a CA with a signer, whose only HSM is AWS KMS in two Regions, as moto plays it.
type onKMS struct {
	*site.WithSigner
	aws *fakekms.Service
	url string
}

func newOnKMS(t *testing.T) *onKMS {
	p := &onKMS{WithSigner: site.NewWithSigner(t), aws: fakekms.New(fakekms.Moto(t), awskms.Policy{})}
	server := httptest.NewServer(p.aws)
	t.Cleanup(server.Close)
	t.Cleanup(server.CloseClientConnections)
	p.url = server.URL

	program.Must(t, nil, "install", "-m", "644", program.AWSKMSModule(t), p.Dir)
	p.Hsm = site.Device{
		Module: p.path("chancery-awskms.so"), Token: "ca-one", Pin: site.SecretFile(t, p.Dir, "one-pin", fakekms.SignerPIN),
		More: site.NativeYAML,
		Env: []string{
			awskms.TokenVariable + "=ca-one", awskms.RegionsVariable + "=" + primaryRegion + ", " + replicaRegion,
			"AWS_ENDPOINT_URL=" + p.url, "AWS_EC2_METADATA_DISABLED=true",
		},
	}
	program.Must(t, nil, "chown", site.SignerUser, p.Hsm.Pin)

	program.Must(t, nil, p.Bin, "backup", "new-key", "--out", p.path("recovery.key"))
	program.Must(t, nil, "chmod", "644", p.path("recovery.key.pub"))
	program.Must(t, nil, "install", "-d", "-o", site.ServerUser, p.path("backups"))
	p.More = fmt.Sprintf("backup:\n  encrypt_to: [%s]\n  to: [{name: far, folder: %s, copied_elsewhere: true}]\n",
		p.path("recovery.key.pub"), p.path("backups"))

	dns := nameserver.New(t)
	dns.Set("www.example.lab", "127.0.0.1")
	p.Resolver = dns.Addr
	p.HSMs = p.Hsm.HSM("one")
	p.Backups = ""
	p.Reconfigure()

	// The signer has exactly the permissions that the command prints.
	var policy awskms.Policy
	expect.ErrorIs(t, "reading the policy", jsondoc.Decode([]byte(p.local(0, "hsm", "iam-policy", "one")), &policy), nil)
	p.aws.Set(func(c *fakekms.Conditions) {
		c.Policy = policy
		c.Latency = 20 * time.Millisecond
		c.Lag = 300 * time.Millisecond
	})
	return p
}

func (p *onKMS) path(name string) string { return filepath.Join(p.Dir, name) }

// local runs a command on the server's machine as root.
func (p *onKMS) local(want int, args ...string) string {
	p.T.Helper()
	out, code := program.Run(p.T, nil, p.Bin, append(args, "--config", p.Config)...)
	if code != want {
		p.T.Fatalf("%v: exit code %d, want %d\n%s", args, code, want, out)
	}
	return out
}

func (p *onKMS) admin(region string) *kms.Client { return fakekms.Admin(p.url, region) }

// kmsID returns the ID in KMS of one of the CA's keys.
func (p *onKMS) kmsID(name string) string {
	for _, a := range must1(p.admin(primaryRegion).ListAliases(p.T.Context(), nil)).Aliases {
		if strings.Contains(*a.AliasName, "-"+name+"/") || strings.HasSuffix(*a.AliasName, "/"+name) {
			return *a.TargetKeyId
		}
	}
	p.T.Fatalf("KMS has no alias for the key %s", name)
	return ""
}

// foreignKey creates a key as another program would have, and makes it visible to the token.
func (p *onKMS) foreignKey(label string, origin types.OriginType) {
	admin := p.admin(primaryRegion)
	created := must1(admin.CreateKey(p.T.Context(), &kms.CreateKeyInput{
		KeySpec: types.KeySpecEccNistP256, KeyUsage: types.KeyUsageTypeSignVerify, Origin: origin,
		Tags: []types.Tag{{TagKey: aws.String(awskms.TagKey), TagValue: aws.String("ca-one")}},
	}))
	alias := "alias/chancery/ca-one/" + label
	must1(admin.CreateAlias(p.T.Context(), &kms.CreateAliasInput{AliasName: &alias, TargetKeyId: created.KeyMetadata.KeyId}))

	await.Until(p.T, "the worker sees "+label, func() bool {
		out, _ := p.Try("key", "adopt", label, "--hsm", "one", "--label", label, "--dry-run")
		return strings.Contains(out, "P-256")
	})
}

// awaitCheck waits until chancery hsm check has an exit code and says something.
func (p *onKMS) awaitCheck(want int, text string) {
	p.T.Helper()
	await.Until(p.T, fmt.Sprintf("hsm check exits with %d and says %q", want, text), func() bool {
		out, code := p.Try("hsm", "check")
		return code == want && strings.Contains(out, text)
	})
}

func (p *onKMS) signatures(region string) int {
	return p.aws.Calls()[fakekms.Call{Operation: "Sign", Region: region}]
}

// isolateKMS builds the programs, and reports whether this process is the one that runs the test, without a network.
func isolateKMS(t *testing.T) bool {
	tier.Long(t)
	if os.Geteuid() != 0 {
		t.Skip("only root can become another user")
	}
	t.Parallel()

	program.AWSKMSModule(t)
	program.HSM(t)
	program.Verifier(t)
	return loopback.Isolate(t)
}

func TestAWSKMS(whole *testing.T) {
	if !isolateKMS(whole) {
		return
	}
	p := newOnKMS(whole)
	t := story.Of(whole)

	t.Step("qualify finds a native HSM, and leaves no key", func() {
		p.local(0, "hsm", "qualify", "--hsm", "one", "--out", p.path("report.md"), "--profile", p.path("one.json"),
			"--algorithms", "P-384,RSA-2048,Ed25519")
		report := string(must1(os.ReadFile(p.path("report.md"))))
		expect.Contains(t, "the report", report, site.AsNative)
		expect.Lacks(t, "the report", report, fakekms.Secret)
		expect.Equal(t, "the keys in KMS", p.aws.Living(), map[string][]string{})
	})

	t.Step("doctor names a missing permission, and a key that it could not remove", func() {
		var policy awskms.Policy
		p.aws.Set(func(c *fakekms.Conditions) {
			policy = c.Policy
			c.Policy.Statement = slices.Clone(policy.Statement)
			naming := slices.IndexFunc(policy.Statement, func(s awskms.Statement) bool { return s.Sid == "NameKeys" })
			c.Policy.Statement[naming].Action = []string{"kms:CreateAlias"}
		})
		out := p.local(6, "doctor")
		expect.Contains(t, "doctor", out, "a throwaway key remains")
		expect.Contains(t, "doctor", out, "kms:DeleteAlias")

		p.aws.Set(func(c *fakekms.Conditions) { c.Policy = policy })
		for _, region := range []string{primaryRegion, replicaRegion} {
			for _, a := range must1(p.admin(region).ListAliases(t.Context(), nil)).Aliases {
				if strings.HasPrefix(*a.AliasName, "alias/chancery/") {
					must1(p.admin(region).DeleteAlias(t.Context(), &kms.DeleteAliasInput{AliasName: a.AliasName}))
				}
			}
		}
		await.Until(t, "doctor passes without a signer", func() bool {
			_, code := program.Run(t, nil, p.Bin, "doctor", "--config", p.Config)
			return code == 0
		})
	})

	t.Step("init generates every key in both Regions", func() {
		p.Init()
		p.StartSigner()
		p.Start()
		p.local(0, "doctor")

		for id, regions := range p.aws.Living() {
			expect.Equal(t, "the Regions of "+id, regions, []string{replicaRegion, primaryRegion})
		}
		expect.Equal(t, "what the root's key gave up", p.Key("root").Attributes[0].GivenUp, nil)
		expect.Equal(t, "signatures in the replica's Region", p.signatures(replicaRegion), 0)
		t.Logf("a new CA has %d keys", len(p.aws.Living()))
	})

	t.Step("the server's process has neither the module nor the credentials", func() {
		maps := must1(os.ReadFile(fmt.Sprintf("/proc/%d/maps", p.S.Cmd.Process.Pid)))
		expect.Lacks(t, "the server's libraries", string(maps), "awskms")
		expect.Lacks(t, "the server's log", p.S.Log.String(), fakekms.Secret)
		expect.Lacks(t, "the server's log", p.S.Log.String(), "ALARM")
		expect.Lacks(t, "the signer's log", p.SignerLog.String(), fakekms.Secret)
	})

	t.Step("certbot gets a certificate", func() {
		certbot := p.path("certbot")
		env := []string{"REQUESTS_CA_BUNDLE=" + p.path("root.pem")}
		program.Must(t, env, installed(t, "certbot", "certbot"), "certonly", "--standalone",
			"--non-interactive", "--agree-tos", "--register-unsafely-without-email", "--server", p.S.URL("/acme/directory"),
			"--http-01-port", strconv.Itoa(p.Challenge), "--config-dir", certbot, "--work-dir", certbot, "--logs-dir", certbot,
			"--http-01-address", "127.0.0.1", "-d", "www.example.lab")

		live := filepath.Join(certbot, "live", "www.example.lab")
		program.Must(t, nil, "openssl", "verify", "-CAfile", p.path("root.pem"), "-untrusted", live+"/chain.pem", live+"/cert.pem")
	})

	t.Step("a file is signed", func() {
		notes := site.SecretFile(t, p.Dir, "notes.txt", "two crates")
		p.Run(0, "sign", notes, "--key", "document")
		program.Must(t, nil, "openssl", "cms", "-verify", "-binary", "-inform", "DER", "-in", notes+".p7s", "-content", notes,
			"-CAfile", p.path("root.pem"), "-purpose", "any")
	})

	t.Step("keys for timestamps and OCSP are generated, and the responder answers", func() {
		p.Act("key", "create", "tsa", "--purpose", "timestamp", "--algorithm", "P-256")
		p.Act("ca", "ocsp", "issuing", "--wait=false") // the responder's key
		p.Act("ca", "ocsp", "issuing", "--wait=false") // the CA's settings

		live := p.path("certbot/live/www.example.lab")
		await.Until(t, "the responder answers", func() bool {
			out, _ := program.Run(t, nil, "openssl", "ocsp", "-issuer", live+"/chain.pem", "-cert", live+"/cert.pem",
				"-CAfile", p.path("root.pem"), "-url", "http://"+p.HTTP+"/ocsp")
			return strings.Contains(out, "Response verify OK") && strings.Contains(out, ": good")
		})
	})

	t.Step("keys of each kind are generated by vote, and destroyed in both Regions", func() {
		before := p.aws.Living()
		for i, algorithm := range []string{"P-521", "RSA-2048-SHA384", "RSA-PSS-2048", "secp256k1"} {
			name := fmt.Sprint("raw-", i)
			p.Act("key", "create", name, "--purpose", "digest", "--algorithm", algorithm)
			p.Act("key", "destroy", name)
		}

		p.Run(0, "hsm", "check")
		expect.Equal(t, "the keys in KMS", p.aws.Living(), before)
	})

	t.Step("what KMS cannot do is refused before the vote", func() {
		for _, algorithm := range []string{"Ed25519", "RSA-2560", "P-256-SHA384"} {
			p.Says(1, "has no "+algorithm+" keys", "key", "create", "refused", "--purpose", "digest", "--algorithm", algorithm)
		}
		p.Says(1, "missing on one", "key", "create", "refused", "--purpose", "document", "--algorithm", "ML-DSA-65")
		p.Says(1, "cannot hold encryption keys", "key", "create", "orders", "--purpose", "sealing")
		p.Says(6, "cannot unwrap keys", "key", "import-session", "--hsm", "one", "--out", p.path("wrap.pem"))
	})

	t.Step("an existing key is adopted, and imported material only if the officers accept it", func() {
		p.foreignKey("legacy", types.OriginTypeAwsKms)
		legacy := []string{"key", "adopt", "legacy", "--hsm", "one", "--label", "legacy"}
		p.Says(1, "cannot sign with P-256-SHA384", append(legacy, "--algorithm", "P-256-SHA384")...)
		p.Act(legacy...)

		p.foreignKey("brought", types.OriginTypeExternal)
		adopt := []string{
			"key", "adopt", "brought", "--hsm", "one", "--label", "brought", "--purpose", "issuer", "--cert", p.path("root.pem"),
		}
		p.Says(1, "somebody may have a copy", adopt...)

		expires := time.Now().AddDate(1, 0, 0).UTC()
		p.aws.SetExpiry(primaryRegion, p.kmsID("brought"), expires)
		await.Until(t, "the worker sees the expiry", func() bool {
			out, _ := p.Try(append(adopt, "--dry-run")...)
			return strings.Contains(out, expires.Format(time.DateOnly))
		})

		request := p.Ask(append(adopt, "--accept", "IMPORTED=true")...)
		p.Says(0, "material on "+expires.Format(time.DateOnly), "approve", "show", request)
		p.Says(0, "has been outside the HSMs", "approve", "show", request)
		expect.Equal(t, "the request", p.Approve(request).State, "done")
		p.Act("key", "destroy", "brought")
	})

	t.Step("a key that is out of reach is neither lost nor destroyed", func() {
		id := aws.String(p.kmsID("legacy"))
		must1(p.admin(primaryRegion).DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: id}))
		p.S.Stop()
		p.Start()
		p.awaitCheck(7, "the key is unavailable, and the module warns")
		expect.Contains(t, "chancery-hsm status", p.Signer(0, "status"), "Refusals     none")
		must1(p.admin(primaryRegion).EnableKey(t.Context(), &kms.EnableKeyInput{KeyId: id}))

		// The key has no replica, so a worker that starts during the outage does not see it.
		p.S.Stop()
		p.aws.SetOutage(primaryRegion, fakekms.Errors)
		p.Start()
		expect.Lacks(t, "hsm check", p.Run(7, "hsm", "check"), "absent")

		request := p.Ask("key", "destroy", "legacy")
		p.Vote(request)
		await.Until(t, "the request waits for the Region", func() bool {
			out, _ := p.Try("approve", "show", request)
			return strings.Contains(out, "Region "+primaryRegion+" is not in use")
		})

		p.aws.SetOutage(primaryRegion, fakekms.None)
		await.Until(t, "the key is destroyed", func() bool { return p.Key("legacy").State == hsmstore.KeyDestroyed })
		expect.Equal(t, "the Regions of the key", p.aws.Living()[*id], nil)
	})

	t.Step("a missing permission takes the HSM down, and does not fence it", func() {
		var policy awskms.Policy
		p.StopSigner(syscall.SIGTERM)
		p.aws.Set(func(c *fakekms.Conditions) {
			policy = c.Policy
			c.Policy.Statement = policy.Statement[:1] // only listing is left
		})
		p.StartSigner()
		await.Until(t, "the HSM is down with AWS's reason", func() bool {
			return strings.Contains(awaitHSMState(p.OnDevices, hsmstore.Down).Why, "kms:DescribeKey")
		})

		p.aws.Set(func(c *fakekms.Conditions) { c.Policy = policy })
		awaitHSMState(p.OnDevices, hsmstore.Up)
		p.awaitCheck(0, "")
	})

	t.Step("a request that AWS denies shows AWS's reason", func() {
		var policy awskms.Policy
		p.aws.Set(func(c *fakekms.Conditions) {
			policy = c.Policy
			c.Policy.Statement = slices.Clone(policy.Statement)
			for i, statement := range policy.Statement {
				c.Policy.Statement[i].Action = slices.DeleteFunc(slices.Clone(statement.Action), func(action string) bool {
					return action == "kms:CreateKey"
				})
			}
		})
		request := p.Ask("key", "create", "denied", "--purpose", "digest", "--algorithm", "P-256")
		p.Vote(request)
		await.Until(t, "the request names the permission", func() bool {
			out, _ := p.Try("approve", "show", request)
			return strings.Contains(out, "kms:CreateKey")
		})
		p.aws.Set(func(c *fakekms.Conditions) { c.Policy = policy })
	})

	t.Step("a low quota slows clients down, and restarts nothing", func() {
		starts := awaitHSMState(p.OnDevices, hsmstore.Up).Starts
		throttled := p.aws.Throttled()
		p.aws.Set(func(c *fakekms.Conditions) { c.Quotas["Sign"] = 5 })

		var clients sync.WaitGroup
		for i := range 16 {
			clients.Go(func() {
				_, err := p.S.Issue(p.S.Client(), p.S.Token(), fmt.Sprintf("busy-%d.example.lab", i))
				expect.ErrorIs(t, "issuing a certificate", err, nil)
			})
		}
		clients.Wait()

		p.aws.Set(func(c *fakekms.Conditions) { c.Quotas["Sign"] = 300 })
		expect.Equal(t, "KMS has throttled", p.aws.Throttled() > throttled, true)
		expect.Equal(t, "starts of the worker", awaitHSMState(p.OnDevices, hsmstore.Up).Starts, starts)
	})

	t.Step("a key that is scheduled for deletion is reported, and signs again once that is cancelled", func() {
		id := aws.String(p.kmsID("issuing"))
		must1(p.admin(replicaRegion).ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: id}))
		p.awaitCheck(7, "in "+replicaRegion+" will be deleted on ")
		p.Certificate("replica-doomed")
		expect.Contains(t, "doctor", p.local(6, "doctor"), "will be deleted on")

		must1(p.admin(primaryRegion).DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: id}))
		_, err := p.S.Issue(p.S.Client(), p.S.Token(), "disabled.example.lab")
		expect.Error(t, "issuing with a disabled key", err, "503")
		await.Until(t, "the status names the disabled key without a check", func() bool {
			out, _ := p.Try("status")
			return strings.Contains(out, "is disabled")
		})
		expect.Lacks(t, "hsm check", p.Run(7, "hsm", "check"), "repair")

		must1(p.admin(replicaRegion).CancelKeyDeletion(t.Context(), &kms.CancelKeyDeletionInput{KeyId: id}))
		for _, region := range []string{primaryRegion, replicaRegion} {
			must1(p.admin(region).EnableKey(t.Context(), &kms.EnableKeyInput{KeyId: id}))
		}
		p.awaitCheck(0, "")
		p.Certificate("enabled")
	})

	t.Step("the replica signs while the primary Region is silent, also after a restart", func() {
		starts := awaitHSMState(p.OnDevices, hsmstore.Up).Starts
		before := p.signatures(replicaRegion)
		p.aws.SetOutage(primaryRegion, fakekms.Silence)
		p.Certificate("failover")
		expect.Equal(t, "the replica has signed", p.signatures(replicaRegion) > before, true)
		expect.Equal(t, "starts of the worker", awaitHSMState(p.OnDevices, hsmstore.Up).Starts, starts)
		p.awaitCheck(7, "Region "+primaryRegion+" is not in use")

		p.S.Stop()
		p.Start()
		p.aws.SetOutage(primaryRegion, fakekms.None)
		p.awaitCheck(0, "")
	})

	t.Step("the HSM returns by itself after both Regions have failed", func() {
		p.aws.SetOutage(primaryRegion, fakekms.Errors)
		p.aws.SetOutage(replicaRegion, fakekms.Errors)
		_, err := p.S.Issue(p.S.Client(), p.S.Token(), "outage.example.lab")
		expect.Error(t, "issuing during the outage", err, "503")
		awaitHSMState(p.OnDevices, hsmstore.Down)

		p.aws.SetOutage(primaryRegion, fakekms.None)
		p.aws.SetOutage(replicaRegion, fakekms.None)
		awaitHSMState(p.OnDevices, hsmstore.Up)
		p.Certificate("back")
	})

	t.Step("backups and the replicas bring the CA onto an empty machine", func() {
		p.Run(0, "backup")
		ledger := must1(statelog.Read(p.Folder.Authority())).Ledger
		p.S.Kill()
		p.StopSigner(syscall.SIGTERM)
		p.Remove("database/*", "journal/*", "signer/*")

		// A new CA must not share the token.
		expect.Contains(t, "doctor", p.local(6, "doctor"), "already has the keys of a CA")
		out, code := program.Run(t, nil, p.Bin, append(p.InitArguments(), "--admin-token", p.path("other.token"))...)
		expect.Contains(t, "init", out, "already has the keys of a CA")
		expect.Equal(t, "the exit code of init", code, 6)
		left := program.Must(t, nil, "find", p.path("database"), p.path("journal"), p.path("signer"), "-type", "f", "-size", "+0")
		expect.Equal(t, "the files that init has written to", left, "")

		p.aws.SetOutage(primaryRegion, fakekms.Errors)
		recovery := []string{"recover", "--ledger", ledger, "--key", p.path("recovery.key")}
		p.local(0, append(recovery, "--request", p.path("recovery.json"))...)
		for _, officer := range []string{"alice", "bob"} {
			program.Must(t, nil, p.Bin, "approve", "sign", "--file", p.path("recovery.json"), "--officer", officer,
				"--officer-key", p.path(officer+".pem"))
		}
		p.local(0, append(recovery, "--warrant", p.path("recovery.json"), "--admin-token", p.path("admin.token"))...)

		p.StartSigner()
		p.Start()
		p.aws.SetOutage(primaryRegion, fakekms.None)
		p.awaitCheck(0, "")
	})

	t.Step("both verifiers accept the audit log, and the signer has refused nothing", func() {
		p.VerifyAll()
		expect.Contains(t, "chancery-hsm status", p.Signer(0, "status"), "Refusals     none")
	})
}

// The prices are from https://aws.amazon.com/kms/pricing/, without the free tier: $0.15 for 10,000 requests with an asymmetric key, which
// may include reading its public key, and $0.03 for 10,000 other requests.
func costOf(before, after map[fakekms.Call]int) (dollars float64) {
	for call, n := range after {
		price := 0.03
		if call.Operation == "Sign" || call.Operation == "GetPublicKey" {
			price = 0.15
		}
		dollars += float64(n-before[call]) * price / 10_000
	}
	return dollars
}

// The test counts the calls between three probes, and those of a check. A check is hourly, and is counted with its daily proofs.
func TestAWSKMSCostsLittleWhenIdle(t *testing.T) {
	if !isolateKMS(t) {
		return
	}
	p := newOnKMS(t)
	p.Init()
	p.StartSigner()
	p.Start()

	before := p.aws.Calls()
	p.Run(0, "hsm", "check")
	check := costOf(before, p.aws.Calls())

	// The last signatures of the start are followed by a long pause, and then by the first probe.
	nextProbe := func() {
		last, lastAt := p.signatures(primaryRegion), time.Now()
		await.Until(t, "a signature follows a pause", func() bool {
			n := p.signatures(primaryRegion)
			if n == last {
				return false
			}
			paused := time.Since(lastAt) > 20*time.Second
			last, lastAt = n, time.Now()
			return paused
		})
	}

	nextProbe()
	before = p.aws.Calls()
	began := time.Now()
	nextProbe()
	nextProbe()
	after := p.aws.Calls()

	const hoursInAMonth = 730
	monthly := (costOf(before, after)/time.Since(began).Hours() + check) * hoursInAMonth
	for _, call := range slices.Collect(maps.Keys(after)) {
		if n := after[call] - before[call]; n > 0 {
			t.Logf("%d calls of %s in %s", n, call.Operation, call.Region)
		}
	}
	t.Logf("an idle node with %d keys in two Regions makes calls for $%.2f a month", len(p.aws.Living()), monthly)
	if monthly >= 5 {
		t.Errorf("an idle node makes calls for $%.2f a month, want less than $5", monthly)
	}
}

package health_test

import (
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/patterns"
	"chancery/admin/requesters"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/ca/lostissuer"
	"chancery/ca/revocation"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/drift"
	"chancery/internal/awsauth"
	"chancery/internal/doclink"
	"chancery/internal/event"
	"chancery/kms"
	"chancery/ops/backup"
	"chancery/ops/backup/sets"
	"chancery/ops/health"
	"chancery/ops/jobs"
	"chancery/ops/notifications"
	"chancery/ops/publish"
	"chancery/signing"
	"chancery/test/kit/expect"
	"chancery/test/kit/manual"
)

const (
	day  = 24 * time.Hour
	year = 365 * day
)

var start = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

func key(name string, purpose audit.Purpose) hsmstore.KeyInfo {
	record := hsmstore.KeyRecord{Name: name, Purpose: purpose, State: hsmstore.KeyUsable, SPKI: []byte(name), Members: []string{"alpha"}}
	return hsmstore.KeyInfo{KeyRecord: record, Ready: []string{"alpha"}}
}

func issuer(name string, lifetime time.Duration, now time.Time) health.Issuer {
	return health.Issuer{
		Name: name, Parent: "root", Key: name,
		SPKI: sha256.Sum256([]byte(name)), NotBefore: start, NotAfter: start.Add(lifetime),
		CRLs: []ca.CRLRecord{{Number: 1, ThisUpdate: now, Renew: now.Add(day / 2), NextUpdate: now.Add(day)}},
	}
}

// The places in the lists of [sound].
const (
	root, issuing                         = 0, 1 // issuers and keys
	responder, release, orders, ordersTwo = 2, 3, 4, 5
)

// facts are those of a CA with signing and encryption.
type facts struct {
	health.Facts
	signing.HealthFacts
	Encryption kms.HealthFacts
}

func (f *facts) report() *health.Report { return health.Evaluate(f.wrapped()) }

// wrapped gives each backup HSM the keys that it does not lack.
func (f *facts) wrapped() *health.Facts {
	for i := range f.Recipients {
		r := &f.Recipients[i]
		r.Has = map[string]uint64{}
		for _, k := range f.Keys {
			if !slices.Contains(r.Missing, k.Name) && f.LeftOut[k.Name] == "" {
				r.Has[k.Name] = r.Wrapped.Index
			}
		}
	}
	return &f.Facts
}

// sound is a CA of some age in which nothing but time has passed.
func sound(age time.Duration) *facts {
	now := start.Add(age)
	f := &facts{Now: now, Node: "n1"}
	f.Evaluators = []func(*healthcheck.Present) healthcheck.Verdict{
		func(p *healthcheck.Present) healthcheck.Verdict { return f.Encryption.Evaluate(p) },
		func(p *healthcheck.Present) healthcheck.Verdict { return f.Evaluate(p) },
	}

	f.HSMsReady = true
	f.HSMs = []hsmstore.HSMStatus{{Name: "alpha", State: hsmstore.Up}, {Name: "beta", State: hsmstore.Up}}
	f.Keys = []hsmstore.KeyInfo{
		key("root", audit.PurposeIssuer), key("issuing", audit.PurposeIssuer), key("responder", audit.PurposeOCSP),
		key("release", audit.PurposeCode), key("orders", audit.PurposeEncryption), key("orders.v2", audit.PurposeEncryption),
	}
	f.HTTPS = &x509.Certificate{NotBefore: now.Add(-day), NotAfter: now.Add(89 * day)}
	f.Disks = []health.Disk{{Use: "journal", Dir: "/var/lib/chancery", Free: 50 << 30, Size: 100 << 30}}
	f.Issuers = []health.Issuer{issuer("root", 20*year, now), issuer("issuing", 5*year, now)}
	f.Issuers[issuing].OCSP = "responder"

	f.Routes = []healthcheck.Route{
		{Profile: "tls-server", Issuer: "issuing", Validity: 90 * day, Requests: true, Shipped: true},
		{Profile: "code-signing", Issuer: "issuing", Validity: year, Requests: true, Shipped: true},
		{Profile: "time-stamping", Purpose: audit.PurposeTimestamp, Issuer: "issuing", Validity: 3 * year, Requests: true, Shipped: true},
		{Profile: "ocsp", Issuer: "issuing", Validity: 30 * day, Shipped: true},
		{Profile: "tls-server", Policy: "provisioner default", Issuer: "issuing", Validity: 90 * day},
	}

	f.KeyCertificates = map[ca.KeyCertificate]time.Time{certificate("responder", "ocsp"): now.Add(20 * day)}
	f.Encryption = kms.HealthFacts{{Name: "orders", Versions: []string{"orders", "orders.v2"}, Encrypts: true}}
	f.LeftOut = map[string]string{}
	f.Recipients = []health.Recipient{{Manifest: health.Entry{Index: 9, At: now}, Wrapped: health.Entry{Index: 8}}}
	f.Recipients[0].Name, f.Recipients[0].Keys = "far", len(f.Keys)
	f.wrapped()
	return f
}

func certificate(key, profile string) ca.KeyCertificate {
	return ca.KeyCertificate{Key: sha256.Sum256([]byte(key)), Issuer: sha256.Sum256([]byte("issuing")), Profile: profile}
}

func serviceAccount(f *facts, name string, age, left time.Duration) *admin.ServiceAccount {
	id := strconv.Itoa(len(f.ServiceAccounts))
	f.ServiceAccounts = append(f.ServiceAccounts, admin.ServiceAccount{
		ID: id, Name: name, Created: f.Now.Add(-age), Expires: f.Now.Add(left),
	})
	return &f.ServiceAccounts[len(f.ServiceAccounts)-1]
}

func quota(f *facts, inHour, inAll uint64, left time.Duration) {
	used := batching.Used{InHour: inHour, InAll: inAll}
	limit := healthcheck.Quota{Key: "release", PerHour: 10, Total: 100}
	f.Quotas = []health.Quota{{Quota: limit, Used: used}}
	f.QuotasFree = f.Now.Add(left)
}

func offlineRoot(f *facts) {
	f.HSMs = append(f.HSMs, hsmstore.HSMStatus{Name: "safe", State: hsmstore.Inactive, Role: hsmstore.RoleOffline})
	f.Keys[root].Members, f.Keys[root].Ready = []string{"safe"}, nil
}

// lostRoot adds an issuer whose root a restore could not bring back.
func lostRoot(f *facts, left time.Duration) *health.Issuer {
	below := issuer("below", 5*year, f.Now)
	below.Parent, below.Key = "below", "issuing"
	last := map[uint64]*revocation.Published{0: {NextUpdate: f.Now.Add(left)}}
	below.Keyless = lostissuer.Issuers{{Name: "lost", Published: last}}
	f.Issuers = append(f.Issuers, below)
	return &f.Issuers[len(f.Issuers)-1]
}

// lose makes keys, and the issuers of their names, lost.
func lose(f *facts, keys ...int) {
	for _, n := range keys {
		f.Keys[n].Members, f.Keys[n].Ready = nil, nil
		if n <= issuing {
			f.Issuers[n].Lost = true
		}
	}
}

// found returns the findings as "check subject", with a ! for what is broken.
func found(r *health.Report) string {
	var out []string
	for _, f := range r.Findings {
		out = append(out, f.Kind.Name+" "+f.Subject+map[healthcheck.Severity]string{healthcheck.Broken: "!"}[f.Severity])
	}
	return strings.Join(out, ", ")
}

func TestJudge(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(f *facts)
		want   string
	}{
		{"nothing", func(*facts) {}, ""},
		{"issuing key disabled", func(f *facts) { f.Keys[issuing].State = hsmstore.KeyDisabled },
			"issuer-stopped issuing!, crl-old issuing.crl, ocsp issuing, key-certificate release"},
		{"root revoked", func(f *facts) { f.Issuers[root].Revoked = true }, "issuer-stopped issuing!, key-certificate release"},
		{"default issuer closed", func(f *facts) { f.Issuers[issuing].Closed = true }, "issuer-stopped issuing!"},
		{"provisioner that cannot work", func(f *facts) { f.Routes[4].Err = errors.New("no") }, "policy-unusable provisioner default!"},
		{"shipped profile that its issuer is not for", func(f *facts) { f.Routes[2].Err = errors.New("usages") }, ""},
		{"root key disabled", func(f *facts) { f.Keys[root].State = hsmstore.KeyDisabled }, "crl-old root.crl"},
		{"offline root", offlineRoot, ""},
		{"offline root with a revocation", func(f *facts) {
			offlineRoot(f)
			f.Issuers[root].Due = f.Issuers[root].CRLs
		}, "crl-old root.crl"},
		{"root that was not restored", func(f *facts) { lostRoot(f, 180*day) }, "crl-old lost.crl"},
		{"its last CRL expired", func(f *facts) { lostRoot(f, 0) }, "crl-old lost.crl!"},
		{"its CAs are replaced", func(f *facts) { lostRoot(f, 0).Closed = true }, ""},
		{"CRL late", func(f *facts) { f.Now = f.Now.Add(19 * time.Hour) }, "crl-old root.crl, crl-old issuing.crl"},
		{"CRL that cannot be signed", func(f *facts) {
			f.Issuers[issuing].CRLs[0].Issuer[0] = 1
			f.CRLsFailing = map[ca.CRLKey]error{f.Issuers[issuing].CRLs[0].CRLKey: errors.New("above the signing limit")}
		}, "crl-old issuing.crl"},
		{"CRL expired", func(f *facts) { f.Issuers[issuing].CRLs[0].NextUpdate = f.Now }, "crl-old issuing.crl!"},
		{"replaced issuer that nobody relies on", func(f *facts) {
			old := issuer("old", year+day, start)
			old.Closed = true
			f.Issuers = append(f.Issuers, old)
		}, ""},
		{"upload fails", func(f *facts) { f.Retried = []jobs.Job{{Kind: publish.JobKind, Key: "cdn/ab/0"}} }, "crl-upload cdn"},
		{"notices fail", func(f *facts) { f.Retried = []jobs.Job{{Kind: notifications.JobKind, Key: "ops/x"}} }, "notices ops"},
		{"responder's key disabled", func(f *facts) { f.Keys[responder].State = hsmstore.KeyDisabled },
			"ocsp issuing!, key-stopped responder"},
		{"responder not asked yet", func(f *facts) { clear(f.KeyCertificates) }, ""},
		{"signing key disabled", func(f *facts) { f.Keys[release].State = hsmstore.KeyDisabled }, "key-stopped release"},
		{"signing key away", func(f *facts) { f.Keys[release].Ready = nil }, "key-away release!"},
		{"signing key quarantined", func(f *facts) { f.Keys[release].State = hsmstore.KeyQuarantined }, "key-stopped release!"},
		{"signing key unproved", func(f *facts) { f.Keys[release].State = hsmstore.KeyUnproved }, "key-unproved release"},
		{"signing certificate that renews", func(f *facts) { f.KeyCertificates[certificate("release", "code-signing")] = f.Now }, ""},
		{"approvers have left", func(f *facts) { f.Unapprovable = []string{"release"} }, "too-few-approvers release!"},
		{"supplied certificate ends", func(f *facts) { f.Supplied = map[string]time.Time{"release": f.Now.Add(29 * day)} },
			"key-certificate release"},
		{"profile of the signing policy issues nothing", func(f *facts) {
			f.Profiles = map[string]string{"release": "android"}
			f.Routes = append(f.Routes, healthcheck.Route{Profile: "android", Issuer: "issuing", Err: ca.ErrNoNameLeft})
		}, "key-certificate release"},
		{"signing key blocked", func(f *facts) { f.Blocked = map[string]bool{"release": true} }, "key-certificate release!"},
		{"supplied certificate ended", func(f *facts) { f.Supplied = map[string]time.Time{"release": f.Now} }, "key-certificate release!"},
		{"one version disabled", func(f *facts) { f.Keys[orders].State = hsmstore.KeyDisabled }, "key-stopped orders"},
		{"all versions disabled", func(f *facts) {
			f.Keys[orders].State = hsmstore.KeyDisabled
			f.Keys[ordersTwo].State = hsmstore.KeyDisabled
		}, "key-stopped orders"},
		{"retired version disabled", func(f *facts) {
			f.Keys[orders].State = hsmstore.KeyDisabled
			f.Encryption[0].Versions = []string{"orders.v2"}
		}, ""},
		{"quota nearly used", func(f *facts) { quota(f, 9, 99, time.Minute) }, ""},
		{"quota of the hour used", func(f *facts) { quota(f, 10, 99, time.Minute) }, "quota-spent release!"},
		{"that hour is over", func(f *facts) { quota(f, 10, 99, 0) }, ""},
		{"rate of a ceiling reached", func(f *facts) { f.SpentRates = []string{"release"} }, "quota-spent release!"},
		{"rate of an issuer reached, and certificates outlast the hour", func(f *facts) {
			f.SpentRates = []string{"issuing"}
			f.KeyCertificates[certificate("release", "code-signing")] = f.Now.Add(day)
		}, "issuer-stopped issuing!"},
		{"rate of an issuer reached, and certificates have ended", func(f *facts) {
			f.SpentRates = []string{"issuing"}
			f.KeyCertificates[certificate("release", "code-signing")] = f.Now
			f.KeyCertificates[certificate("responder", "ocsp")] = f.Now
		}, "issuer-stopped issuing!, ocsp issuing!, key-certificate release!"},
		{"rate of a closed issuer reached, and its responder's certificate has ended", func(f *facts) {
			f.SpentRates = []string{"issuing"}
			f.Issuers[issuing].Closed = true
			f.Issuers[issuing].LastEnds = f.Now.Add(day)
			f.Routes = slices.DeleteFunc(f.Routes, func(r healthcheck.Route) bool { return r.Profile != "ocsp" })
			f.KeyCertificates[certificate("responder", "ocsp")] = f.Now
		}, "ocsp issuing!"},
		{"rate of an SSH CA reached", func(f *facts) {
			f.Keys = append(f.Keys, key("ssh-user", audit.PurposeSSHUser))
			f.Routes = append(f.Routes, healthcheck.Route{Policy: "ssh default users", KeyAlone: true, Key: "ssh-user"})
			f.SpentRates = []string{"ssh-user"}
		}, "policy-unusable ssh default users!"},
		{"rate of an issuer that no profile names", func(f *facts) { f.SpentRates = []string{"root"} }, "quota-spent root!"},
		{"rate and quota reached", func(f *facts) {
			quota(f, 10, 99, time.Minute)
			f.SpentRates = []string{"release"}
		}, "quota-spent release!"},
		{"total used", func(f *facts) { quota(f, 0, 100, 0) }, "quota-spent release"},
		{"version without backup", func(f *facts) { f.Encryption[0].Waiting = "orders.v2" }, "key-needs-backup orders"},
		{"no backup", func(f *facts) { f.Recipients = nil }, "no-backup backup"},
		{"first backup in progress", func(f *facts) { f.Recipients, f.FirstBackup = nil, true }, ""},
		{"losses of a recovery", func(f *facts) { f.Losses.Lines = []string{"service account ci"} }, "recovery-losses recovery"},
		{"database not backed up", func(f *facts) { f.WantsSets = true }, "database-not-backed-up database"},
		{"backup fails", func(f *facts) { f.Sets = []sets.State{{Name: "osaka", Err: errors.New("403")}} }, "backup-failed osaka"},
		{"backup three days old", func(f *facts) {
			f.Uptime = day
			f.Sets = []sets.State{{Name: "osaka", Set: "000001", Made: f.Now.Add(-3 * day), Complete: f.Now}}
		}, "backup-failed osaka"},
		{"updates fail", func(f *facts) {
			f.Sets = []sets.State{{Name: "osaka", Set: "000001", UpdateErr: errors.New("403"), Complete: f.Now.Add(-time.Hour)}}
		}, "backup-behind osaka"},
		{"updates hang", func(f *facts) {
			f.Sets = []sets.State{{Name: "osaka", Set: "000001", Made: f.Now, Complete: f.Now.Add(-61 * time.Second)}}
		}, "backup-behind osaka"},
		{"backups on the CA's disk", func(f *facts) {
			f.WantsSets = true
			f.Sets = []sets.State{{Name: "local", Set: "000001", Made: f.Now, Complete: f.Now, SameDisk: true}}
		}, "backup-same-disk local"},
		{"backups on the CA's disk and elsewhere", func(f *facts) {
			f.WantsSets = true
			f.Sets = []sets.State{
				{Name: "local", Set: "000001", Made: f.Now, Complete: f.Now, SameDisk: true},
				{Name: "osaka", Set: "000001", Made: f.Now, Complete: f.Now},
			}
		}, ""},
		{"revocations in no manifest", func(f *facts) {
			f.Recipients[0].Manifest.At = f.Now.Add(-2 * day)
			f.Recipients[0].Revoked.Index = 10
		}, "backup-old far"},
		{"keys missing", func(f *facts) { f.Recipients[0].Missing = []string{"root"} }, "backup-keys-missing far"},
		{"data object newer than the manifest", func(f *facts) { f.Recipients[0].DataObject.Index = 10 }, "backup-manifest far"},
		{"key newer than the manifest", func(f *facts) { f.Recipients[0].Wrapped.Index = 10 }, "backup-manifest far"},
		{"verification failed", func(f *facts) { f.Recipients[0].Failure = "no token" }, "backup-unverified far"},
		{"backup HSM on the CA's disk", func(f *facts) { f.Recipients[0].SameDisk = true }, "backup-hsm-same-disk far"},
		{"key that cannot be wrapped", func(f *facts) { f.LeftOut["release"] = "adopted" }, "vendor-backup-unconfirmed keys"},
		{"manifest a month old", func(f *facts) { f.Recipients[0].Manifest.At = f.Now.Add(-31 * day) }, "backup-old far"},
		{"daily manifest missing", func(f *facts) { f.Recipients[0].Daily, f.Uptime = true, time.Hour }, "backup-old far"},
		{"daily manifest fails", func(f *facts) {
			f.Recipients[0].Daily, f.Uptime, f.UnwrittenBackup = true, time.Second, errors.New("not a directory")
		}, "backup-old far"},
		{"credentials", func(f *facts) {
			serviceAccount(f, "due", 300*day, 20*day)
			serviceAccount(f, "later", 300*day, 40*day)
			serviceAccount(f, "short-lived", day, 6*day)
			serviceAccount(f, "never-used", 300*day, -day)
			serviceAccount(f, "lapsed", 300*day, -day).LastUsed = start
			serviceAccount(f, "replaced", 300*day, -day).LastUsed = start
			serviceAccount(f, "replaced", day, 300*day)
			serviceAccount(f, "long-ago", 3*year, -2*year).LastUsed = start
			serviceAccount(f, "one-task", 3*day, -2*day).LastUsed = start
		}, "credential-ends lapsed!, credential-ends long-ago!, credential-ends due"},
		{"a token that ran out unused after it renewed itself", func(f *facts) {
			m := serviceAccount(f, "shop", 300*day, -day)
			m.TokenLife, m.AccountEnds, m.RenewedItself = 7*day, f.Now.Add(60*day), true
		}, "credential-ends shop!"},
		{"a recovery has lost the newest token", func(f *facts) {
			for i, left := range []time.Duration{-2 * day, -day} {
				m := serviceAccount(f, "shop", 300*day, left)
				m.ID, m.Account, m.Replaced, m.LastUsed = strconv.Itoa(i), "shop", f.Now.Add(-3*day), start
			}
		}, "credential-ends shop!"},
		{"tokens from a backup", func(f *facts) {
			f.Begun = f.Now.Add(-time.Hour)
			for _, name := range []string{"seen", "unseen"} {
				m := serviceAccount(f, name, 100*day, 6*day)
				m.TokenLife, m.AccountEnds = 7*day, f.Now.Add(200*day)
			}
			f.ServiceAccounts[0].LastUsed = f.Now
			serviceAccount(f, "plain", 100*day, year)
		}, "credential-replaced unseen"},
		{"an old credential has ended, and the new one was never used", func(f *facts) {
			old := serviceAccount(f, "shop", 100*day, -day)
			old.ID, old.Replaced, old.LastUsed = "shop", f.Now.Add(-2*day), f.Now.Add(-3*day)
			serviceAccount(f, "shop", 100*day, year).Account = "shop"
		}, "credential-replaced shop!"},
		{"settings no longer load", func(f *facts) { f.Settings = errors.New("unknown key") }, "settings n1"},
		{"PIN changed", func(f *facts) {
			f.Drift = []drift.Finding{{Kind: drift.PIN, HSM: "beta", Detail: "rejected", Remedy: drift.Remedies[drift.PIN]}}
		}, "hsm-pin beta"},
		{"a module has two warnings", func(f *facts) {
			f.Drift = []drift.Finding{{Kind: drift.Warning, HSM: "beta", Detail: "one"}, {Kind: drift.Warning, HSM: "beta", Detail: "two"}}
		}, "hsm-warning beta"},
		{"accounts that renew their tokens", func(f *facts) {
			renewing := func(name string, tokenLeft, accountLeft time.Duration) {
				m := serviceAccount(f, name, 300*day, tokenLeft)
				m.TokenLife, m.AccountEnds = 7*day, f.Now.Add(accountLeft)
			}
			renewing("fresh", 6*day, 60*day)
			renewing("overdue", 2*day, 60*day)
			renewing("ending", 6*day, 20*day)
		}, "credential-ends overdue, credential-ends ending"},
		{"replaced credentials", func(f *facts) {
			rotated := func(name string, since, oldUsed, newUsed time.Duration) {
				old := serviceAccount(f, name, 100*day, 4*day-since)
				old.ID, old.Replaced, old.LastUsed = name, f.Now.Add(-since), f.Now.Add(-oldUsed)
				next := serviceAccount(f, name, 100*day, year)
				next.Account = name
				if newUsed > 0 {
					next.LastUsed = f.Now.Add(-newUsed)
				}
			}

			rotated("switched", 3*day, 60*time.Hour, time.Hour)
			rotated("switching", day, time.Hour, 0)
			rotated("forgotten", 3*day, 9*day, 0)
			rotated("shared", 3*day, time.Hour, time.Hour)
		}, "credential-replaced forgotten, credential-replaced shared"},
		{"accounts beside routes without a profile", func(f *facts) {
			f.Routes = append(f.Routes, healthcheck.Route{Policy: "ssh default users", KeyAlone: true, Key: "release"})
			serviceAccount(f, "token", day, year)
		}, ""},
		{"no client certificate, as after a restore", func(f *facts) {
			serviceAccount(f, "shop", day, year).Kind = admin.ServiceAccountCertificate
		}, "client-certificate shop!"},
		{"client certificate expired", func(f *facts) {
			m := serviceAccount(f, "shop", 100*day, year)
			m.Kind = admin.ServiceAccountCertificate
			m.Secret = certificate("shop", "tls-server").Key
			f.KeyCertificates[certificate("shop", "tls-server")] = f.Now.Add(-day)
		}, "client-certificate shop!"},
		{"owner of a program in use left", func(f *facts) {
			m := serviceAccount(f, "shop", day, year)
			m.LastUsed = start
			f.Ownerless = map[string]bool{m.ID: true}
		}, "credential-ownerless shop!"},
		{"client certificate not renewed", func(f *facts) {
			m := serviceAccount(f, "shop", day, year)
			m.Kind = admin.ServiceAccountCertificate
			m.Secret = certificate("shop", "tls-server").Key
			f.KeyCertificates[certificate("shop", "tls-server")] = f.Now.Add(day)
		}, "client-certificate shop"},
		{"pattern that matches nobody", func(f *facts) {
			mistake := requesters.Mistake{Member: "family.only", Pattern: "login:ci/job", Hint: "login:LOGIN/ROLE/*"}
			f.PolicyMistakes = []health.PolicyMistake{{Policy: "sealing customers", Mistake: mistake}}
		}, "matches-nobody sealing customers"},
		{"pattern that matches nothing", func(f *facts) {
			mistake := patterns.Mistake{Member: "roles.r.claims.sub", Pattern: "repo:*:main", Why: patterns.NeedsGlob}
			f.PatternMistakes = []health.PatternMistake{{Policy: "login ci", Mistake: mistake}}
		}, "matches-nobody login ci"},
		{"owner left", func(f *facts) {
			serviceAccount(f, "shop", day, year).ID = "1"
			f.Ownerless = map[string]bool{"1": true}
		}, "credential-ownerless shop"},
		{"own certificate overdue", func(f *facts) { f.HTTPS.NotBefore = f.Now.Add(-year); f.HTTPS.NotAfter = f.Now.Add(day) },
			"https-certificate n1"},
		{"own certificate expired", func(f *facts) { f.HTTPS.NotAfter = f.Now.Add(-time.Hour) }, "https-certificate n1!"},
		{"rotation failed halfway", func(f *facts) { f.Unfinished = map[string]string{"root": "root-2"} }, "rotation-unfinished root"},
		{"HSM down", func(f *facts) { f.HSMs[1].State = hsmstore.Down }, "hsm-down beta"},
		{"no HSM", func(f *facts) { f.HSMsReady, f.Keys[release].Ready = false, nil }, "no-hsm HSMs!"},
		{"HSMs at their limit", func(f *facts) { f.HSMsBusy = true }, "hsm-busy HSMs"},
		{"disk low", func(f *facts) { f.Disks[0].Free = 4 << 30 }, "disk-low journal"},
		{"disk full", func(f *facts) { f.Disks[0].Err, f.HSMsReady = audit.ErrDiskFull, false }, "disk-full journal!"},
		{"database away", func(f *facts) { f.Unwritten = audit.ErrUnavailable },
			"database database!, crl-old root.crl, crl-old issuing.crl"},
		{"clock", func(f *facts) {
			f.Unsynchronized = errors.New("no")
			f.Keys = append(f.Keys, key("stamps", audit.PurposeTimestamp))
		}, "no-timestamps timestamps!, clock-unsynchronized clock"},
		{"alarm", func(f *facts) { f.Alarms = []integrity.Alarm{{Promise: "surplus", Index: audit.NoIndex}} }, "ledger-alarm surplus"},
		{"stretch never seen", func(f *facts) { f.Archive.Unverified = errors.New("no") }, "archive-unverified archive!"},
		{"expired certificates archived", func(f *facts) { f.Archive.Horizon = f.Now.Add(-day) }, ""},
		{"valid certificates archived", func(f *facts) { f.Archive.Horizon = f.Now.Add(day) }, "archive-ahead archive"},
		{"ledger closed", func(f *facts) { f.Alarms = []integrity.Alarm{{Promise: "P9", Index: 3, Closed: true}} },
			"ledger-closed P9 entry 3!"},
	} {
		f := sound(year)
		c.change(f)
		r := f.report()
		if got := found(r); got != c.want {
			t.Errorf("%s: found %q, want %q", c.name, got, c.want)
		}
		if broken := strings.Contains(c.want, "!"); broken != (r.Status().State == "broken") {
			t.Errorf("%s: the state is %s", c.name, r.Status().State)
		}

		for _, one := range r.Findings {
			if one.Text.IsZero() || one.Remedy.IsZero() || strings.Contains(one.Text.String()+one.Remedy.String(), "%!") {
				t.Errorf("%s: text %q, remedy %q", c.name, one.Text, one.Remedy)
			}
			manual.Read(t, doclink.Check(one.Kind.Name)) // fails unless the link of the finding works
			if one.Kind.Event != "" && !slices.Contains(event.Subscribable, one.Kind.Event) {
				t.Errorf("no target can ask for %s", one.Kind.Event)
			}

			private := []string{"alpha", "beta", "far", "release", "orders", "due", "lapsed", "backup", "/var"}
			if slices.ContainsFunc(private, func(word string) bool { return strings.Contains(one.Public, word) }) {
				t.Errorf("%s: strangers read %q", c.name, one.Public)
			}
		}
	}
}

func TestRemediesOfKeys(t *testing.T) {
	succeed := func(f *facts) { f.Issuers[root].Successor = "root-2" }
	for _, c := range []struct {
		lost         []int
		change       func(f *facts)
		want, remedy string
	}{
		{[]int{orders}, func(*facts) {}, "key-stopped orders", "chancery key destroy orders"},
		{[]int{ordersTwo}, func(*facts) {}, "key-stopped orders.v2", "chancery key rotate orders"},
		{[]int{ordersTwo}, func(f *facts) { f.Encryption[0].Encrypts = false }, "key-stopped orders!", "chancery key rotate orders"},
		{[]int{orders}, func(f *facts) { f.Encryption[0].Encrypts, f.Encryption[0].Waiting = false, "orders.v2" },
			"key-stopped orders!", "chancery hsm backup far --out DIR"},
		{nil, func(f *facts) { f.Encryption[0].Waiting, f.LeftOut["orders.v2"] = "orders.v2", "confined" },
			"key-needs-backup orders", "vendor_backup: true"},
		{[]int{release}, func(*facts) {}, "key-stopped release", "chancery key destroy release"},
		{[]int{issuing}, func(*facts) {}, "issuer-stopped issuing!", "chancery ca rotate issuing --compromised"},
		{[]int{root, issuing}, func(*facts) {}, "issuer-stopped issuing!", "chancery ca rotate root"},
		{[]int{root}, func(*facts) {}, "crl-old root.crl", "chancery ca rotate root"},
		{[]int{root}, succeed, "crl-old root.crl", "chancery ca rotate issuing --compromised"},
	} {
		f := sound(year)
		lose(f, c.lost...)
		c.change(f)
		r := f.report()
		if first, _, _ := strings.Cut(found(r), ", "); first != c.want || !strings.Contains(r.Findings[0].Remedy.String(), c.remedy) {
			t.Errorf("lost %v: want %s with the remedy %q, found %+v", c.lost, c.want, c.remedy, r.Findings)
		}
	}
}

func TestCredentialsOfBucketsHaveACauseAndARemedy(t *testing.T) {
	for place, fail := range map[string]func(*facts, error){
		"the archive": func(f *facts, err error) { f.Archive.Stopped = err },
		"a copy": func(f *facts, err error) {
			f.Copies = []backup.CopyState{{Recipient: "far", Site: "osaka", Err: err, Failures: 100}}
		},
		"an upload": func(f *facts, err error) {
			f.Retried = []jobs.Job{{Kind: publish.JobKind, Key: "cdn/ab/0"}}
			f.Uploads = map[string]error{"cdn/ab/0": err}
		},
	} {
		for cause, remedy := range map[error]string{
			awsauth.ErrMissing:             "Give the server an AWS role",
			awsauth.ErrIncomplete:          "Set the missing variable",
			awsauth.ErrRoleRefused:         "trust policy",
			awsauth.ErrSourceFailed:        "Repair the source",
			publish.ErrCredentialsRejected: "Renew the bucket's credentials",
			errors.New("no such host"):     "Check th",
		} {
			f := sound(year)
			fail(f, fmt.Errorf("sending: %w", cause))
			finding := f.report().Findings[0]
			expect.Contains(t, "the finding about "+place, finding.Text.String(), cause.Error())
			expect.Contains(t, "its remedy", finding.Remedy.String(), remedy)
		}
	}
}

func TestUploadThatFailedOnAnotherNodeHasItsCause(t *testing.T) {
	f := sound(year)
	f.Retried = []jobs.Job{{Kind: publish.JobKind, Key: "cdn/ab/0", Error: "issuing.crl to cdn: no such host"}}
	expect.Contains(t, "the finding", f.report().Findings[0].Text.String(), "issuing.crl to cdn: no such host")
}

func TestSummariesAgreeWithTheState(t *testing.T) {
	f := sound(year)
	quota(f, 10, 99, time.Minute)
	if got := f.report().Summary[healthcheck.Keys]; got != "5 of 6 keys can be used" {
		t.Errorf("with a used-up quota: %q", got)
	}
	f.SpentRates = []string{"issuing"}
	if got := f.report().Summary[healthcheck.Keys]; got != "4 of 6 keys can be used" {
		t.Errorf("with an issuer at its rate too: %q", got)
	}
	f.HSMsReady = false
	if got := f.report().Summary[healthcheck.Revocation]; !strings.Contains(got, "cannot sign") {
		t.Errorf("without an HSM: %q", got)
	}
}

// Nobody touches the CA: each warning comes on its day, and stays until the end.
func TestEndsAreAnnounced(t *testing.T) {
	first := map[string]time.Duration{}
	for age := day; age < 6*year; age += day {
		r := sound(age).report()
		for _, f := range r.Findings {
			if _, seen := first[f.Kind.Name]; !seen {
				first[f.Kind.Name] = 5*year - age
			}
		}
		if announced := strings.Contains(fmt.Sprint(r.Public()), "issuer issuing"); announced != (age >= 4*year) {
			t.Fatalf("on day %d strangers read %v", age/day, r.Public())
		}
	}

	for check, left := range map[string]time.Duration{"issuer-shortens": year, "issuer-ends": 30 * day, "issuer-stopped": -day} {
		if first[check] != left {
			t.Errorf("%s comes %d days before the end, want %d", check, first[check]/day, left/day)
		}
	}
}

// A root warns when the next issuer would be shortened, and no longer after a rollover.
func TestEndOfRoot(t *testing.T) {
	f := sound(15*year + day)
	f.Issuers[issuing].NotBefore, f.Issuers[issuing].NotAfter = start.Add(14*year), start.Add(19*year)
	expect.Equal(t, "the report: findings", found(f.report()), "issuer-shortens root")
	f.Now = start.Add(20*year - day)
	f.Issuers[issuing].Closed = true
	if got := found(f.report()); strings.Contains(got, "issuer-ends") || strings.Contains(got, "issuer-shortens") {
		t.Errorf("after the rollover: %q", got)
	}
}

// Receivers of released events recognize a trouble by its subject, and see no flood.
func TestTroubles(t *testing.T) {
	f := sound(year)
	f.HSMs[1].State = hsmstore.Down
	f.CRLsReplaced = []string{"the clock had run ahead"}
	for i := range 5000 {
		k := key(fmt.Sprint("k", i), audit.PurposeDecrypt)
		k.Ready = nil
		f.Keys = append(f.Keys, k)
	}

	var got []string
	for _, trouble := range f.report().Troubles("https://ca.example") {
		got = append(got, string(trouble.Event)+" "+trouble.Subject)
	}

	for _, want := range []string{"hsm.member-down beta at n1", "hsm.member-down key k0 at n1", "crl.old clock of n1"} {
		if !slices.Contains(got, want) || len(got) != 23 {
			t.Errorf("%q is not in %q", want, got)
		}
	}
}

func BenchmarkEvaluate(b *testing.B) {
	f := sound(year)
	for i := range 5000 {
		f.Keys = append(f.Keys, key(fmt.Sprint("k", i), audit.PurposeCode))
	}
	for b.Loop() {
		f.report()
	}
}

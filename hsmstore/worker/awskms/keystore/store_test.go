package keystore_test

import (
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"chancery/hsmstore/awskms"
	"chancery/hsmstore/worker/awskms/keystore"
	"chancery/test/fake/fakeaws"
	"chancery/test/fake/fakekms"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

const (
	primary = "eu-west-1"
	replica = "eu-central-1"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// account is a token's settings, and the service behind it.
type account struct {
	*fakekms.Service
	t        *testing.T
	url      string
	settings awskms.Settings
	timing   keystore.Timing
}

// newAccount's stores reuse nothing, and repeat no denial or outage. Only a test that waits for a time limit lowers it.
func newAccount(t *testing.T, regions ...string) *account {
	service, url, variables := fakekms.Start(t, regions...)
	timing := keystore.Timing{
		Sign: await.Patience, Call: await.Patience, Write: await.Patience, Consistency: await.Patience, Cleanup: await.Patience,
	}
	return &account{service, t, url, must(awskms.Parse(variables)), timing}
}

func (a *account) open() *keystore.Store {
	a.t.Helper()
	s, err := keystore.Open(a.t.Context(), a.settings, fakekms.SignerPIN, a.timing)
	if err != nil {
		a.t.Fatal(err)
	}
	return s
}

var rootAttributes = keystore.Attributes{
	Label: "chancery:issuer:root.v2", CKAID: []byte{1, 2}, Subject: []byte{0x30, 0}, Mechanisms: []uint{1},
}

func (a *account) generate(s *keystore.Store) keystore.Key {
	a.t.Helper()
	k, err := s.Generate(a.t.Context(), "P-256", rootAttributes)
	if err != nil {
		a.t.Fatal(err)
	}
	return k
}

// sign makes a signature, and verifies it.
func (a *account) sign(s *keystore.Store, k keystore.Key) error {
	digest := sha256.Sum256([]byte("text"))
	signature, err := s.Sign(a.t.Context(), k.ID, types.SigningAlgorithmSpecEcdsaSha256, digest[:])
	if err == nil && !ecdsa.VerifyASN1(must(x509.ParsePKIXPublicKey(k.Public)).(*ecdsa.PublicKey), digest[:], signature) {
		a.t.Error("the signature does not verify")
	}
	return err
}

func (a *account) calls(operation, region string) int {
	return a.Calls()[fakekms.Call{Operation: operation, Region: region}]
}

func (a *account) admin(region string) *kms.Client { return fakekms.Admin(a.url, region) }

// warnings returns the warnings after a full refresh.
func (a *account) warnings(s *keystore.Store) string {
	s.Refresh(a.t.Context())

	var text string
	for _, w := range s.Warnings(a.t.Context()) {
		text += w.String() + "\n"
	}
	return text
}

// foreignKey creates a key as another program would. Its alias is for the token aliasOf, and its tag for the token tagOf.
func (a *account) foreignKey(input kms.CreateKeyInput, aliasOf, tagOf string) string {
	input.Tags = []types.Tag{{TagKey: aws.String(awskms.TagKey), TagValue: &tagOf}}
	id := must(a.admin(primary).CreateKey(a.t.Context(), &input)).KeyMetadata.KeyId
	alias := "alias/chancery/" + aliasOf + "/foreign"
	must(a.admin(primary).CreateAlias(a.t.Context(), &kms.CreateAliasInput{AliasName: &alias, TargetKeyId: id}))
	return *id
}

var signingKey = kms.CreateKeyInput{KeySpec: types.KeySpecEccNistP256, KeyUsage: types.KeyUsageTypeSignVerify}

func TestAnotherProcessFindsANewKeyAtOnceDespiteLagAndQuotas(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	a.Set(func(c *fakekms.Conditions) {
		c.Lag = 100 * time.Millisecond
		c.Quotas["CreateKey"] = 1
		c.PageSize = 1
	})

	s := a.open()
	a.generate(s)
	k := a.generate(s)
	expect.Equal(t, "the Regions of the key", a.Living()[k.ID], []string{replica, primary})

	a.SetOutage(primary, fakekms.Errors)
	other := a.open()
	expect.Equal(t, "the attributes in the replica's Region", other.Keys()[1].Attributes, rootAttributes)
	expect.ErrorIs(t, "signing with the replica", a.sign(other, k), nil)
}

// Each action of the policy is needed, and a generation that fails for its lack leaves no key that is not named in the error.
func TestPolicyIsTheSmallest(t *testing.T) {
	t.Parallel()
	for i, statement := range newAccount(t, primary, replica).settings.Policy().Statement {
		for _, action := range statement.Action {
			t.Run(statement.Sid+" "+action, func(t *testing.T) {
				t.Parallel()
				a := newAccount(t, primary, replica)
				a.Set(func(c *fakekms.Conditions) {
					changed := &c.Policy.Statement[i]
					changed.Action = slices.DeleteFunc(changed.Action, func(s string) bool { return s == action })
				})

				s, err := keystore.Open(t.Context(), a.settings, fakekms.SignerPIN, a.timing)
				var k keystore.Key
				if err == nil {
					k, err = s.Generate(t.Context(), "P-256", rootAttributes)
				}
				if err != nil {
					expect.Equal(t, "the keys after a failed generation", a.Living(), map[string][]string{})
				}
				if err == nil {
					err = a.sign(s, k)
				}
				if err == nil {
					err = s.Destroy(t.Context(), k.ID)
				}
				expect.Error(t, "the life of a key", err, "not authorized to perform: "+action)
			})
		}
	}
}

func TestNoKeyIsGeneratedWhileARegionIsUnreachable(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	s := a.open()

	a.SetOutage(replica, fakekms.Errors)
	_, err := s.Generate(t.Context(), "P-256", rootAttributes)
	expect.ErrorIs(t, "Generate", err, keystore.ErrUnreachable)
	expect.Equal(t, "the keys that were created", a.calls("CreateKey", primary), 0)
}

func TestUnsupportedKeysCostNoCall(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary)
	s := a.open()

	_, err := s.Generate(t.Context(), "Ed25519", rootAttributes)
	expect.ErrorIs(t, "Generate(Ed25519)", err, keystore.ErrUnsupported)
	_, err = s.Generate(t.Context(), "P-256", keystore.Attributes{Subject: make([]byte, 7000)})
	expect.Error(t, "Generate with a long subject", err, "8192 characters")
	expect.Equal(t, "the keys that were created", a.calls("CreateKey", primary), 0)
}

func TestFailover(t *testing.T) {
	t.Parallel()
	outages := map[string]fakekms.Outage{"errors": fakekms.Errors, "silence": fakekms.Silence, "opt-out": fakekms.NotEnabled}
	for name, outage := range outages {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newAccount(t, primary, replica)
			a.timing.Sign = await.Scaled(time.Second)
			a.timing.Avoid = time.Hour
			s := a.open()
			k := a.generate(s)

			a.SetOutage(primary, outage)
			expect.ErrorIs(t, "signing during the outage", a.sign(s, k), nil)
			expect.Contains(t, "the warnings", a.warnings(s), "Region eu-west-1 is not in use: Sign in eu-west-1")

			a.SetOutage(primary, fakekms.None)
			expect.ErrorIs(t, "signing just after the outage", a.sign(s, k), nil)
			expect.Equal(t, "signatures by the replica", a.calls("Sign", replica), 2)

			a.SetOutage(replica, fakekms.Errors)
			expect.ErrorIs(t, "signing when only the avoided Region is left", a.sign(s, k), nil)
		})
	}
}

func TestThePrimaryRegionIsUsedAgainAfterItsOutage(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	s := a.open()
	k := a.generate(s)

	a.SetOutage(primary, fakekms.Errors)
	a.SetOutage(replica, fakekms.Errors)
	expect.ErrorIs(t, "signing without a Region", a.sign(s, k), keystore.ErrUnreachable)
	s.Refresh(t.Context())
	expect.Equal(t, "the keys during the outage", len(s.Keys()), 1)

	a.SetOutage(primary, fakekms.None)
	a.SetOutage(replica, fakekms.None)
	expect.Equal(t, "the warnings", a.warnings(s), "")
	expect.ErrorIs(t, "signing", a.sign(s, k), nil)
	expect.Equal(t, "signatures by the primary key", a.calls("Sign", primary), 1)
}

func TestThrottlingIsNoOutage(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	a.timing.Avoid = time.Hour
	s := a.open()
	k := a.generate(s)

	a.Set(func(c *fakekms.Conditions) { c.Quotas["Sign"] = 0 })
	expect.ErrorIs(t, "signing", a.sign(s, k), keystore.ErrThrottled)
	expect.Equal(t, "the Regions that were asked", a.Throttled(), 2)
	expect.Equal(t, "the warnings", a.warnings(s), "")

	a.SetOutage(replica, fakekms.Errors)
	expect.ErrorIs(t, "signing while the other Region is unreachable", a.sign(s, k), keystore.ErrThrottled)
}

func TestNoFailoverAroundAnAdministratorsDecision(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	s := a.open()
	k := a.generate(s)

	must(a.admin(primary).DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: &k.ID}))
	expect.ErrorIs(t, "signing with a disabled key", a.sign(s, k), keystore.ErrKeyState)
	expect.Contains(t, "the warnings", a.warnings(s), "(chancery:issuer:root.v2) in eu-west-1 is disabled")

	a.SetOutage(primary, fakekms.Errors)
	expect.ErrorIs(t, "signing with it during an outage", a.sign(s, k), keystore.ErrKeyState)
	a.SetOutage(primary, fakekms.None)

	must(a.admin(primary).EnableKey(t.Context(), &kms.EnableKeyInput{KeyId: &k.ID}))
	expect.Equal(t, "the warnings without a full refresh", s.Warnings(t.Context()), nil)

	other := []types.Tag{{TagKey: aws.String(awskms.TagKey), TagValue: aws.String("other")}}
	must(a.admin(primary).TagResource(t.Context(), &kms.TagResourceInput{KeyId: &k.ID, Tags: other}))
	expect.ErrorIs(t, "signing without permission", a.sign(s, k), keystore.ErrDenied)
	expect.Equal(t, "signatures by the replica", a.calls("Sign", replica), 0)
}

// stopped returns the CKA_IDs of the keys that the warnings declare unable to sign.
func (a *account) stopped(s *keystore.Store) (ids []string) {
	s.Refresh(a.t.Context())
	for _, w := range s.Warnings(a.t.Context()) {
		if w.StopsKey != nil {
			ids = append(ids, string(w.StopsKey))
		}
	}
	return ids
}

func TestExpiryOfKeyMaterialIsAnnounced(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	s := a.open()
	k := a.generate(s)

	const day = 24 * time.Hour
	a.SetExpiry(primary, k.ID, time.Now().Add(31*day))
	expect.Equal(t, "the warnings 31 days before", a.warnings(s), "")

	soon := time.Now().Add(29 * day).UTC()
	a.SetExpiry(replica, k.ID, soon)
	expect.Contains(t, "the warnings", a.warnings(s), "in eu-central-1 has key material that expires on "+soon.Format(time.DateOnly))
	expect.Equal(t, "the key's first expiry", s.Keys()[0].Expires.Unix(), soon.Unix())
	expect.Equal(t, "the stopped keys", a.stopped(s), nil)

	a.SetExpiry(replica, k.ID, time.Time{})
	expect.Equal(t, "the warnings after an import, without a full refresh", s.Warnings(t.Context()), nil)
}

func TestExpiredKeyMaterialFailsOver(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	s := a.open()
	k := a.generate(s)

	a.SetExpiry(primary, k.ID, time.Now())
	expect.ErrorIs(t, "the first signature", a.sign(s, k), nil)
	expect.ErrorIs(t, "the next signature", a.sign(s, k), nil)
	expect.ErrorIs(t, "a signature after a restart", a.sign(a.open(), k), nil)
	expect.Equal(t, "signatures by the replica", a.calls("Sign", replica), 3)
	expect.Contains(t, "the warnings", a.warnings(s), "import the same material again")
	expect.Equal(t, "the stopped keys", a.stopped(s), nil)

	a.SetExpiry(replica, k.ID, time.Now())
	expect.ErrorIs(t, "signing without any material", a.sign(s, k), keystore.ErrKeyState)
	expect.Equal(t, "the stopped keys then", a.stopped(s), []string{string(k.CKAID)})
}

func TestScheduledDeletionDoesNotFailOver(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	s := a.open()
	k := a.generate(s)

	must(a.admin(primary).ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: &k.ID}))
	expect.ErrorIs(t, "signing", a.sign(s, k), keystore.ErrKeyState)
	expect.Equal(t, "signatures by the replica", a.calls("Sign", replica), 0)
}

func TestOnlyTheFirstRegionStopsAKey(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	s := a.open()
	k := a.generate(s)

	must(a.admin(replica).DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: &k.ID}))
	expect.Equal(t, "the stopped keys with a disabled replica", a.stopped(s), nil)
	must(a.admin(primary).DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: &k.ID}))
	expect.Equal(t, "the stopped keys", a.stopped(s), []string{string(k.CKAID)})
}

func TestAnOutageStopsOnlyTheKeysWithoutAReplica(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	id := a.foreignKey(signingKey, "test", "test")
	s := a.open()
	single := s.Keys()[0]
	a.generate(s)

	a.SetOutage(primary, fakekms.Errors)
	expect.ErrorIs(t, "signing with a single-Region key", a.sign(s, single), keystore.ErrStranded)
	expect.Equal(t, "the stopped keys", a.stopped(s), []string{id})
}

func TestADeniedSignatureIsAWarningAlthoughTheKeyCanBeRead(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary)
	a.timing.Denial = time.Hour
	s := a.open()
	k := a.generate(s)

	a.Set(func(c *fakekms.Conditions) {
		for i, statement := range c.Policy.Statement {
			c.Policy.Statement[i].Action = slices.DeleteFunc(statement.Action, func(s string) bool { return s == "kms:Sign" })
		}
	})
	expect.ErrorIs(t, "signing", a.sign(s, k), keystore.ErrDenied)
	expect.Contains(t, "the warnings", a.warnings(s), "not authorized to perform: kms:Sign")
}

func TestADisabledReplicaDoesNotStopThePrimaryKey(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	a.timing.Avoid = time.Hour
	s := a.open()
	k := a.generate(s)
	must(a.admin(replica).DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: &k.ID}))

	a.SetOutage(primary, fakekms.Errors)
	expect.ErrorIs(t, "signing during the outage", a.sign(s, k), keystore.ErrKeyState)
	a.SetOutage(primary, fakekms.None)
	expect.ErrorIs(t, "signing just after the outage", a.sign(s, k), nil)
}

func TestANewKeyWaitsForItsTag(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	a.timing.Tag = await.Patience
	a.Set(func(c *fakekms.Conditions) { c.TagLag = 100 * time.Millisecond })

	s := a.open()
	expect.ErrorIs(t, "signing", a.sign(s, a.generate(s)), nil)
}

func TestWarnings(t *testing.T) {
	t.Parallel()
	deleteAlias := func(a *account, id string) {
		alias := "alias/chancery/test/issuer-root-v2/" + id
		must(a.admin(replica).DeleteAlias(t.Context(), &kms.DeleteAliasInput{AliasName: &alias}))
	}

	for want, change := range map[string]func(a *account, id string){
		"in eu-central-1 will be deleted on " + time.Now().UTC().AddDate(0, 0, 30).Format("2006"): func(a *account, id string) {
			must(a.admin(replica).ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: &id}))
		},
		"in eu-west-1 will be deleted after its replicas": func(a *account, id string) {
			must(a.admin(primary).ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: &id}))
		},
		"in eu-central-1 has lost its alias": deleteAlias,
		"has no replica with an alias in eu-central-1": func(a *account, id string) {
			deleteAlias(a, id)
			must(a.admin(replica).ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: &id}))
		},
		"has another description or alias in eu-central-1": func(a *account, id string) {
			edit := &kms.UpdateKeyDescriptionInput{KeyId: &id, Description: aws.String("edited")}
			must(a.admin(replica).UpdateKeyDescription(t.Context(), edit))
		},
		"cannot be read; check its tag": func(a *account, _ string) { a.foreignKey(signingKey, "test", "other") },
	} {
		a := newAccount(t, primary, replica)
		s := a.open()
		k := a.generate(s)
		expect.Equal(t, "the warnings at first", a.warnings(s), "")

		change(a, k.ID)
		expect.Contains(t, "the warnings", a.warnings(s), want)
		expect.Equal(t, "the usable keys", len(s.Keys()), 1)
	}
}

func TestWarningsOfAHealthyTokenCostOneCallInEachRegion(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	s := a.open()
	a.generate(s)

	want := a.Calls()
	want[fakekms.Call{Operation: "ListAliases", Region: primary}]++
	want[fakekms.Call{Operation: "ListAliases", Region: replica}]++
	s.Warnings(t.Context())
	expect.Equal(t, "the calls", a.Calls(), want)
}

func TestKeysOfOtherPrograms(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	a.foreignKey(signingKey, "test-2", "test")
	expect.Equal(t, "the keys with another token's alias", a.open().Keys(), nil)

	imported := signingKey
	imported.Origin = types.OriginTypeExternal
	id := a.foreignKey(imported, "test", "test")

	s := a.open()
	k := s.Keys()[0]
	expect.Equal(t, "the attributes", k.Attributes, keystore.Attributes{Label: "foreign", CKAID: []byte(id)})
	expect.Equal(t, "the key is imported", k.Imported, true)
	expect.Equal(t, "a generated key is imported", a.generate(s).Imported, false)
	expect.Equal(t, "the warnings about a single-Region key", a.warnings(s), "")
}

func TestDestroyReachesEveryReplica(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	s := a.open()
	k := a.generate(s)
	worker := a.open()

	a.SetOutage(replica, fakekms.Errors)
	expect.ErrorIs(t, "Destroy during an outage", s.Destroy(t.Context(), k.ID), keystore.ErrUnreachable)
	a.SetOutage(replica, fakekms.None)

	fewer := a.settings
	fewer.Regions = []string{primary}
	forgetful := must(keystore.Open(t.Context(), fewer, fakekms.SignerPIN, a.timing))
	expect.Error(t, "Destroy without the replica's Region", forgetful.Destroy(t.Context(), k.ID), "would survive in eu-central-1")
	expect.Equal(t, "the Regions of the key after both refusals", a.Living()[k.ID], []string{replica, primary})

	// An earlier attempt may have got as far as one Region.
	must(a.admin(replica).ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: &k.ID}))
	a.Set(func(c *fakekms.Conditions) { c.Lag = 50 * time.Millisecond })
	expect.ErrorIs(t, "Destroy", s.Destroy(t.Context(), k.ID), nil)
	expect.Equal(t, "the keys in KMS", a.Living(), map[string][]string{})
	expect.Equal(t, "the warnings of another process", a.warnings(worker), "")
	expect.Equal(t, "the keys of another process", worker.Keys(), nil)
}

func TestOnlyCredentialsThatEveryRegionRejectsAreAWrongPIN(t *testing.T) {
	t.Parallel()
	a := newAccount(t, primary, replica)
	open := func(pin string) error {
		_, err := keystore.Open(t.Context(), a.settings, pin, a.timing)
		return err
	}

	for _, pin := range []string{fakekms.SignerPIN + "x", "X" + fakekms.SignerPIN, "Access key ID,Secret access key", "role", ""} {
		err := open(pin)
		expect.ErrorIs(t, "Open with the PIN "+pin, err, keystore.ErrCredentials)
		expect.Lacks(t, "the error", err.Error(), fakekms.Secret)
		expect.Lacks(t, "the error", err.Error(), "Canonical")
	}
	for _, separator := range []string{",", " ", "\t", ": "} {
		expect.ErrorIs(t, "Open with the separator "+separator, open(strings.Replace(fakekms.SignerPIN, ":", separator, 1)), nil)
	}

	a.SetOutage(replica, fakekms.NotEnabled)
	expect.ErrorIs(t, "Open with a Region that is not enabled", open(fakekms.SignerPIN), nil)
	a.SetOutage(primary, fakekms.Errors)
	expect.ErrorIs(t, "Open while the other Region is unreachable", open(fakekms.SignerPIN), keystore.ErrUnreachable)

	a.Set(func(c *fakekms.Conditions) {
		clear(c.Outages)
		c.Skewed = true
	})
	expect.ErrorIs(t, "Open with a wrong clock", open(fakekms.SignerPIN), keystore.ErrRefused)
}

func TestARoleMustRequireItsExternalID(t *testing.T) {
	fakeaws.New(t)
	t.Setenv("AWS_ACCESS_KEY_ID", fakekms.MachineKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", fakekms.Secret)
	a := newAccount(t, primary, replica)

	s, err := keystore.Open(t.Context(), a.settings, fakekms.RolePIN, a.timing)
	expect.ErrorIs(t, "Open", err, nil)
	expect.ErrorIs(t, "signing", a.sign(s, a.generate(s)), nil)

	_, err = keystore.Open(t.Context(), a.settings, fakekms.RolePIN+"x", a.timing)
	expect.Error(t, "Open with another external ID", err, "sts:AssumeRole")
	_, err = keystore.Open(t.Context(), a.settings, "arn:aws:iam::111122223333:role/chancery-signer:short", a.timing)
	expect.Error(t, "Open with a short external ID", err, "at least 16 characters")

	a.Set(func(c *fakekms.Conditions) { c.OpenRole = true })
	_, err = keystore.Open(t.Context(), a.settings, fakekms.RolePIN, a.timing)
	expect.Error(t, "Open with a role that anyone on the machine can assume", err, "can be assumed without the external ID")
	expect.ErrorIs(t, "the kind of that error", err, keystore.ErrRefused)
}

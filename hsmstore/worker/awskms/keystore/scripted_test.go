package keystore

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"chancery/hsmstore/awskms"
	"chancery/hsmstore/device"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// These tests need exact times and the failure of a single call. So they script the answers of KMS in memory, on a clock of their own.

// answer is the status and the body of a response.
type answer struct {
	status int
	body   string
}

func success(body string) answer { return answer{http.StatusOK, body} }

func refusal(code string) answer { return answer{http.StatusBadRequest, `{"__type":"` + code + `"}`} }

var (
	denied  = refusal("AccessDeniedException")
	invalid = refusal("ValidationException")
	enabled = success(`{"KeyMetadata":{"KeyId":"k","KeyState":"Enabled","KeySpec":"ECC_NIST_P256","KeyUsage":"SIGN_VERIFY"}}`)
	listed  = success(`{"Aliases":[{"AliasName":"alias/chancery/test/root/k","TargetKeyId":"k"}]}`)
)

// script is the HTTP client of a Region. It gives the answers to an operation in turn, and then repeats the last one.
type script struct {
	mu       sync.Mutex
	answers  map[string][]answer
	requests map[string][]string
	latency  time.Duration
}

func (s *script) Do(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	time.Sleep(s.latency)

	s.mu.Lock()
	defer s.mu.Unlock()

	operation := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "TrentService.")
	a := success("{}")
	if answers := s.answers[operation]; answers != nil {
		a = answers[min(len(s.requests[operation]), len(answers)-1)]
	}
	s.requests[operation] = append(s.requests[operation], string(body))
	return &http.Response{StatusCode: a.status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(a.body))}, nil
}

// inMemory is never connected to.
var inMemory = aws.String("http://127.0.0.1")

// scripted returns a store whose Regions all have the key k, unless the answers say otherwise.
func scripted(regions ...map[string][]answer) (*Store, []*script) {
	s := &Store{settings: awskms.Settings{Token: "test"}, timing: DefaultTiming}
	var scripts []*script

	for i, answers := range regions {
		client := &script{requests: map[string][]string{}, answers: map[string][]answer{
			"CreateKey": {enabled}, "DescribeKey": {enabled}, "ListAliases": {listed}, "GetPublicKey": {success(`{"PublicKey":"AQ=="}`)},
		}}
		maps.Copy(client.answers, answers)
		scripts = append(scripts, client)

		name := fmt.Sprint("region-", i)
		options := kms.Options{Region: name, BaseEndpoint: inMemory, HTTPClient: client, Retryer: aws.NopRetryer{}}
		s.settings.Regions = append(s.settings.Regions, name)
		s.regions = append(s.regions, &region{name: name, prefix: s.settings.AliasPrefix(), client: kms.New(options), timing: s.timing})
	}
	return s, scripts
}

type answers = map[string][]answer

func errorOf[T any](_ T, err error) error { return err }

func generateRoot(ctx context.Context, s *Store) error {
	return errorOf(s.Generate(ctx, "P-256", Attributes{Label: "root"}))
}

func TestFailedGenerationIsForgottenAndDiscarded(t *testing.T) {
	for name, regions := range map[string][]answers{
		"the replica cannot be read": {nil, {"DescribeKey": {invalid}}},
		"the alias cannot be listed": {{"ListAliases": {listed, invalid}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, scripts := scripted(regions...)
			expect.ErrorIs(t, name, generateRoot(t.Context(), s), ErrRefused)
			expect.Equal(t, "the keys afterwards", len(s.Keys()), 0)
			expect.Equal(t, "the deletions", len(scripts[0].requests["ScheduleKeyDeletion"]), 1)
		})
	}
}

func TestKeyThatCannotBeDiscardedIsNamedAndKeepsItsAlias(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, scripts := scripted(answers{"CreateAlias": {invalid}, "ScheduleKeyDeletion": {invalid}})
		expect.Error(t, "Generate", generateRoot(t.Context(), s), "the unused key k may remain")
		expect.Equal(t, "the deletions of an alias", len(scripts[0].requests["DeleteAlias"]), 0)
	})
}

func TestNewKeyJoinsTheKnownOnesUntilItIsDestroyed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, scripts := scripted(answers{"ListAliases": {listed, listed, listed, success("{}")}})
		s.regions[0].copies = map[string]regionalKey{"old": {}}

		expect.ErrorIs(t, "Generate", generateRoot(t.Context(), s), nil)
		expect.Contains(t, "the request in a single Region", scripts[0].requests["CreateKey"][0], `"MultiRegion":false`)
		expect.Equal(t, "the keys after Generate", slices.Sorted(maps.Keys(s.regions[0].snapshot())), []string{"k", "old"})

		expect.ErrorIs(t, "Destroy", s.Destroy(t.Context(), "k"), nil)
		expect.Equal(t, "the keys after Destroy", slices.Sorted(maps.Keys(s.regions[0].snapshot())), []string{"old"})
	})
}

func TestKeyIsNotDestroyedUnlessItsReplicasAreKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, scripts := scripted(answers{"DescribeKey": {enabled, invalid}})
		s.Refresh(t.Context())

		expect.ErrorIs(t, "Destroy", s.Destroy(t.Context(), "k"), ErrRefused)
		expect.Equal(t, "the deletions", len(scripts[0].requests["ScheduleKeyDeletion"]), 0)
	})
}

func TestDenialIsRepeatedOnlyWithinItsLimit(t *testing.T) {
	const limit = time.Second
	for latency, want := range map[time.Duration]error{limit - 1: nil, limit: ErrDenied} {
		for _, timing := range []Timing{{Call: time.Hour, Tag: limit}, {Call: time.Hour, Refusal: limit}} {
			synctest.Test(t, func(t *testing.T) {
				s, scripts := scripted(answers{"DescribeKey": {denied, enabled}})
				s.regions[0].timing = timing
				scripts[0].latency = latency

				err := errorOf(s.regions[0].awaitEnabled(t.Context(), "k", "alias"))
				expect.ErrorIs(t, fmt.Sprintf("a denial after %v with %+v", latency, timing), err, want)
			})
		}
	}
}

func TestReadingsAreReusedOnlyWithinTheirLimits(t *testing.T) {
	for name, c := range map[string]struct {
		answers   answers
		limit     time.Duration
		operation string
	}{
		"a list":            {nil, DefaultTiming.Listing, "ListAliases"},
		"the state of keys": {nil, DefaultTiming.States, "DescribeKey"},
		"a failure":         {answers{"ListAliases": {invalid}}, DefaultTiming.Avoid, "ListAliases"},
	} {
		for age, want := range map[time.Duration]int{c.limit - 1: 1, c.limit: 2} {
			synctest.Test(t, func(t *testing.T) {
				s, scripts := scripted(c.answers)
				s.Refresh(t.Context())
				time.Sleep(age)
				s.Refresh(t.Context())
				expect.Equal(t, fmt.Sprint("the calls for ", name, " after ", age), len(scripts[0].requests[c.operation]), want)
			})
		}
	}
}

func TestDeniedSignatureIsAWarningForTwoMinutes(t *testing.T) {
	for age, want := range map[time.Duration]int{2*time.Minute - 1: 1, 2 * time.Minute: 0} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := scripted(answers{"Sign": {denied}})
			s.Refresh(t.Context())
			expect.ErrorIs(t, "Sign", errorOf(s.Sign(t.Context(), "k", types.SigningAlgorithmSpecEcdsaSha256, []byte{1})), ErrDenied)

			time.Sleep(age)
			expect.Equal(t, fmt.Sprint("the warnings after ", age), len(s.Warnings(t.Context())), want)
		})
	}
}

func TestThrottledSignatureIsRepeatedAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := scripted(answers{"Sign": {refusal("ThrottlingException"), success("{}")}})
		s.Refresh(t.Context())
		began := time.Now()

		expect.ErrorIs(t, "Sign", errorOf(s.Sign(t.Context(), "k", types.SigningAlgorithmSpecEcdsaSha256, []byte{1})), nil)
		expect.Equal(t, "whether it has paused", time.Since(began) >= 25*time.Millisecond, true)
	})
}

func TestSixteenKeysAreReadAtATime(t *testing.T) {
	for keys, want := range map[int]time.Duration{16: 2 * time.Second, 17: 3 * time.Second} {
		var aliases []string
		for i := range keys {
			aliases = append(aliases, fmt.Sprintf(`{"AliasName":"alias/chancery/test/%d","TargetKeyId":"%[1]d"}`, i))
		}

		synctest.Test(t, func(t *testing.T) {
			list := success(`{"Aliases":[` + strings.Join(aliases, ",") + `]}`)
			s, scripts := scripted(answers{"ListAliases": {list}, "DescribeKey": {invalid}})
			scripts[0].latency = time.Second
			began := time.Now()

			s.Refresh(t.Context())
			expect.Equal(t, fmt.Sprint("the time for a list and ", keys, " keys"), time.Since(began), want)
		})
	}
}

func TestForeignKeyIsLabelledByItsFirstAlias(t *testing.T) {
	const alias = `{"AliasName":"alias/chancery/test/%s","TargetKeyId":"k"}`
	s, _ := scripted(answers{"ListAliases": {success(fmt.Sprintf(`{"Aliases":[`+alias+`,`+alias+`]}`, "b", "a"))}})
	s.regions[0].timing.Call = await.Patience

	s.Refresh(t.Context())
	expect.Equal(t, "the label", s.Keys()[0].Label, "a")
}

func TestStatus500IsAnOutageWhateverItsCode(t *testing.T) {
	for status, want := range map[int]error{499: ErrDenied, 500: ErrUnreachable} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := scripted(answers{"ListAliases": {{status, denied.body}}})
			expect.ErrorIs(t, fmt.Sprint("status ", status), errorOf(s.regions[0].listAliases(t.Context())), want)
		})
	}
}

func TestRoleIsTriedWithoutItsExternalIDOnlyOnce(t *testing.T) {
	const assumeRole = "" // STS names the operation in the body
	client := &script{requests: map[string][]string{}, answers: answers{assumeRole: {
		{http.StatusForbidden, `<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>`},
	}}}
	options := sts.Options{Region: "region", BaseEndpoint: inMemory, HTTPClient: client, Retryer: aws.NopRetryer{}}
	r := &role{login: login{role: "arn:aws:iam::111122223333:role/signer", externalID: "secret"}, sts: sts.New(options)}

	for range 2 {
		expect.Error(t, "Retrieve", errorOf(r.Retrieve(t.Context())), "AccessDenied")
	}

	var withID []bool
	for _, request := range client.requests[assumeRole] {
		withID = append(withID, strings.Contains(request, "ExternalId=secret"))
	}
	expect.Equal(t, "the requests with the external ID", withID, []bool{false, true, true})
}

func TestDescriptionMustBeJSONThatFits(t *testing.T) {
	describe := func(label string) error { return errorOf(Attributes{Label: label}.description()) }
	longest := maxDescription - len(descriptionPrefix+`{"label":""}`)

	expect.Boundary(t, "the longest label", longest, longest+1, func(n int) error { return describe(strings.Repeat("x", n)) })
	expect.ErrorIs(t, "a label that is not UTF-8", describe("\xff"), ErrUnsupported)

	_, isOurs := parseDescription(descriptionPrefix + `{"label":`)
	expect.Equal(t, "whether a description that is cut short is ours", isOurs, false)
}

func TestKeyThatCannotBeReadIsNotReplicated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, scripts := scripted(answers{"DescribeKey": {invalid, enabled}}, nil)
		expect.ErrorIs(t, "Generate", generateRoot(t.Context(), s), ErrRefused)
		expect.Equal(t, "the replications", len(scripts[0].requests["ReplicateKey"]), 0)
	})
}

func TestKeyWithoutAnAliasIsNotHealthy(t *testing.T) {
	key := regionalKey{metadata: &types.KeyMetadata{KeyState: types.KeyStateEnabled}}
	expect.Equal(t, "whether it is healthy", key.healthy(), false)

	key.err = ErrDenied
	expect.Equal(t, "its warning", key.warning("text"), device.Warning{Text: "text", Cause: ErrDenied.Error(), Blocking: true})
}

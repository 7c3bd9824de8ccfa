// Package awsauth finds the credentials with which Chancery calls AWS. It asks the sources that AWS's own tools ask, in their order:
// variables, a web identity token (IRSA), the shared files, the agent of an ECS task or EKS pod, and the instance's role.
//
// All buckets without a permanent key share the process's one role, so a bucket in another account must allow that role in its policy.
// AWS_CA_BUNDLE and AWS_ENDPOINT_URL do not apply to buckets. STS is called in AWS_REGION, or else in the bucket's region, unless
// AWS_ENDPOINT_URL_STS names another endpoint.
package awsauth

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go/logging"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"chancery/internal/egress"
)

const (
	requestTime = 10 * time.Second

	// renewBefore is how long before their end credentials are replaced. Until then a failure to replace them does no harm.
	renewBefore = 5 * time.Minute
)

// Source gives credentials, and replaces temporary ones before they end. It is safe for concurrent use.
type Source struct {
	// STSEndpoint replaces the URL in AWS's variables. Set it before the first use.
	STSEndpoint string

	region string
	client *http.Client

	mu       sync.Mutex
	provider aws.CredentialsProvider // nil until it is needed
}

// New reads and contacts nothing. The region is the region for STS, unless AWS's own variables or files name a region.
func New(region string, g *egress.Guard) *Source {
	return &Source{region: region, client: g.ForAWSCredentials().Client(requestTime)}
}

// Retrieve returns the current credentials, or [ErrMissing] with its cause.
func (s *Source) Retrieve(ctx context.Context) (aws.Credentials, error) {
	provider, err := s.choose(ctx)
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("%w: %w: %w", ErrMissing, ErrSourceFailed, err)
	}

	credentials, err := provider.Retrieve(ctx)
	if err != nil {
		s.Forget()
		return aws.Credentials{}, fmt.Errorf("%w: %w", ErrMissing, explain(provider, err))
	}

	return credentials, nil
}

// Forget makes the next call search all sources again. Call it when a service has rejected the credentials: the library reads the
// shared files only once, although another program may renew them.
func (s *Source) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.provider = nil
}

// choose returns the first source that is set up.
func (s *Source) choose(ctx context.Context) (aws.CredentialsProvider, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.provider != nil {
		return s.provider, nil
	}

	startsProgram := false
	found, err := config.LoadDefaultConfig(ctx,
		config.WithProcessCredentialOptions(func(*processcreds.Options) { startsProgram = true }),
		config.WithDefaultRegion(s.region),
		config.WithWebIdentityRoleCredentialOptions(s.webIdentityAtEndpoint),
		config.WithAssumeRoleCredentialOptions(s.profileRoleAtEndpoint),
		config.WithAPIOptions([]func(*middleware.Stack) error{s.sendThroughGuard}),
		config.WithCredentialsCacheOptions(func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = renewBefore }),
		config.WithDefaultsMode(aws.DefaultsModeStandard), // the mode auto would ask the instance for its region
		config.WithRetryer(quickRetries),
		config.WithLogger(logging.Nop{}),
	)
	if err != nil {
		return nil, err
	}

	// The library would give that program our whole environment, which can hold PINs, and quote its output, with the secret key, in
	// an error.
	if startsProgram {
		return nil, errors.New("the profile has a credential_process, which Chancery does not run; let it write the shared file instead")
	}

	s.provider = found.Credentials
	return s.provider, nil
}

// The library prefers AWS_ENDPOINT_URL_STS to any option while it looks for credentials, so each of its two calls to STS is redirected.

func (s *Source) webIdentityAtEndpoint(o *stscreds.WebIdentityRoleOptions) {
	if s.STSEndpoint != "" {
		o.Client = sts.New(sts.Options{
			Region: s.region, BaseEndpoint: &s.STSEndpoint, Retryer: quickRetries(), HTTPClient: s.client,
		})
	}
}

func (s *Source) profileRoleAtEndpoint(o *stscreds.AssumeRoleOptions) {
	if client, ok := o.Client.(*sts.Client); ok && s.STSEndpoint != "" {
		o.Client = sts.New(client.Options(), func(o *sts.Options) {
			o.Region = s.region
			o.BaseEndpoint = &s.STSEndpoint
		})
	}
}

// quickRetries leaves long waits to the callers, which try again too and report the cause meanwhile.
func quickRetries() aws.Retryer {
	return retry.NewStandard(func(o *retry.StandardOptions) { o.MaxBackoff = 200 * time.Millisecond })
}

// sendThroughGuard replaces the last step of every request that the library makes. Giving it our HTTP client would not do: it uses
// another for the agents of containers, and refuses ours whenever AWS_CA_BUNDLE is set.
func (s *Source) sendThroughGuard(stack *middleware.Stack) error {
	send := func(ctx context.Context, in middleware.DeserializeInput, _ middleware.DeserializeHandler) (
		middleware.DeserializeOutput, middleware.Metadata, error,
	) {
		response, metadata, err := smithyhttp.NewClientHandlerWithOptions(s.client).Handle(ctx, in.Request)
		return middleware.DeserializeOutput{RawResponse: response}, metadata, err
	}
	return stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("SendThroughGuard", send), middleware.After)
}

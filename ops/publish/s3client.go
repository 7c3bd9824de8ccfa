package publish

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	smithyauth "github.com/aws/smithy-go/auth"
	smithyendpoints "github.com/aws/smithy-go/endpoints"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"chancery/internal/egress"
)

// newS3Client returns a client whose requests other stores than Amazon's understand too.
func newS3Client(endpoint *url.URL, region string, g *egress.Guard) *s3.Client {
	return s3.New(s3.Options{
		HTTPClient:         limitedAnswers{g.Client(sendTime)},
		EndpointResolverV2: oneHost{url.URL{Scheme: endpoint.Scheme, Host: endpoint.Host}, region},
		HTTPSignerV4:       freshSigner{},
		APIOptions:         []func(*middleware.Stack) error{signContent, plainRequests},
		Retryer:            newRetryer(),

		// Many stores know neither the newer checksums, which come in a trailer, nor "Expect: 100-continue".
		RequestChecksumCalculation:   aws.RequestChecksumCalculationWhenRequired,
		ResponseChecksumValidation:   aws.ResponseChecksumValidationWhenRequired,
		ContinueHeaderThresholdBytes: -1,
	})
}

// A request is sent up to maxAttempts times, as Amazon S3's "Error best practices" ask. Longer outages are left to the callers, which
// report them meanwhile.
const (
	maxAttempts = 4
	maxPause    = 2 * time.Second

	// operationTime bounds all attempts together. It exceeds the time of one attempt, whose error names the host.
	operationTime = sendTime + 5*time.Second
)

func newRetryer() aws.Retryer {
	return retry.NewStandard(func(o *retry.StandardOptions) {
		o.MaxAttempts = maxAttempts
		o.MaxBackoff = maxPause
		o.RateLimiter = ratelimit.None // an outage would use up the library's quota, and the first errors after it would not be retried

		o.Retryables = slices.Concat([]retry.IsErrorRetryable{retry.IsErrorRetryableFunc(isFinal)}, o.Retryables, []retry.IsErrorRetryable{
			retry.RetryableHTTPStatusCode{Codes: map[int]struct{}{http.StatusTooManyRequests: {}}}, // other stores' SlowDown
			retry.RetryableErrorCode{Codes: map[string]struct{}{"ConditionalRequestConflict": {}}}, // S3 API reference, PutObject
		})
	})
}

// isFinal excludes the failures to send that another attempt would only repeat, or has no time for.
func isFinal(err error) aws.Ternary {
	_, isTooLarge := errors.AsType[*http.MaxBytesError](err)
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	if isTooLarge || isUntrusted || errors.Is(err, egress.ErrForbidden) || errors.Is(err, context.DeadlineExceeded) {
		return aws.FalseTernary
	}
	return aws.UnknownTernary
}

// bucketInKey stands for the bucket, which the library requires and [oneHost] ignores. The key holds the whole path instead, so
// that the library encodes all of it as it is signed.
const bucketInKey = "unused"

// oneHost sends every request to the endpoint in the configuration file. It replaces the library's rules, which refuse what other stores
// need: no bucket in the path, or names of buckets and regions that Amazon does not allow.
type oneHost struct {
	host   url.URL
	region string
}

// ResolveEndpoint implements [s3.EndpointResolverV2].
func (h oneHost) ResolveEndpoint(context.Context, s3.EndpointParameters) (smithyendpoints.Endpoint, error) {
	var signer smithy.Properties
	smithyhttp.SetSigV4SigningName(&signer, "s3")
	smithyhttp.SetSigV4SigningRegion(&signer, h.region)
	smithyhttp.SetDisableDoubleEncoding(&signer, true) // unlike other services, S3 encodes a path once

	endpoint := smithyendpoints.Endpoint{URI: h.host}
	smithyauth.SetAuthOptions(&endpoint.Properties, []*smithyauth.Option{{SchemeID: smithyauth.SchemeIDSigV4, SignerProperties: signer}})
	return endpoint, nil
}

// freshSigner signs each request with a new signer. The library's own signer keeps the key that it has derived from a secret for the rest
// of the day, under the access key's ID alone, and so would not notice a corrected secret (aws/signer/internal/v4/cache.go).
type freshSigner struct{}

// SignHTTP implements [s3.HTTPSignerV4].
func (freshSigner) SignHTTP(
	ctx context.Context, key aws.Credentials, r *http.Request, hash, service, region string, at time.Time, with ...func(*v4.SignerOptions),
) error {
	return v4.NewSigner().SignHTTP(ctx, key, r, hash, service, region, at, with...)
}

// signContent has the content signed under TLS too, where the library leaves it out. A bucket's policy may require that.
func signContent(stack *middleware.Stack) error {
	hashing := &v4.ComputePayloadSHA256{}
	_, err := stack.Finalize.Swap(hashing.ID(), hashing)
	return err
}

// plainRequests removes two things that the library adds. Google Cloud Storage changes Accept-Encoding before it checks the signature
// (https://github.com/aws/aws-sdk-go-v2/issues/1816). The query x-id is not in S3's API reference, so other stores need not accept it.
func plainRequests(stack *middleware.Stack) error {
	remove := func(ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler) (
		middleware.FinalizeOutput, middleware.Metadata, error,
	) {
		if request, ok := in.Request.(*smithyhttp.Request); ok {
			request.Header.Del("Accept-Encoding")
			query := request.URL.Query()
			query.Del("x-id")
			request.URL.RawQuery = query.Encode()
		}
		return next.HandleFinalize(ctx, in)
	}
	return stack.Finalize.Insert(middleware.FinalizeMiddlewareFunc("PlainRequests", remove), "Signing", middleware.Before)
}

// limitedAnswers bounds what is read of an answer. The library reads the body of an error to its end.
type limitedAnswers struct{ client *http.Client }

// Do implements [s3.HTTPClient].
func (l limitedAnswers) Do(r *http.Request) (*http.Response, error) {
	answer, err := l.client.Do(r)
	if err != nil {
		return nil, err
	}

	if r.Method != http.MethodGet || answer.StatusCode != http.StatusOK {
		answer.Body = http.MaxBytesReader(nil, answer.Body, maxErrorText)
		return answer, nil
	}

	// The library repeats a request whose connection breaks only until it has handed out the body.
	defer answer.Body.Close()
	content, err := io.ReadAll(http.MaxBytesReader(nil, answer.Body, maxFile))
	if err != nil {
		return nil, err
	}
	answer.Body = io.NopCloser(bytes.NewReader(content))
	return answer, nil
}

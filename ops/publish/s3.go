package publish

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"chancery/internal/awsauth"
	"chancery/internal/egress"
)

// Bucket is a bucket in an object store that speaks Amazon S3's protocol.
type Bucket struct {
	Endpoint string // https://s3.eu-central-1.amazonaws.com
	Region   string
	Name     string // "": the endpoint's host names it, as some stores require
	Prefix   string // of keys

	// Without these two, the credentials come from AWS's usual sources.
	AccessKey string
	SecretKey func() (string, error) // read each time
}

// S3 keeps files in a bucket, through AWS's library.
type S3 struct {
	client      *s3.Client
	bucket      *url.URL
	base        *url.URL // with the prefix too
	credentials credentialSource
	mistake     error

	unconditional atomic.Bool // the store does not implement If-None-Match
}

// Mistake returns what in the configuration file would make Amazon refuse every request, or nil. It explains those refusals, and is not an
// error of [NewS3], because a CA must start without its bucket.
func (b *S3) Mistake() error { return b.mistake }

// credentialSource is a [storedKey] or an [awsauth.Source].
type credentialSource interface {
	aws.CredentialsProvider
	// Forget is called when the store has rejected the credentials.
	Forget()
}

// storedKey is an access key from the configuration file.
type storedKey struct {
	id     string
	secret func() (string, error)
}

func (k storedKey) Retrieve(context.Context) (aws.Credentials, error) {
	secret, err := k.secret()
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("reading the secret: %w", err)
	}
	return aws.Credentials{AccessKeyID: k.id, SecretAccessKey: secret}, nil
}

// Forget has nothing to do, because the secret is read for each request.
func (storedKey) Forget() {}

// NewS3 returns a target for a bucket, and contacts nothing. A bucket with a name appears in the path, which most stores understand.
func NewS3(b Bucket, g *egress.Guard) (*S3, error) {
	endpoint, err := egress.BaseURL(b.Endpoint)
	if err != nil {
		return nil, fmt.Errorf("endpoint: %w", err)
	}
	if _, err := url.PathUnescape(b.Prefix); err != nil {
		return nil, fmt.Errorf("prefix: write the percent sign in %q as %%25", b.Prefix)
	}

	switch {
	case strings.ContainsAny(b.Name, "/?#%"):
		return nil, fmt.Errorf("bucket: %q is not a valid bucket name", b.Name)
	case b.Region == "":
		return nil, errors.New("region: it is missing; stores without regions accept us-east-1")
	case b.AccessKey == "" && b.SecretKey != nil:
		return nil, errors.New("access_key: it is missing; to use a role or AWS's variables, leave out secret_key too")
	}

	base := endpoint.JoinPath(b.Name, b.Prefix)
	target := &S3{
		client: newS3Client(endpoint, b.Region, g), bucket: endpoint.JoinPath(b.Name), base: base, mistake: checkAtAmazon(base, b),
	}
	if b.AccessKey == "" {
		target.credentials = awsauth.New(b.Region, g)
	} else {
		target.credentials = storedKey{b.AccessKey, b.SecretKey}
	}

	return target, nil
}

// amazonHost matches Amazon's endpoints. Its groups are the bucket in the host's name and the region, if the name has them.
var amazonHost = regexp.MustCompile(`^(.+\.)?s3(?:-fips)?(?:(?:\.dualstack)?[.-]([a-z]{2}(?:-[a-z]+)+-\d+))?\.amazonaws\.com(?:\.cn)?$`)

// checkAtAmazon refuses settings with which Amazon would refuse every request. Other stores have no such rules.
func checkAtAmazon(base *url.URL, b Bucket) error {
	if strings.HasPrefix(b.Name, "arn:aws") {
		return fmt.Errorf("bucket: %q is an ARN; write only the name of the bucket, or the alias of an access point", b.Name)
	}
	parts := amazonHost.FindStringSubmatch(strings.ToLower(base.Hostname()))
	if parts == nil {
		return nil
	}
	bucketOfHost, regionOfHost := parts[1], parts[2]

	// The path may have its bucket from the endpoint or the prefix too.
	if bucketOfHost == "" && strings.Trim(base.Path, "/") == "" {
		return fmt.Errorf("bucket: it is missing, and the endpoint %s names none", base.Host)
	}
	if regionOfHost != "" && !strings.EqualFold(b.Region, regionOfHost) {
		return fmt.Errorf("region: it is %q, but the endpoint is in %s; write the bucket's region in both", b.Region, regionOfHost)
	}
	return nil
}

// crlCaching is sent with each CRL. Without it Amazon's CloudFront keeps a CRL for a day and Google Cloud Storage for an hour: as long as a
// CRL lives, or longer.
const crlCaching = "public, max-age=60, must-revalidate"

// Put implements [Target].
func (b *S3) Put(ctx context.Context, f File) error { return b.put(ctx, f, nil) }

// Create stores a file that is never replaced. It succeeds if the same content is there already, because the answer to an earlier attempt
// may have been lost (Amazon S3 User Guide, "How to prevent object overwrites with conditional writes").
func (b *S3) Create(ctx context.Context, f File) error {
	if b.unconditional.Load() {
		return b.Put(ctx, f)
	}

	err := b.put(ctx, f, aws.String("*"))
	refused, ok := errors.AsType[*statusError](err)
	switch {
	case !ok:
		return err
	case refused.status == http.StatusNotImplemented, refused.code == "NotImplemented":
		err := b.Put(ctx, f)
		b.unconditional.Store(err == nil)
		return err
	case refused.status != http.StatusPreconditionFailed:
		return err
	}

	stored, err := b.Get(ctx, f.Name)
	if err != nil {
		return fmt.Errorf("it exists already, and cannot be read: %w", err)
	}
	if !bytes.Equal(stored, f.Bytes) {
		return errors.New("it exists already with other content, and is never replaced")
	}
	return nil
}

func (b *S3) put(ctx context.Context, f File, ifNoneMatch *string) error {
	ctx, cancel := context.WithTimeout(ctx, operationTime)
	defer cancel()

	signed, err := b.signing(ctx)
	if err != nil {
		return err
	}

	// A bucket with Object Lock refuses uploads without a checksum (S3 API reference, PutObject). This is the checksum that all stores
	// know.
	checksum := md5.Sum(f.Bytes)
	upload := &s3.PutObjectInput{
		Bucket:      aws.String(bucketInKey),
		Key:         b.key(f.Name),
		Body:        bytes.NewReader(f.Bytes),
		ContentType: aws.String(contentType(f.Name)),
		ContentMD5:  aws.String(base64.StdEncoding.EncodeToString(checksum[:])),
		IfNoneMatch: ifNoneMatch,
	}
	if isCRL(f.Name) {
		upload.CacheControl = aws.String(crlCaching)
	}

	if _, err := b.client.PutObject(ctx, upload, signed); err != nil {
		return b.explain(http.MethodPut, err)
	}
	return nil
}

// Get implements [Target].
func (b *S3) Get(ctx context.Context, name string) ([]byte, error) {
	content, err := b.getOnce(ctx, name)

	// A denial can count as an empty place, and the upload after it is signed with credentials that were read again. So only a denial of
	// those credentials is trusted, or an older CRL could replace a CRL that stale credentials did not get to see.
	if refused, ok := errors.AsType[*statusError](err); ok && slices.Contains(denials, refused.status) {
		return b.getOnce(ctx, name)
	}
	return content, err
}

func (b *S3) getOnce(ctx context.Context, name string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, operationTime)
	defer cancel()

	signed, err := b.signing(ctx)
	if err != nil {
		return nil, err
	}

	object, err := b.client.GetObject(ctx, &s3.GetObjectInput{Bucket: aws.String(bucketInKey), Key: b.key(name)}, signed)
	if err != nil {
		return nil, b.explain(http.MethodGet, err)
	}
	defer object.Body.Close()

	return io.ReadAll(object.Body)
}

// key returns the whole path of a file; see [bucketInKey].
func (b *S3) key(name string) *string {
	return aws.String(strings.TrimPrefix(b.base.JoinPath(path.Clean(name)).Path, "/"))
}

// signing returns the option that has one request signed with the current credentials.
func (b *S3) signing(ctx context.Context) (func(*s3.Options), error) {
	current, err := b.credentials.Retrieve(ctx)
	if err != nil {
		return nil, err
	}
	return func(o *s3.Options) { o.Credentials = credentials.StaticCredentialsProvider{Value: current} }, nil
}

// explain reduces an error of the library to what the store has said, or to why it could not be asked.
func (b *S3) explain(method string, err error) error {
	if unsent, ok := errors.AsType[*smithyhttp.RequestSendError](err); ok {
		return withoutURL(unsent.Err)
	}

	answer, ok := errors.AsType[*smithyhttp.ResponseError](err)
	if !ok || answer.HTTPStatusCode() < http.StatusMultipleChoices {
		return err
	}

	// Where a store has given no code and message, the library makes them of the status.
	refused := &statusError{method: method, status: answer.HTTPStatusCode()}
	if said, ok := errors.AsType[smithy.APIError](err); ok && said.ErrorMessage() != http.StatusText(refused.status) {
		refused.code = said.ErrorCode()
		refused.message = said.ErrorMessage()
	}

	if slices.Contains(denials, refused.status) {
		b.credentials.Forget()
	}
	if b.mistake != nil {
		return fmt.Errorf("%w; %v", refused, b.mistake)
	}
	return refused
}

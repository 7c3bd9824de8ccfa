package keystore

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"chancery/hsmstore/awskms"
	"chancery/internal/awsauth"
	"chancery/internal/egress"
)

// A login is what the PIN specifies: an access key, or a role and its external ID.
//
// The machine's own role is never used for KMS, because the server could use that role too, and sign without the signer.
type login struct {
	accessKeyID, secret string
	role, externalID    string
}

// The lengths and characters are from the IAM and STS API References. An external ID may be shorter there, but could then be guessed.
var (
	accessKeyPIN = regexp.MustCompile(`^(\w{16,128}) *[:,; \t] *([A-Za-z0-9/+=]{16,128})$`)
	rolePIN      = regexp.MustCompile(`^(arn:[a-z-]+:iam::[0-9]{12}:role/[\w+=,.@/-]+) *[: \t] *([\w+=,.@:/-]{16,1000})$`)
)

func parsePIN(pin string) (login, error) {
	pin = strings.TrimSpace(pin)
	if m := rolePIN.FindStringSubmatch(pin); m != nil {
		return login{role: m[1], externalID: m[2]}, nil
	}
	if m := accessKeyPIN.FindStringSubmatch(pin); m != nil {
		return login{accessKeyID: m[1], secret: m[2]}, nil
	}

	return login{}, fmt.Errorf("%w: the first line of the PIN must be ACCESS_KEY_ID:SECRET_ACCESS_KEY, or ROLE_ARN:EXTERNAL_ID "+
		"with an external ID of at least 16 characters", ErrCredentials)
}

// provider returns the credentials for one Region. Each Region uses its own STS, so that a role survives the outage of another Region.
func (l login) provider(region string, settings awskms.Settings, roots *x509.CertPool, client aws.HTTPClient) aws.CredentialsProvider {
	if l.role == "" {
		return credentials.NewStaticCredentialsProvider(l.accessKeyID, l.secret, "")
	}

	machine := awsauth.New(region, &egress.Guard{Proxy: egress.Environment(), Roots: roots})
	machine.STSEndpoint = settings.STSEndpoint(region)

	fips, dualStack := endpointStates(settings)
	service := sts.New(sts.Options{
		Region: region, BaseEndpoint: nilIfEmpty(machine.STSEndpoint), Credentials: machine, HTTPClient: client,
		EndpointOptions: sts.EndpointResolverOptions{UseFIPSEndpoint: fips, UseDualStackEndpoint: dualStack},
	})
	return aws.NewCredentialsCache(&role{login: l, sts: service, region: region}, func(o *aws.CredentialsCacheOptions) {
		o.ExpiryWindow = 5 * time.Minute
	})
}

// role assumes the signer's role with the machine's credentials.
type role struct {
	login
	sts     *sts.Client
	region  string
	checked atomic.Bool // the role has refused a caller without the external ID
}

// errOpenRole means that the server could assume the signer's role.
var errOpenRole = errors.New("the role can be assumed without the external ID, so the server could use the keys; " +
	"add the condition sts:ExternalId to its trust policy")

// Retrieve implements [aws.CredentialsProvider].
func (r *role) Retrieve(ctx context.Context) (aws.Credentials, error) {
	if !r.checked.Load() {
		_, err := r.assume(ctx, nil)
		if err == nil {
			return aws.Credentials{}, errOpenRole
		}
		if !errors.Is(classify("AssumeRole", r.region, err), ErrDenied) {
			return aws.Credentials{}, err
		}
		r.checked.Store(true)
	}

	return r.assume(ctx, &r.externalID)
}

func (r *role) assume(ctx context.Context, externalID *string) (aws.Credentials, error) {
	return stscreds.NewAssumeRoleProvider(r.sts, r.role, func(o *stscreds.AssumeRoleOptions) {
		o.ExternalID = externalID
		o.RoleSessionName = "chancery-signer"
		o.Duration = time.Hour // the longest that one role may assume another
	}).Retrieve(ctx)
}

func nilIfEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

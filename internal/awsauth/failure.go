package awsauth

import (
	"errors"
	"fmt"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/smithy-go"
)

// ErrMissing means that no source has credentials, or that the source that should have them has failed.
var ErrMissing = errors.New("no credentials for AWS")

// One of these errors comes with [ErrMissing] if a source is set up, at least in part. Each has a different remedy.
var (
	ErrIncomplete   = errors.New("a variable is missing")
	ErrRoleRefused  = errors.New("the role was refused")
	ErrSourceFailed = errors.New("their source has failed")
)

// needs lists variables that the library ignores without a second one (aws-sdk-go-v2, config/env_config.go and
// config/resolve_credentials.go).
var needs = []struct{ given, needed string }{
	{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"},
	{"AWS_SECRET_ACCESS_KEY", "AWS_ACCESS_KEY_ID"},
	{"AWS_SESSION_TOKEN", "AWS_ACCESS_KEY_ID"},
	{"AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"},
	{"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_FULL_URI"},
}

// agentError is a refusal by the agent of a pod or task. The library's type for it is internal.
type agentError interface {
	smithy.APIError
	HTTPStatusCode() int
}

// explain says why a provider has given no credentials.
func explain(provider aws.CredentialsProvider, err error) error {
	// The library asks the instance whenever it finds nothing else, so that failure may not be the cause.
	if aws.IsCredentialsProvider(provider, (*ec2rolecreds.Provider)(nil)) {
		for _, pair := range needs {
			if os.Getenv(pair.given) != "" && os.Getenv(pair.needed) == "" {
				return fmt.Errorf("%w: %s is set without %s", ErrIncomplete, pair.given, pair.needed)
			}
		}
		return err
	}

	kind := ErrSourceFailed
	if isRefusal(err) {
		kind = ErrRoleRefused
	}

	// The library's text leaves out who has refused, and with which status.
	if refusal, ok := errors.AsType[agentError](err); ok {
		return fmt.Errorf("%w: the container's agent answered with status %d: %w", kind, refusal.HTTPStatusCode(), refusal)
	}
	return fmt.Errorf("%w: %w", kind, err)
}

// answerError is an unsuccessful answer of STS or of an agent.
type answerError interface {
	error
	HTTPStatusCode() int
}

// isRefusal tells a refusal from an outage.
func isRefusal(err error) bool {
	answer, ok := errors.AsType[answerError](err)
	return ok && answer.HTTPStatusCode()/100 == 4
}

package awskms_test

import (
	"strings"
	"testing"

	"chancery/hsmstore/awskms"
	"chancery/test/kit/expect"
)

func TestAtMostThreeRegions(t *testing.T) {
	regions := []string{"eu-west-1", "eu-west-2", "eu-west-3", "eu-north-1"}

	expect.Boundary(t, "the Regions", 3, 4, func(n int) error {
		_, err := parse(awskms.RegionsVariable + "=" + strings.Join(regions[:n], ","))
		return err
	})
}

func TestEndpointMustBeAURL(t *testing.T) {
	_, err := parse("AWS_ENDPOINT_URL=https://[")
	expect.Error(t, "Parse", err, "AWS_ENDPOINT_URL in env is not a URL")
}

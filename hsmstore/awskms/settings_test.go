package awskms_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery/hsmstore/awskms"
	"chancery/test/kit/expect"
)

var valid = []string{"CHANCERY_KMS_TOKEN=ca-alpha", "CHANCERY_KMS_REGIONS=eu-west-1,eu-central-1"}

func parse(more ...string) (awskms.Settings, error) { return awskms.Parse(slices.Concat(valid, more)) }

func TestRegionsAsPeopleWriteThem(t *testing.T) {
	for _, list := range []string{"eu-west-1, eu-central-1", " EU-West-1 eu-central-1\r\n", "eu-west-1;eu-central-1;"} {
		s, err := parse("CHANCERY_KMS_REGIONS=" + list)
		expect.ErrorIs(t, "Parse of "+list, err, nil)
		expect.Equal(t, "the Regions of "+list, s.Regions, []string{"eu-west-1", "eu-central-1"})
	}
}

func TestRefusedSettings(t *testing.T) {
	for variable, reason := range map[string]string{
		"CHANCERY_KMS_TOKEN=":                                          "set CHANCERY_KMS_TOKEN",
		"CHANCERY_KMS_TOKEN=ca/*":                                      "set CHANCERY_KMS_TOKEN",
		"CHANCERY_KMS_REGION=eu-west-1":                                "CHANCERY_KMS_REGION is unknown",
		"CHANCERY_KMS_REGIONS=":                                        "specify 1 to 3 Regions",
		"CHANCERY_KMS_REGIONS=us-east-1,us-east-2,us-west-1,us-west-2": "specify 1 to 3 Regions",
		"CHANCERY_KMS_REGIONS=eu-west-1a":                              "not the code of a Region",
		"CHANCERY_KMS_REGIONS=eu-west-1,eu-west-1":                     "listed twice",
		"CHANCERY_KMS_REGIONS=eu-west-1,cn-north-1":                    "cannot replicate",
		"CHANCERY_KMS_REGIONS=us-iso-east-1,us-isob-east-1":            "cannot replicate",
		"AWS_USE_FIPS_ENDPOINT=yes":                                    "must be true or false",
		"AWS_SECRET_ACCESS_KEY=secret":                                 "the server can read env",
		"AWS_ENDPOINT_URL_KMS=http://kms.example":                      "must begin with https://",
		"AWS_ENDPOINT_URL_STS=http://localhost.example":                "must begin with https://",
		"AWS_ENDPOINT_URL=kms.example":                                 "must begin with https://",
	} {
		_, err := parse(variable)
		expect.Error(t, "Parse with "+variable, err, reason)
	}
}

func TestEndpointOfEachRegion(t *testing.T) {
	s, err := parse("AWS_ENDPOINT_URL_KMS=https://kms-fips.{region}.example", "AWS_ENDPOINT_URL=https://all.example")
	expect.ErrorIs(t, "Parse", err, nil)
	expect.Equal(t, "the endpoint of KMS", s.KMSEndpoint("eu-central-1"), "https://kms-fips.eu-central-1.example")
	expect.Equal(t, "the endpoint of STS", s.STSEndpoint("eu-central-1"), "https://all.example")
}

func TestFIPSIsNotIgnoredBesideAURL(t *testing.T) {
	_, err := parse("AWS_USE_FIPS_ENDPOINT=true", "AWS_ENDPOINT_URL_KMS=https://kms.example")
	expect.Error(t, "Parse", err, "remove one of them")
}

func TestPolicyNamesThePartition(t *testing.T) {
	for region, partition := range map[string]string{
		"eu-west-1": "aws", "cn-north-1": "aws-cn", "eusc-de-east-1": "aws-eusc", "us-iso-east-1": "aws-iso",
		"us-isob-east-1": "aws-iso-b", "eu-isoe-west-1": "aws-iso-e", "us-isof-south-1": "aws-iso-f",
	} {
		s, err := parse("CHANCERY_KMS_REGIONS=" + region)
		expect.ErrorIs(t, "Parse", err, nil)
		expect.Contains(t, "the policy", fmt.Sprint(s.Policy()), "arn:"+partition+":kms:"+region)
	}
}

func TestPolicyForOneRegionHasNothingForReplicas(t *testing.T) {
	s, err := parse("CHANCERY_KMS_REGIONS=us-gov-west-1")
	expect.ErrorIs(t, "Parse", err, nil)

	for _, statement := range s.Policy().Statement {
		expect.Lacks(t, statement.Sid, strings.Join(statement.Action, " "), "Replicate")
		expect.Lacks(t, statement.Sid, strings.Join(statement.Action, " "), "iam:")
		if resource := statement.Resource[0]; resource != "*" {
			expect.Contains(t, statement.Sid, resource, "arn:aws-us-gov:kms:us-gov-west-1:")
		}
	}
}

// Whatever is accepted goes into aliases and the policy, where a wildcard or a separator would widen it.
func FuzzParse(f *testing.F) {
	f.Add("ca-alpha", "eu-west-1, eu-central-1", "https://kms.{region}.example")
	f.Fuzz(func(t *testing.T, token, regions, endpoint string) {
		s, err := parse("CHANCERY_KMS_TOKEN="+token, "CHANCERY_KMS_REGIONS="+regions, "AWS_ENDPOINT_URL="+endpoint)
		if err == nil && strings.ContainsAny(s.Token+strings.Join(s.Regions, ""), "*?$/:. ") {
			t.Errorf("Parse accepted the token %q in %q", s.Token, s.Regions)
		}
	})
}

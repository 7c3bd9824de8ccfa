// Package awskms has what an operator specifies for AWS KMS, and the IAM policy that follows from it. It does not link AWS's SDK.
//
// The rest of Chancery sees AWS KMS as a PKCS#11 token. That module is cmd/chancery-awskms, and its code is in hsmstore/worker/awskms.
package awskms

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// The variables of the module, which an HSM's entry in the configuration file sets in env.
const (
	TokenVariable   = "CHANCERY_KMS_TOKEN"
	RegionsVariable = "CHANCERY_KMS_REGIONS"
)

// TagKey is the tag that gives the IAM policy access to a key. Its value is the token's label.
const TagKey = "chancery-token"

// maxRegions lets a signature try every Region before its deadline.
const maxRegions = 3

// Settings say which KMS keys make up a token.
type Settings struct {
	Token   string   // the token's label, which is part of each key's alias and tag
	Regions []string // the first has the primary keys, and the others have replicas

	// These are AWS's own variables (AWS SDKs and Tools Reference Guide, "Settings reference").
	FIPS, DualStack bool
	CABundle        string // the file of the TLS roots; "": the system's

	kmsEndpoint, stsEndpoint string
}

var (
	tokenShape  = regexp.MustCompile(`^[A-Za-z0-9_-]{1,32}$`)
	regionShape = regexp.MustCompile(`^[a-z]{2,4}(-[a-z]+)+-[0-9]{1,2}$`)
)

// Parse reads the settings from an environment of the form KEY=value.
func Parse(environment []string) (Settings, error) {
	values := map[string]string{}
	for _, variable := range environment {
		name, value, _ := strings.Cut(variable, "=")
		values[name] = strings.TrimSpace(value)

		ours := strings.HasPrefix(strings.ToUpper(name), "CHANCERY_KMS_")
		if ours && name != TokenVariable && name != RegionsVariable {
			return Settings{}, fmt.Errorf("the variable %s is unknown; allowed: %s, %s", name, TokenVariable, RegionsVariable)
		}
	}

	if values["AWS_SECRET_ACCESS_KEY"] != "" {
		return Settings{}, errors.New("the server can read env, so remove AWS_SECRET_ACCESS_KEY from it; the access key belongs in the PIN")
	}

	s := Settings{Token: values[TokenVariable]}
	if !tokenShape.MatchString(s.Token) {
		return Settings{}, fmt.Errorf("set %s in env to the token's label: 1 to 32 letters, digits, hyphens and underscores", TokenVariable)
	}

	var err error
	if s.Regions, err = parseRegions(values[RegionsVariable]); err != nil {
		return Settings{}, fmt.Errorf("%s in env: %w", RegionsVariable, err)
	}
	if s.kmsEndpoint, err = endpoint(values, "AWS_ENDPOINT_URL_KMS"); err != nil {
		return Settings{}, err
	}
	if s.stsEndpoint, err = endpoint(values, "AWS_ENDPOINT_URL_STS"); err != nil {
		return Settings{}, err
	}

	hasEndpoint := s.kmsEndpoint != "" || s.stsEndpoint != ""
	if s.FIPS, err = endpointSwitch(values, "AWS_USE_FIPS_ENDPOINT", hasEndpoint); err != nil {
		return Settings{}, err
	}
	if s.DualStack, err = endpointSwitch(values, "AWS_USE_DUALSTACK_ENDPOINT", hasEndpoint); err != nil {
		return Settings{}, err
	}
	s.CABundle = values["AWS_CA_BUNDLE"]
	return s, nil
}

// endpointSwitch reads a variable that chooses among AWS's endpoints. AWS's library would refuse each call if there is a URL too.
func endpointSwitch(values map[string]string, name string, hasEndpoint bool) (bool, error) {
	on := strings.EqualFold(values[name], "true")
	switch {
	case !on && values[name] != "" && !strings.EqualFold(values[name], "false"):
		return false, fmt.Errorf("%s in env must be true or false", name)
	case on && hasEndpoint:
		return false, fmt.Errorf("env has both %s and the URL of an endpoint; remove one of them", name)
	}
	return on, nil
}

func parseRegions(list string) ([]string, error) {
	isSeparator := func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) }
	regions := strings.FieldsFunc(strings.ToLower(list), isSeparator)
	if len(regions) == 0 || len(regions) > maxRegions {
		return nil, fmt.Errorf("specify 1 to %d Regions, such as eu-west-1,eu-central-1", maxRegions)
	}

	for i, region := range regions {
		switch {
		case !regionShape.MatchString(region):
			return nil, fmt.Errorf("%.40q is not the code of a Region, such as eu-west-1", region)
		case slices.Contains(regions[:i], region):
			return nil, fmt.Errorf("%s is listed twice", region)
		case partition(region) != partition(regions[0]):
			return nil, fmt.Errorf("AWS cannot replicate keys between %s and %s", regions[0], region)
		}
	}
	return regions, nil
}

// regionPlaceholder in an endpoint stands for the code of each Region.
const regionPlaceholder = "{region}"

// endpoint returns the URL that the variable for one service, or else AWS's variable for all services, specifies.
func endpoint(values map[string]string, name string) (string, error) {
	if values[name] == "" {
		name = "AWS_ENDPOINT_URL"
	}
	if values[name] == "" {
		return "", nil
	}

	u, err := url.Parse(strings.ReplaceAll(values[name], regionPlaceholder, "region"))
	if err != nil {
		return "", fmt.Errorf("%s in env is not a URL", name)
	}

	// Anyone on the path of a plain connection could choose the public key of a new CA.
	local := slices.Contains([]string{"127.0.0.1", "::1", "localhost"}, u.Hostname())
	protected := u.Scheme == "https" || u.Scheme == "http" && local
	if !protected {
		return "", fmt.Errorf("%s in env must begin with https://", name)
	}
	return values[name], nil
}

// KMSEndpoint returns the URL of KMS in a Region, or "" for AWS's default.
func (s Settings) KMSEndpoint(region string) string {
	return strings.ReplaceAll(s.kmsEndpoint, regionPlaceholder, region)
}

// STSEndpoint returns the URL of STS in a Region, or "" for AWS's default.
func (s Settings) STSEndpoint(region string) string {
	return strings.ReplaceAll(s.stsEndpoint, regionPlaceholder, region)
}

// AliasPrefix begins the aliases of the token's keys.
func (s Settings) AliasPrefix() string { return "alias/chancery/" + s.Token + "/" }

// partitions are the groups of Regions other than aws, by the beginning of a Region's code (aws-sdk-go-v2,
// internal/endpoints/awsrulesfn/partitions.json).
var partitions = map[string]string{
	"cn-": "aws-cn", "us-gov-": "aws-us-gov", "eusc-": "aws-eusc",
	"us-iso-": "aws-iso", "us-isob-": "aws-iso-b", "eu-isoe-": "aws-iso-e", "us-isof-": "aws-iso-f",
}

// partition returns the part of an ARN that names a group of Regions (IAM User Guide, "Amazon Resource Names").
func partition(region string) string {
	for prefix, name := range partitions {
		if strings.HasPrefix(region, prefix) {
			return name
		}
	}
	return "aws"
}

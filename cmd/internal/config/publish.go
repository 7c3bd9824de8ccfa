package config

import (
	"encoding/base64"
	"errors"
	"fmt"
	"path/filepath"

	"chancery/hsmstore/hsmconfig"
	"chancery/internal/egress"
	"chancery/ops/publish"
)

// PublishConfig says where CRLs are served besides here.
type PublishConfig struct {
	// AllowNetworks lists the special-purpose networks, such as loopback or link-local, in which targets may be.
	AllowNetworks []string `yaml:"allow_networks,omitempty"`

	// Targets lists the hosts. Each has one of `url`, `folder` and `s3`.
	Targets []PublishTargetConfig `yaml:"targets"`
}

// PublishTargetConfig is one such place: url, s3 or folder.
type PublishTargetConfig struct {
	// Name is the name of the target.
	Name string `yaml:"name"`

	// URL is where the server sends an HTTP PUT request, with the file's name appended.
	URL string `yaml:"url,omitempty"`

	// Bearer is a bearer token for `url`. It is a secret reference.
	Bearer string `yaml:"bearer,omitempty"`

	// Username is the user name for HTTP Basic authentication, instead of `bearer`.
	Username string `yaml:"username,omitempty"`

	// Password is the password for HTTP Basic authentication. It is a secret reference.
	Password string `yaml:"password,omitempty"`

	// S3 is a bucket of S3 or a compatible store.
	S3 *S3Config `yaml:"s3,omitempty"`

	// Folder is a directory, as an absolute path.
	Folder string `yaml:"folder,omitempty"`
}

// S3Config is a bucket of an object store.
type S3Config struct {
	// Endpoint is the URL of the service, such as `https://s3.eu-central-1.amazonaws.com`.
	Endpoint string `yaml:"endpoint"`

	// Region is the region of the bucket.
	Region string `yaml:"region"`

	// Bucket is the name of the bucket.
	Bucket string `yaml:"bucket"`

	// Prefix is put before each file's name.
	Prefix string `yaml:"prefix,omitempty"`

	// AccessKey is the access key ID. Without `access_key` and `secret_key`, the server uses an IAM role, or AWS's environment
	// variables and files.
	AccessKey string `yaml:"access_key,omitempty"`

	// SecretKey is the secret access key. It is a secret reference.
	SecretKey string `yaml:"secret_key,omitempty"`

	held hsmconfig.Secret // the secret key, if it was read while the process still had access; see [Config.BecomeServiceUser]
}

func (c *S3Config) open(g *egress.Guard) (*publish.S3, error) {
	bucket := publish.Bucket{Endpoint: c.Endpoint, Region: c.Region, Name: c.Bucket, Prefix: c.Prefix, AccessKey: c.AccessKey}
	if c.AccessKey != "" || c.SecretKey != "" {
		secret, err := Secret(c.SecretKey)
		if err != nil {
			return nil, fmt.Errorf("s3.secret_key: %w", err)
		}
		if c.held != nil {
			secret = c.held
		}
		bucket.SecretKey = secret
	}

	target, err := publish.NewS3(bucket, g)
	if err != nil {
		return nil, fmt.Errorf("s3.%w", err)
	}

	return target, nil
}

// PublishTargets returns the typed form of publish.targets.
func (c *Config) PublishTargets(g *egress.Guard) (map[string]publish.Target, error) {
	return publishTargets("publish.targets", c.Publish.Targets, g)
}

// BackupSites returns the typed form of hsm.backup_copies.
func (c *Config) BackupSites(g *egress.Guard) (map[string]publish.Target, error) {
	if len(c.HSM.BackupCopies) > 0 && c.HSM.BackupDir == "" {
		return nil, errors.New("hsm.backup_copies: set hsm.backup_dir too; the manifests that are copied are written there")
	}
	return publishTargets("hsm.backup_copies", c.HSM.BackupCopies, g)
}

func publishTargets(key string, list []PublishTargetConfig, g *egress.Guard) (map[string]publish.Target, error) {
	out := map[string]publish.Target{}
	for i, t := range list {
		at := fmt.Sprintf("%s[%d] (%s)", key, i, t.Name)
		if !shortName(t.Name) || out[t.Name] != nil {
			return nil, fmt.Errorf("%s: name must be a short, unique word", at)
		}
		target, err := t.target(g)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", at, err)
		}
		out[t.Name] = target
	}

	return out, nil
}

func (t PublishTargetConfig) target(g *egress.Guard) (publish.Target, error) {
	ways := 0
	for _, is := range []bool{t.URL != "", t.S3 != nil, t.Folder != ""} {
		if is {
			ways++
		}
	}

	switch {
	case ways != 1:
		return nil, errors.New("give one of url, s3 and folder")
	case t.URL == "" && t.Bearer+t.Username+t.Password != "":
		return nil, errors.New("bearer, username and password apply only to url")
	case t.Folder != "" && !filepath.IsAbs(t.Folder):
		return nil, fmt.Errorf("folder: %q must begin with /", t.Folder)
	case t.Folder != "":
		return publish.Folder(t.Folder), nil
	case t.S3 != nil:
		return t.S3.open(g)
	}

	authorize, err := t.authorization()
	if err != nil {
		return nil, err
	}
	out, err := publish.NewHTTP(t.URL, authorize, g)
	if err != nil {
		return nil, fmt.Errorf("url: %w", err)
	}

	return out, nil
}

// authorization makes the header of RFC 6750 §2.1 or RFC 7617.
func (t PublishTargetConfig) authorization() (func() (string, error), error) {
	switch {
	case t.Bearer != "" && t.Username+t.Password != "":
		return nil, errors.New("give either bearer, or username and password")
	case t.Bearer != "":
		read, err := Secret(t.Bearer)
		if err != nil {
			return nil, fmt.Errorf("bearer: %w", err)
		}
		return func() (string, error) { token, err := read(); return "Bearer " + token, err }, nil
	case t.Username != "" || t.Password != "":
		read, err := Secret(t.Password)
		if err != nil || t.Username == "" {
			return nil, errors.Join(errors.New("username and password must be set together"), err)
		}
		return func() (string, error) {
			password, err := read()
			return "Basic " + base64.StdEncoding.EncodeToString([]byte(t.Username+":"+password)), err
		}, nil
	}

	return nil, nil
}

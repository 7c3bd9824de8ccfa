package config

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpproxy"

	"chancery/internal/egress"
)

// ProxyConfig is the proxy of the server's own HTTP requests.
type ProxyConfig struct {
	URL      string   `yaml:"url,omitempty"` // empty: HTTPS_PROXY and HTTP_PROXY; none: no proxy
	Username string   `yaml:"username,omitempty"`
	Password string   `yaml:"password,omitempty"` // file:PATH, env:NAME, credential:NAME
	Direct   []string `yaml:"direct,omitempty"`   // as the entries of NO_PROXY
}

// choice returns the typed form; nil if there is no proxy.
func (p ProxyConfig) choice() (egress.ProxyFunc, error) {
	rules, err := p.rules()
	if err != nil || rules == nil {
		return nil, err
	}
	choose := rules.ProxyFunc()
	if p.Username == "" && p.Password == "" {
		return choose, nil
	}
	if p.Username == "" {
		return nil, errors.New("proxy.username: it is missing, although there is a password")
	}
	password, err := Secret(p.Password)
	if err != nil {
		return nil, fmt.Errorf("proxy.password: %w", err)
	}
	return func(target *url.URL) (*url.URL, error) {
		proxy, err := choose(target)
		if proxy == nil {
			return nil, err
		}
		text, err := password()
		if err != nil {
			return nil, fmt.Errorf("proxy.password: %w", err)
		}
		return &url.URL{Scheme: proxy.Scheme, Host: proxy.Host, User: url.UserPassword(p.Username, text)}, nil
	}, nil
}

// rules says which hosts have which proxy; nil: none has any.
func (p ProxyConfig) rules() (*httpproxy.Config, error) {
	rules := httpproxy.FromEnvironment()
	switch p.URL {
	case "none":
		return nil, nil
	case "":
	default:
		if err := checkProxyURL(p.URL); err != nil {
			return nil, fmt.Errorf("proxy.url: %w", err)
		}
		rules = &httpproxy.Config{HTTPProxy: p.URL, HTTPSProxy: p.URL}
	}
	for i, entry := range p.Direct {
		if strings.ContainsAny(entry, " \t;|") || strings.Contains(entry, "://") || strings.LastIndex(entry, "*") > 0 {
			return nil, fmt.Errorf("proxy.direct[%d]: %q is not a domain, an address or a network such as 10.0.0.0/8", i, entry)
		}
		rules.NoProxy += "," + entry
	}
	if rules.HTTPProxy == "" && rules.HTTPSProxy == "" {
		return nil, nil
	}
	return rules, nil
}

// checkProxyURL does not quote the text, which may hold a password.
func checkProxyURL(text string) error {
	u, err := url.Parse(text)
	switch {
	case strings.Contains(text, "@"):
		return errors.New("give the credentials as proxy.username and proxy.password")
	case err != nil, !slices.Contains([]string{"http", "https", "socks5", "socks5h"}, u.Scheme), u.Hostname() == "":
		return errors.New("it must look like http://proxy.example:3128 (or https, socks5), or be none")
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "":
		return errors.New("it has a path; give the proxy itself, as automatic configuration (PAC) is not supported")
	}
	return nil
}

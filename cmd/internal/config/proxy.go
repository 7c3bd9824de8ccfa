package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpproxy"

	"chancery/internal/egress"
)

// ProxyConfig is the proxy of the server's own HTTP requests.
type ProxyConfig struct {
	// URL is `http://HOST:PORT`, `https://HOST:PORT`, `socks5://HOST:PORT` or `none`. Without this setting, `HTTPS_PROXY`, `HTTP_PROXY`
	// and `NO_PROXY` apply.
	URL string `yaml:"url,omitempty"`

	// Username is the user name for the proxy.
	Username string `yaml:"username,omitempty"`

	// Password is the password for the proxy. It is a secret reference.
	Password string `yaml:"password,omitempty"`

	// Direct lists the domains (with their subdomains), addresses and networks that are reached without the proxy.
	Direct []string `yaml:"direct,omitempty"`
}

// Network returns the settings that all outgoing connections of a process have in common. With loopback, they may all stay on this machine.
func (c *Config) Network(loopback bool) (*egress.Network, error) {
	proxy, err := c.Proxy.choice()
	if err != nil {
		return nil, err
	}
	return &egress.Network{Proxy: proxy, Loopback: loopback}, nil
}

// Guard returns the guard that one feature connects through. key is the setting that has the networks in allow.
func Guard(network *egress.Network, key string, allow []string) (*egress.Guard, error) {
	networks, err := networksAt(key, allow)
	if err != nil {
		return nil, err
	}
	return network.Guard(key, networks), nil
}

// choice returns the typed form; nil if there is no proxy.
func (p ProxyConfig) choice() (egress.ProxyFunc, error) {
	choose, err := p.hosts()
	if err != nil || choose == nil {
		return nil, err
	}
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

// hosts says which hosts have which proxy; nil: none has any.
func (p ProxyConfig) hosts() (egress.ProxyFunc, error) {
	for i, entry := range p.Direct {
		if strings.ContainsAny(entry, " \t,;|") || strings.Contains(entry, "://") || strings.LastIndex(entry, "*") > 0 {
			return nil, fmt.Errorf("proxy.direct[%d]: %q is not one domain, address or network such as 10.0.0.0/8", i, entry)
		}
	}

	switch p.URL {
	case "none":
		return nil, nil
	case "":
		return egress.Environment(p.Direct...), nil
	}

	if err := checkProxyURL(p.URL); err != nil {
		return nil, fmt.Errorf("proxy.url: %w", err)
	}

	rules := httpproxy.Config{HTTPProxy: p.URL, HTTPSProxy: p.URL, NoProxy: strings.Join(p.Direct, ",")}
	return rules.ProxyFunc(), nil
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

	if _, err := strconv.ParseUint(cmp.Or(u.Port(), "80"), 10, 16); err != nil {
		return errors.New("its port is above 65535")
	}

	return nil
}

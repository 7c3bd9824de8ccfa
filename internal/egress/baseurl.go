package egress

import (
	"errors"
	"net/url"
)

// errBaseURL does not echo the URL, because that may hold a password.
var errBaseURL = errors.New("it must be https://HOST or https://HOST/PATH, without user name and query")

// BaseURL reads a URL from the configuration file to which paths will be appended.
func BaseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, errBaseURL
	}

	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	isPlain := u.User == nil && u.RawQuery == "" && u.Fragment == ""
	if !isHTTP || u.Host == "" || !isPlain {
		return nil, errBaseURL
	}
	return u, nil
}

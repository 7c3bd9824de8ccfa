package cpix

import (
	"fmt"
	"strings"
)

// The rules and texts here come from two pages of AWS's SPEKE API v2: "Customizations and constraints to the DASH-IF specification", and
// "Encryption contract".

// SPEKEError is an error whose text SPEKE prescribes.
type SPEKEError struct {
	Text  string
	Cause string // what the text does not say; it has no free text of the request
}

func (e *SPEKEError) Error() string { return e.Text + ": " + e.Cause }

// standardError is for a fault that SPEKE has a text for, and that is a fault without SPEKE too.
func (r *Request) standardError(text, cause string) error {
	if r.speke {
		return &SPEKEError{text, cause}
	}
	return refuse("%s: %s", text, cause)
}

func (r *Request) checkSPEKE() error {
	if !r.speke {
		return nil
	}

	for _, k := range r.Keys {
		if k.scheme == "" {
			return &SPEKEError{"Missing ContentKey@commonEncryptionScheme for KID " + k.ID.String(), "it must be one of: " + allSchemes}
		}
		if k.scheme != r.Keys[0].scheme {
			return &SPEKEError{"Non compliant ContentKey@commonEncryptionScheme combination", "all keys must have the same scheme"}
		}
	}

	if len(r.root.find("DRMSystemList", "DRMSystem")) == 0 {
		return refuse("SPEKE requires a DRMSystem; to fetch only keys, omit the header X-Speke-Version")
	}

	return r.checkContract()
}

func trackFilters(rule *element) []*element {
	return append(rule.find("VideoFilter"), rule.find("AudioFilter")...)
}

// checkContract checks the usage rules, which say which key protects which tracks.
func (r *Request) checkContract() error {
	malformed := func(format string, args ...any) error {
		return &SPEKEError{"Malformed encryption contract", fmt.Sprintf(format, args...)}
	}

	filters := 0
	for _, rule := range r.rules() {
		filters += len(trackFilters(rule))
	}
	if filters == 0 {
		return &SPEKEError{"Missing CPIX encryption contract", "no ContentKeyUsageRule has a VideoFilter or an AudioFilter"}
	}

	type tracksInPeriod struct{ tracks, period string }
	taken := map[tracksInPeriod]bool{}
	ruled := map[*Key]bool{}
	for _, rule := range r.rules() {
		k, err := r.keyOf(rule)
		if err != nil {
			return malformed("the kid of a ContentKeyUsageRule is not in the ContentKeyList")
		}

		use := tracksInPeriod{tracks: rule.get("intendedTrackType")}
		for _, filter := range rule.find("KeyPeriodFilter") {
			use.period = filter.get("periodId")
		}

		// SPEKE's text asks for a filter for each part of a type like SD+HD1. AWS's own verification suite sends one filter for both, as
		// MediaPackage's video preset 8 (awslabs/speke-reference-server, spekev2_verification_testsuite, test case 4).
		parts := 1 + strings.Count(use.tracks, "+")
		filtersFit := len(trackFilters(rule)) >= 1 && len(trackFilters(rule)) <= parts

		switch {
		case use.tracks == "", taken[use]:
			return malformed("the rule of key %s needs an intendedTrackType of its own", k.ID)
		case len(rule.find("LabelFilter")) > 0:
			return malformed("SPEKE does not allow a LabelFilter")
		case use.tracks == "ALL" && (len(rule.find("VideoFilter")) != 1 || len(rule.find("AudioFilter")) != 1):
			return malformed("the intendedTrackType ALL needs one VideoFilter and one AudioFilter")
		case use.tracks != "ALL" && !filtersFit:
			return malformed("the rule of key %s needs a VideoFilter or AudioFilter, and at most one for each part of its type", k.ID)
		}

		taken[use] = true
		ruled[k] = true
	}

	for use := range taken {
		if use.tracks != "ALL" && taken[tracksInPeriod{"ALL", use.period}] {
			return malformed("a rule for ALL tracks must be the only one of its period")
		}
	}

	if len(ruled) < len(r.Keys) {
		return malformed("each key needs a ContentKeyUsageRule")
	}

	return nil
}

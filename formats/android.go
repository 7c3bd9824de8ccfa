package formats

import (
	"crypto/x509"
	"fmt"
	"time"
)

// playValidity is the day that the certificate of an app must outlast for Google Play (Android Developers, "Sign your app",
// "Signing considerations").
var playValidity = time.Date(2033, time.October, 23, 0, 0, 0, 0, time.UTC)

// AdviceForPlay returns a warning if Google Play would refuse an app that is signed with a certificate.
func AdviceForPlay(c *x509.Certificate) []string {
	if c == nil || !c.NotAfter.Before(playValidity) {
		return nil
	}
	return []string{fmt.Sprintf("Google Play requires a certificate that is valid after 2033-10-22, and this one expires on %s; "+
		"docs/signing/README.md shows how to give the key a longer one", c.NotAfter.Format(time.DateOnly))}
}

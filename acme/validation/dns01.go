package validation

import (
	"context"
	"crypto/sha256"
	"encoding/base32"
	"strings"

	"github.com/miekg/dns"
)

// dns01 looks for the digest of the key authorization in a TXT record (RFC 8555 §8.4).
func (a *attempt) dns01(ctx context.Context) *Failure {
	return a.checkTXT(ctx, "_acme-challenge."+a.Host)
}

// dnsAccount01 does so at an account-specific name, so that several accounts, or several clients, can prove one name at the
// same time (draft-ietf-acme-dns-account-label §3).
func (a *attempt) dnsAccount01(ctx context.Context) *Failure {
	result := failure(Unauthorized, "the account has no URL to derive a label from")

	// A client derives the label from the account URL that it once got, which may be at an earlier address of the server. The failure that
	// is reported is the failure for the current URL.
	for i, url := range a.Accounts {
		f := a.checkTXT(ctx, accountLabel(url)+"._acme-challenge."+a.Host)
		if f == nil {
			return nil
		}
		if i == 0 {
			result = f
		}
	}

	return result
}

func accountLabel(url string) string {
	sum := sha256.Sum256([]byte(url))
	return "_" + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:10]))
}

// checkTXT succeeds if any TXT record of name is the digest of the key authorization. Others may belong to other orders.
func (a *attempt) checkTXT(ctx context.Context, name string) *Failure {
	in, err := a.lookup(ctx, name, dns.TypeTXT)
	if err != nil {
		return transientFailure(DNS, "looking up the TXT record of %s: %s", name, err)
	}

	digest := a.digest()
	want := base64url(digest[:])
	found := 0
	for _, rr := range in.msg.Answer {
		if txt, ok := rr.(*dns.TXT); ok {
			found++
			if strings.Join(txt.Txt, "") == want {
				return nil
			}
		}
	}

	return in.withCacheTime(missingTXT(name, in.alias, found))
}

// missingTXT explains why none of the TXT records that were found is the right one.
func missingTXT(name, alias string, found int) *Failure {
	// A record that was just added may not have reached every name server, so its absence is worth a retry.
	if found == 0 && alias != "" {
		return transientFailure(Unauthorized,
			"%s is a CNAME for %s, which has no TXT record that this CA's resolver finds; add it there, and create a new order",
			name, alias)
	}
	if found == 0 {
		return transientFailure(Unauthorized,
			"%s has no TXT record that this CA's resolver finds; add it, wait until all name servers of the zone have it, "+
				"and create a new order", name)
	}

	return failure(IncorrectResponse,
		"none of the %d TXT records of %s is the digest of the key authorization of this account and token (RFC 8555 §8.4); "+
			"old ones may still be cached", found, name)
}

package admin

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"

	"chancery/admin/quorum"
)

// Act allows the certificate of a CA whose key is elsewhere. It begins as [quorum.SignCAAct] does, so verifiers of all releases accept it.
func (p SubordinateParameters) Act() string {
	words := []string{"sign-ca", p.Issuer, p.Name, "csr", quorum.HexHash(sha256.Sum256(p.CSR)), "profile", p.Profile}
	words = append(words, "path-len", strconv.Itoa(p.PathLen))
	for _, limit := range [][2]string{{"for", p.Validity}, {"permit", strings.Join(p.Permit, ",")}, {"deny", strings.Join(p.Deny, ",")}} {
		// A long list would not fit into an act. Its hash binds it, and officers read it in the parameters.
		if len(limit[1]) > quorum.MaxAct/4 {
			limit[1] = "sha256:" + quorum.HexHash(sha256.Sum256([]byte(limit[1])))
		}
		if limit[1] != "" {
			words = append(words, limit[:]...)
		}
	}

	return quorum.Act(words...)
}

// Acts returns one act for each certificate that is revoked.
func (p RevokeIssuerParameters) Acts() (acts []string) {
	if len(p.Serials) == 0 {
		return []string{quorum.RevokeIssuerAct(p.Name, p.Cause)}
	}
	for _, serial := range p.Serials {
		acts = append(acts, quorum.Act("revoke-issuer", p.Name, p.Cause, serial))
	}
	return acts
}

// Act allows one certificate under a profile that requires officers' approval. It names the CSR by the SHA-256 of its DER, and
// then what the requester chose beside it, if anything.
func (p IssueParameters) Act() string {
	words := []string{"issue-certificate", p.Profile, p.Issuer, quorum.HexHash(sha256.Sum256(p.CSR))}
	if p.Lifetime != 0 {
		words = append(words, "for", p.Lifetime.String())
	}

	// An act stays in the audit log for good, so it has only a hash of the names. The CSR in it keeps others from guessing them.
	if len(p.Names) > 0 {
		hashed := fmt.Appendf(nil, "%x %q", p.CSR, p.Names)
		words = append(words, "names", quorum.HexHash(sha256.Sum256(hashed)))
	}

	return quorum.Act(words...)
}

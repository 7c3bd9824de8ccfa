package requests

import (
	"chancery/admin"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// This file says in words what the requests about CAs and certificates would do.

func issuerBrief(p admin.IssuerParameters) request.Brief {
	if p.Parent == p.Name {
		return request.Wishes(phrase.Of("create the root CA %s", p.Name),
			phrase.Of("Nobody trusts it until its certificate is distributed."), namesOfCA(p.Permit))
	}
	return request.Wishes(phrase.Of("create the CA %s below %s", p.Name, p.Parent), trustPasses(p.Parent, p.Name), namesOfCA(p.Permit))
}

func trustPasses(from, to string) phrase.Phrase {
	return phrase.Of("Everybody who trusts %s will trust the certificates of %s.", from, to)
}

func namesOfCA(permitted []string) phrase.Phrase {
	if len(permitted) == 0 {
		return phrase.Of("It may certify any name that its profile and the CAs above it allow.")
	}
	return phrase.Of("Its permitted names are %s.", phrase.List(permitted))
}

func rotationBrief(p RotationParameters) request.Brief {
	b := request.Wishes(phrase.Of("replace the CA %s with %s", p.Name, p.Successor))
	if !p.Exists {
		b.Consequences = append(b.Consequences, phrase.Of("The CA %s is created, with a new key.", p.Successor))
	}
	if p.CrossSign {
		b.Consequences = append(b.Consequences, trustPasses(p.Name, p.Successor))
	}

	b.Consequences = append(b.Consequences,
		phrase.Of("The certificates of %s stay valid. Policies that change: %s.", p.Name, len(p.Changes)))
	return b
}

func crossBrief(p admin.CrossParameters) request.Brief {
	return request.Wishes(phrase.Of("cross-sign the CA %s by %s", p.Of, p.By), trustPasses(p.By, p.Of))
}

func subordinateBrief(p admin.SubordinateParameters) request.Brief {
	return request.Wishes(phrase.Of("certify the external CA %s", p.Name), trustPasses(p.Issuer, p.Name), namesOfCA(p.Permit),
		phrase.Of("Its key is elsewhere, so what it signs will not be in the audit log."))
}

func adoptionBrief(p admin.AdoptIssuerParameters) request.Brief {
	if p.Renews {
		return request.Wishes(phrase.Of("install a new certificate of the CA %s", p.Name),
			phrase.Of("The CA keeps its key, and hands out the new certificate in its chain."))
	}
	return request.Wishes(phrase.Of("adopt the CA %s", p.Name),
		phrase.Of("It issues here from now on, with the key %s. Revocations that it brings along: %s.", p.Key, p.Revoked))
}

func issuerRevocationBrief(p admin.RevokeIssuerParameters) request.Brief {
	if len(p.Serials) > 0 {
		return request.ForGood(phrase.Of("revoke %s of the external CA %s", countCertificates(len(p.Serials)), p.Name),
			phrase.Of("All that this CA has issued fails, unless it has another valid certificate. How much that is, is not known here."))
	}
	return request.ForGood(phrase.Of("revoke the CA %s", p.Name),
		phrase.Of("It issues nothing more, and clients that check revocations reject all that it has issued."))
}

func issuanceBrief(p admin.IssueParameters) request.Brief {
	return request.Wishes(phrase.Of("get a certificate for %s", phrase.List(p.Asked)),
		phrase.Of("The holder of its key can prove these names to everybody who trusts %s, until it expires or is revoked.", p.Issuer))
}

func massRevocationBrief(p admin.RevokeManyParameters) request.Brief {
	return request.ForGood(phrase.Of("revoke %s", countCertificates(p.Number)),
		phrase.Of("Clients that check revocations reject them. Their holders need new ones."))
}

func countCertificates(n int) phrase.Phrase {
	return phrase.Count(n, "%s certificate", "%s certificates")
}

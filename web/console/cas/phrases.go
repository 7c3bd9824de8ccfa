package cas

import (
	"regexp"
	"strings"
	"sync"

	"chancery/ca"
	"chancery/ops/hierarchy"
	"chancery/web/console/kit"
)

// phrases are the sentences about replacing a CA, by the keys of their translations. The API and the reports, whose bytes the
// ledger covers, have them in English.
var phrases = map[string]string{
	"phrase.issuer":         hierarchy.StepIssuer,
	"phrase.cross":          hierarchy.StepCross,
	"phrase.noCross":        hierarchy.StepNoCross,
	"phrase.handOver":       hierarchy.StepHandOver,
	"phrase.waves":          hierarchy.StepWaves,
	"phrase.replaced":       hierarchy.StepReplaced,
	"phrase.last":           hierarchy.StepLast,
	"phrase.revoked":        hierarchy.StepRevoked,
	"phrase.key":            hierarchy.StepKey,
	"phrase.import":         hierarchy.StepImport,
	"phrase.revokeOutside":  hierarchy.StepRevokeOutside,
	"phrase.trustNow":       hierarchy.StepTrustNow,
	"phrase.root":           hierarchy.StepRoot,
	"phrase.distribute":     hierarchy.StepDistribute,
	"phrase.broken":         hierarchy.DrillBroken,
	"phrase.crowded":        hierarchy.DrillCrowded,
	"phrase.waitsElsewhere": ca.WaitsElsewhere,
	"phrase.waitsCA":        ca.WaitsCA,
	"phrase.waitsHSM":       ca.WaitsHSM,
	"phrase.waitsOfficers":  ca.WaitsOfficers,
	"phrase.waitsPerson":    ca.WaitsPerson,
	"phrase.waitsClient":    ca.WaitsClient,
}

// phraseForms find the values in a sentence.
var phraseForms = sync.OnceValue(func() map[string]*regexp.Regexp {
	forms, values := map[string]*regexp.Regexp{}, strings.NewReplacer("%s", "(.+)", "%v", "(.+)")
	for key, text := range phrases {
		forms[key] = regexp.MustCompile("^" + values.Replace(regexp.QuoteMeta(text)) + "$")
	}
	return forms
})

// translate puts one of the phrases into the language of the page. Any other text may be a refusal.
func translate(v *kit.View, text string) kit.Untrusted {
	for key, form := range phraseForms() {
		if found := form.FindStringSubmatch(text); found != nil && v.Lang.Tag != kit.English {
			var values []any
			for _, one := range found[1:] {
				values = append(values, one)
			}
			return kit.Untrusted(v.Lang.Text(key, values...))
		}
	}
	return kit.Untrusted(v.Lang.Message(text))
}

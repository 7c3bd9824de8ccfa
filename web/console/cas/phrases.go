package cas

import (
	"regexp"
	"strings"
	"sync"

	"chancery/ca/firedrill"
	"chancery/ops/cas"
	"chancery/web/console/kit"
)

// phrases are the sentences about replacing a CA, by the keys of their translations. The API and the reports, whose bytes the audit log
// covers, have them in English.
var phrases = map[string]string{
	"phrase.issuer":         cas.StepIssuer,
	"phrase.cross":          cas.StepCross,
	"phrase.noCross":        cas.StepNoCross,
	"phrase.handOver":       cas.StepHandOver,
	"phrase.overlap":        cas.StepOverlap,
	"phrase.waves":          cas.StepWaves,
	"phrase.replaced":       cas.StepReplaced,
	"phrase.last":           cas.StepLast,
	"phrase.revoked":        cas.StepRevoked,
	"phrase.key":            cas.StepKey,
	"phrase.import":         cas.StepImport,
	"phrase.revokeOutside":  cas.StepRevokeOutside,
	"phrase.trustNow":       cas.StepTrustNow,
	"phrase.root":           cas.StepRoot,
	"phrase.rootExists":     cas.StepRootExists,
	"phrase.distribute":     cas.StepDistribute,
	"phrase.broken":         cas.DrillBroken,
	"phrase.crowded":        cas.DrillCrowded,
	"phrase.waitsElsewhere": firedrill.WaitsElsewhere,
	"phrase.waitsCA":        firedrill.WaitsCA,
	"phrase.waitsHSM":       firedrill.WaitsHSM,
	"phrase.waitsOfficers":  firedrill.WaitsOfficers,
	"phrase.waitsPerson":    firedrill.WaitsPerson,
	"phrase.waitsClient":    firedrill.WaitsClient,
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

package hsms

import (
	"chancery/hsmstore"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// Summary is an HSM as the overview shows it.
type Summary struct {
	Name  kit.Untrusted
	To    urls.Path
	State kit.Badge
}

// Summaries describes HSMs in short.
func Summaries(v *kit.View, all []hsmstore.HSMStatus) (out []Summary) {
	for _, m := range all {
		out = append(out, Summary{Name: kit.Untrusted(m.Name), To: urls.HSMs.Show(m.Name), State: hsmState(v, m.State)})
	}
	return out
}

package cas

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"chancery/ca/drill"
	"chancery/ca/renewal"
	"chancery/feature"
	"chancery/ops/ra"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// wavesData is the form by which ACME clients are told to renew.
type wavesData struct {
	Name    kit.Untrusted
	ID      string
	Left    string
	Number  string
	Hours   string
	Why     string
	Problem kit.Untrusted
}

// wavesPage is GET /console/cas/{name}/waves. The newest report says how many waves the HSMs can do.
func (pg *Handlers) wavesPage(w http.ResponseWriter, r *kit.Request) error {
	d, _, err := pg.loadWaves(r)
	if err != nil {
		return err
	}
	v := r.View("cas", "waves.title", d)
	return bundle.Show(w, http.StatusOK, "waves", v)
}

func (pg *Handlers) loadWaves(r *kit.Request) (wavesData, *ra.IssuerManager, error) {
	issuer, err := pg.manageIssuer(r)
	if err != nil {
		return wavesData{}, nil, err
	}

	name := r.PathValue("name")
	now, err := pg.RA.Replacement(r.Context(), r.Session.Principal, name)
	if err != nil {
		return wavesData{}, nil, err
	}

	d := wavesData{Name: kit.Untrusted(name), ID: name, Left: kit.Thousands(uint64(now.Left)), Number: "1", Hours: "1"}
	if len(now.Reports) > 0 {
		if kept, err := pg.RA.Report(r.Context(), r.Session.Principal, now.Reports[0]); err == nil {
			if report, err := drill.ReadReport(kept); err == nil {
				d.Number = strconv.Itoa(max(1, report.Pace.Waves))
			}
		}
	}

	return d, issuer, nil
}

// scheduleWaves is POST of the same path.
func (pg *Handlers) scheduleWaves(w http.ResponseWriter, r *kit.Request) error {
	d, issuer, err := pg.loadWaves(r)
	if err != nil {
		return err
	}

	field := func(name string) string { return strings.TrimSpace(r.Fields.Get(name)) }
	d.Number, d.Hours, d.Why = field("waves"), field("hours"), field("page")
	v := r.View("cas", "waves.title", nil)
	again := func(problem string) error {
		d.Problem = kit.Untrusted(problem)
		v.Data = d
		return bundle.Show(w, http.StatusUnprocessableEntity, "waves", v)
	}

	number, nerr := strconv.Atoi(d.Number)
	hours, herr := strconv.Atoi(d.Hours)
	if nerr != nil || herr != nil || number < 1 || number > 1000 || hours < 1 || hours > 24*30 {
		return again(v.Lang.Text("waves.wrong"))
	}

	ctx, cancel := r.Detach()
	defer cancel()

	start := v.Now.UTC().Truncate(time.Second)
	err = issuer.RenewEarly(ctx, renewal.Window{
		Start: start,
		End:   start.Add(time.Duration(number*hours) * time.Hour),
		Waves: number,
		Why:   d.Why,
	})

	var refused feature.Objection
	switch {
	case errors.As(err, &refused):
		detail, _ := refused.Objection()
		return again(detail)
	case err != nil:
		return err
	}

	r.Site.Log.Info("clients are told to renew", "id", r.ID, "issuer", d.ID, "waves", number, "remote", r.Addr())
	return kit.Redirect(w, urls.CAs.Act("drill", d.ID))
}

package keys

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"

	"chancery/audit/activity"
	"chancery/ops/keys"
	"chancery/web"
	"chancery/web/problem"
)

// whole returns the key that the path names, or of which it names a version.
func (s *Face) whole(c web.Context) (keys.Key, error) {
	return s.Life.FindFor(c.Request().Context(), web.Principal(c), web.Param(c, "name", ""))
}

// versions handles GET /api/v1/keys/{name}/versions.
func (s *Face) versions(c web.Context) error {
	k, err := s.whole(c)
	if err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, k)
}

// activity handles GET /api/v1/keys/{name}/activity.
func (s *Face) activity(c web.Context) error {
	k, err := s.whole(c)
	if err != nil {
		return err
	}

	query, err := web.ReadQuery(c, "period", "from", "to")
	if err != nil {
		return err
	}

	period, err := activity.ParsePeriod(query.Get("period"), query.Get("from"), query.Get("to"), k.At)
	if err != nil {
		return problem.New(problem.BadParameter, "%v", err).At("", "period")
	}
	report, err := s.Life.Activity.Report(c.Request().Context(), k.Hashes(), period)
	if err != nil {
		return err
	}

	return web.WriteJSON(c, http.StatusOK, report)
}

// impact handles GET /api/v1/keys/{name}/impact.
func (s *Face) impact(c web.Context) error {
	k, err := s.whole(c)
	if err != nil {
		return err
	}

	query, err := web.ReadQuery(c, "of", "version")
	if err != nil {
		return err
	}

	stop := cmp.Or(keys.Stop(query.Get("of")), keys.Disable)
	if !slices.Contains([]keys.Stop{keys.Disable, keys.Retire, keys.Destroy}, stop) {
		return problem.New(problem.BadParameter, "of must be disable, retire or destroy").At("", "of")
	}

	v, found := k.Named(web.Param(c, "name", ""))
	if text := query.Get("version"); text != "" {
		number, _ := strconv.Atoi(text) // no version has the number 0
		v, found = k.Version(number)
	}
	if !found {
		return problem.New(problem.BadParameter, "key %s has no such version", k.Name).At("", "version")
	}

	impact, err := s.Life.Impact(c.Request().Context(), web.Principal(c), k, v, stop)
	if err != nil {
		return err
	}

	return web.WriteJSON(c, http.StatusOK, impact)
}

package rest

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"chancery/audit/activity"
	"chancery/ops/keys"
	"chancery/web"
	"chancery/web/problem"
)

// keyInPath returns the key that the path names, or of which it names a version.
func (s *KeyHandlers) keyInPath(ctx context.Context, c web.Context) (keys.Key, error) {
	return s.Keys.FindFor(ctx, web.Principal(c), c.Param("name"))
}

// keyActivity handles [opsapi.ShowKeyActivity].
func (s *KeyHandlers) keyActivity(ctx context.Context, c web.Context) (activity.Report, error) {
	k, err := s.keyInPath(ctx, c)
	if err != nil {
		return activity.Report{}, err
	}

	query, err := web.ReadQuery(c, "period", "from", "to")
	if err != nil {
		return activity.Report{}, err
	}

	period, err := activity.ParsePeriod(query.Get("period"), query.Get("from"), query.Get("to"), k.At)
	if err != nil {
		return activity.Report{}, problem.New(problem.BadParameter, "%v", err).At("", "period")
	}
	report, err := s.Keys.Activity.Report(ctx, k.Hashes(), period)
	if err != nil {
		return activity.Report{}, err
	}

	return report, nil
}

// keyImpact handles [opsapi.ShowKeyImpact].
func (s *KeyHandlers) keyImpact(ctx context.Context, c web.Context) (keys.Impact, error) {
	k, err := s.keyInPath(ctx, c)
	if err != nil {
		return keys.Impact{}, err
	}

	query, err := web.ReadQuery(c, "of", "version")
	if err != nil {
		return keys.Impact{}, err
	}

	stop := cmp.Or(keys.Stop(query.Get("of")), keys.Disable)
	if !slices.Contains([]keys.Stop{keys.Disable, keys.Retire, keys.Destroy}, stop) {
		return keys.Impact{}, problem.New(problem.BadParameter, "of must be disable, retire or destroy").At("", "of")
	}

	v, found := k.Named(c.Param("name"))
	if text := query.Get("version"); text != "" {
		number, _ := strconv.Atoi(text) // no version has the number 0
		v, found = k.Version(number)
	}
	if !found {
		return keys.Impact{}, problem.New(problem.BadParameter, "key %s has no such version", k.Name).At("", "version")
	}

	impact, err := s.Keys.Impact(ctx, web.Principal(c), k, v, stop)
	if err != nil {
		return keys.Impact{}, err
	}

	return impact, nil
}

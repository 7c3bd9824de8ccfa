package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery/audit"
)

// earlierURLs returns the values that public_url has had: the URLs that the configuration names, and the URLs that starts of this CA's
// servers left in the database, each in a row of its own so that nodes which start together lose none. The present value is written there
// for later.
func (s *storage) earlierURLs(ctx context.Context) ([]string, error) {
	all := slices.Clone(s.cfg.EarlierURLs)
	for i, known := 1, false; ; i++ {
		name := fmt.Sprintf("public-url-%d", i)
		v, err := s.db.Setting(ctx, name)
		if errors.Is(err, audit.ErrNotFound) {
			if known {
				return all, nil
			}
			v, err = s.setting(ctx, name, func() ([]byte, error) { return []byte(s.cfg.PublicURL), nil })
		}
		if err != nil {
			return nil, fmt.Errorf("reading the earlier values of public_url: %w", err)
		}

		if string(v) == s.cfg.PublicURL {
			known = true
		} else if !slices.Contains(all, string(v)) {
			all = append(all, string(v))
		}
	}
}

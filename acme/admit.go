package acme

import (
	"context"
	"slices"
	"strings"

	"chancery/ca"
	"chancery/internal/refusal"
)

// admitAccount refuses an account to which none of the profiles would give a certificate.
func (s *Server) admitAccount(ctx context.Context, profiles []string, account string) error {
	return s.anyAdmits(profiles, func(name string) error {
		_, err := s.cfg.Admission.Admit(ctx, ca.Request{Profile: name, Requester: requester(account)})
		return err
	})
}

// admitNewAccount refuses to register an account where none of the profiles would give any account a certificate. A profile that lists
// some accounts by their IDs lets others register: they need an ID before officers can add it.
func (s *Server) admitNewAccount(ctx context.Context, profiles []string) error {
	return s.anyAdmits(profiles, func(name string) error {
		profile, err := s.cfg.Admission.Registry.Profile(ctx, name)
		if err != nil {
			return err
		}

		// The account has no ID yet. Ask in the name of an account that the profile lists, if it lists any accounts.
		anAccount := requester("")
		if listed := slices.IndexFunc(profile.Requesters, matchesAnAccount); listed >= 0 {
			anAccount = strings.TrimSuffix(profile.Requesters[listed], "*")
		}
		_, err = s.cfg.Admission.Admit(ctx, ca.Request{Profile: name, Requester: anAccount})
		return err
	})
}

// anyAdmits returns nil if one of the profiles admits, and otherwise the refusal of the first.
func (s *Server) anyAdmits(profiles []string, admits func(profile string) error) error {
	if s.cfg.Admission == nil {
		return nil
	}

	var first error
	for _, name := range profiles {
		err := admits(name)
		if refusal.As(err) == nil { // the profile admits, or the policies cannot be read
			return err
		}
		if first == nil {
			first = err
		}
	}
	return first
}

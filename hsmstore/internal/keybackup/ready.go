package keybackup

import (
	"context"
	"errors"
	"slices"

	"chancery/hsmstore/internal/process"
)

// CheckSOPINs names the recipients whose SO PIN cannot be read now, or that the configuration no longer has.
func (s *Service) CheckSOPINs(recipients ...string) error {
	var missing []error
	for _, name := range recipients {
		cfg, err := s.cfg.Token(name)
		if err == nil {
			err = process.Launcher{Member: cfg}.CheckSOPIN()
		}
		missing = append(missing, err)
	}
	return errors.Join(missing...)
}

// ReadyToDesignate names the SO PINs that [Service.Designate] needs and cannot read now.
func (s *Service) ReadyToDesignate(name string) error {
	from, ok := s.testSource()
	if !ok {
		return s.CheckSOPINs(name)
	}
	return errors.Join(from.CheckSOPIN(), s.CheckSOPINs(name))
}

// ReadyToBackUp names the SO PINs that [Service.Backup] needs and cannot read now.
func (s *Service) ReadyToBackUp(ctx context.Context, name string) error {
	keys, err := s.MissingBackups(ctx, name)
	if err != nil {
		return nil // no SO PIN would help
	}
	var sources []string
	var missing []error
	for _, key := range keys {
		if from, ok := s.cfg.Cluster.WrappingSource(key); ok && !slices.Contains(sources, from.Name) {
			sources = append(sources, from.Name)
			missing = append(missing, from.CheckSOPIN())
		}
	}
	return errors.Join(append(missing, s.CheckSOPINs(name))...)
}

package keybackup

import (
	"context"
	"errors"
	"slices"

	"chancery/admin"
	"chancery/hsmstore/internal/pincheck"
	"chancery/hsmstore/record"
)

// CheckRecipients reports why a ceremony could not log in on the tokens of recipients.
func (s *Service) CheckRecipients(ctx context.Context, effort admin.Effort, recipients ...record.RecipientRecord) error {
	var missing []error
	for _, r := range recipients {
		cfg, err := s.cfg.Token(r.Name)
		if err == nil {
			token := pincheck.Token{HSM: cfg, Serial: r.Serial, SO: true, Outside: true}
			err = s.cfg.Logins.Check(ctx, effort, token)
		}
		missing = append(missing, err)
	}
	return pincheck.Join(missing...)
}

// ReadyToDesignate reports what [Service.Designate] lacks.
func (s *Service) ReadyToDesignate(ctx context.Context, effort admin.Effort, name, serial string) error {
	from, ok := s.testSource()
	if !ok {
		return errors.New("no HSM that can wrap keys is up")
	}
	return s.readyToWrap(ctx, effort, record.RecipientRecord{Name: name, Serial: serial}, from)
}

// ReadyToBackUp reports what [Service.Backup] lacks.
func (s *Service) ReadyToBackUp(ctx context.Context, effort admin.Effort, name, serial string) error {
	keys, err := s.MissingBackups(ctx, name)
	if err != nil {
		return nil // nothing that an operator supplies would help
	}

	sourceOf, err := s.sourcesOf(keys)
	if err != nil {
		return err
	}

	var sources []HSM
	for _, key := range keys {
		from, ok := sourceOf[key]
		if !ok {
			continue
		}
		if !slices.ContainsFunc(sources, func(m HSM) bool { return m.Name == from.Name }) {
			sources = append(sources, from)
		}
	}

	return s.readyToWrap(ctx, effort, record.RecipientRecord{Name: name, Serial: serial}, sources...)
}

func (s *Service) readyToWrap(ctx context.Context, effort admin.Effort, to record.RecipientRecord, from ...HSM) error {
	var sources []pincheck.Token
	for _, m := range from {
		sources = append(sources, pincheck.Token{Launcher: m.Launcher, Serial: m.Serial, SO: true})
	}
	return pincheck.Join(s.cfg.Logins.Check(ctx, effort, sources...), s.CheckRecipients(ctx, effort, to))
}

package service

import (
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"encoding/json/v2"
	"errors"
	"fmt"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit/logformat"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/refusals"
	"chancery/hsmstore/protocol/statelog"
)

// follow reads the entries that the server shows.
func (s *service) follow(shown protocol.Entries) (read bool, err error) {
	read, err = follower.Follow(s.folder, shown, time.Now())
	return read, errors.Join(err, s.watch.Resume())
}

// watchUses looks for uses that the server does not show the audit log for, until ctx is done.
func (s *service) watchUses(ctx context.Context) {
	tick := time.NewTicker(deadline() / follower.Ticks)
	defer tick.Stop()

	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}

		s.mu.Lock()
		serverRuns := len(s.running) > 0
		s.mu.Unlock()

		if err := s.watch.Tick(serverRuns); err != nil {
			s.log.Error("the key uses could not be compared with the audit log", "err", err)
		}
	}
}

// statement is the text of a signer's report (docs/reference/encodings.md).
type statement struct {
	Ledger     string           `json:"ledger"`
	Time       time.Time        `json:"time"`
	Size       uint64           `json:"size"`
	Root       tlog.Hash        `json:"root"`
	Confirmed  uint64           `json:"confirmed"`
	Waiting    uint64           `json:"waiting"`
	AlarmCount uint64           `json:"alarm_count"`
	Alarms     []refusals.Alarm `json:"alarms"`
}

// report returns the signer's report as the audit log records it. The identity key signs it, so the server can withhold it, but cannot
// leave an alarm out.
func (s *service) report() ([]byte, error) {
	a, err := statelog.Read(s.folder.Authority())
	if err != nil {
		return nil, err
	}
	p, err := follower.Read(s.folder)
	if err != nil {
		return nil, err
	}
	refused, err := refusals.Read(s.folder)
	if err != nil {
		return nil, err
	}

	text, err := json.Marshal(statement{
		Ledger: a.Ledger, Time: time.Now().UTC().Truncate(time.Second), Size: p.Tree.Size, Root: p.Tree.Root(),
		Confirmed: p.Confirmed, Waiting: p.Waiting, AlarmCount: refused.AlarmCount(), Alarms: refused.History,
	})
	if err != nil {
		return nil, fmt.Errorf("encoding the report: %w", err)
	}

	identity, spki, err := protocol.ParseIdentity(s.identity)
	if err != nil {
		return nil, err
	}
	digest := logformat.Digest("signer-report", text)
	signature, err := ecdsa.SignASN1(rand.Reader, identity, digest[:])
	if err != nil {
		return nil, fmt.Errorf("signing the report: %w", err)
	}
	return logformat.EncodeList(text, spki, signature), nil
}

package server

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/cmd/internal/config"
	"chancery/enrol/intune"
	"chancery/internal/egress"
	"chancery/internal/refusal"
	"chancery/ops/backup"
	"chancery/ops/jobs"
	"chancery/ops/notifications"
	"chancery/ops/publish"
)

// outbound holds the services that connect to other hosts, such as notifications and publishing.
type outbound struct {
	jobs          *jobs.Runner
	notifications *notifications.Service
	publish       *publish.Publisher
	copies        *backup.Copies
	stamps        *egress.Guard // for external time-stamping authorities
	intune        *intune.Client

	endpoints *egress.Guard // for the TLS endpoints that administrators list

	// troubles are the problems that notifications report. Health evaluates the notifications too, so the serving CA sets this before they
	// run.
	troubles func(context.Context) ([]notifications.Trouble, error)
}

// buildOutbound comes before the CA, whose rows enqueue jobs.
func (s *openCA) buildOutbound(context.Context) error {
	o := &outbound{}
	o.jobs = jobs.New(jobs.Config{Ledger: s.ledger, Storage: s.db.Jobs(), Node: s.cfg.NodeID, Log: s.log,
		GaveUp: func(j jobs.Job, why string) []audit.RowChange { return o.notifications.GaveUp(j, why) }})
	g, err := config.Guard(s.network, "notices.allow_networks", s.cfg.Notices.AllowNetworks)
	if err != nil {
		return err
	}
	o.endpoints = g

	targets, owners, err := s.cfg.NotificationTargets(g)
	if err != nil {
		return err
	}

	o.notifications, err = notifications.New(notifications.Config{
		Targets:  targets,
		Owners:   owners,
		Ledger:   s.ledger,
		Jobs:     o.jobs,
		Storage:  s.db.Notifications(),
		Node:     s.cfg.NodeID,
		Log:      s.log,
		Troubles: func(ctx context.Context) ([]notifications.Trouble, error) { return o.troubles(ctx) },
		Certificate: func(ctx context.Context, serial string) (*ca.Certificate, error) {
			return s.authority.Inventory.Certificate(ctx, serial)
		},
	})
	if err != nil {
		return err
	}

	if o.stamps, err = config.Guard(s.network, "signing.allow_networks", s.cfg.Signing.AllowNetworks); err != nil {
		return err
	}
	if g, err = config.Guard(s.network, "enrol.allow_networks", s.cfg.Enrol.AllowNetworks); err != nil {
		return err
	}

	o.intune = &intune.Client{HTTP: g.Client(10 * time.Second), Secret: s.cfg.Enrol.IntuneSecret, Caller: "Chancery " + s.build}
	if g, err = config.Guard(s.network, "publish.allow_networks", s.cfg.Publish.AllowNetworks); err != nil {
		return err
	}

	places, err := s.cfg.PublishTargets(g)
	if err != nil {
		return err
	}

	sites, err := s.cfg.BackupSites(g)
	if err != nil {
		return err
	}
	o.copies = backup.NewCopies(sites)

	o.publish = publish.New(publish.Config{
		Targets: places,
		Jobs:    o.jobs,
		Ledger:  s.ledger,
		Files:   s.crlFiles,
		Groups:  s.crlGroups,
		Log:     s.log,
	})

	s.outbound = o
	return nil
}

// jobsForRow returns the jobs that commit with a row of the CA.
func (s *openCA) jobsForRow(row audit.RowChange) []audit.RowChange {
	switch row := row.(type) {
	case ca.PutCertificate:
		return s.outbound.notifications.Issued(row)
	case ca.PutCRL:
		return s.outbound.publish.Changed(crlGroup(row.Issuer, row.Shard))
	}
	return nil
}

// rootsInterval is how soon outgoing connections trust a root that was created while the server runs, on any node.
const rootsInterval = 5 * time.Second

// followRoots keeps the CA's own roots trusted as they are added and expire.
func (s *openCA) followRoots(ctx context.Context) error {
	ticker := time.NewTicker(rootsInterval)
	defer ticker.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}

		if err := s.network.Trust(s.authority.Registry.Roots()); err != nil {
			s.log.Warn("outgoing connections keep their previous roots", "err", err)
		}
	}
}

// crlGroup names a shard of an issuer: its CRL and its delta CRL.
func crlGroup(issuer [32]byte, shard uint64) string { return fmt.Sprintf("%x/%d", issuer, shard) }

// crlFiles returns the files of a shard, by their paths below /crl/.
func (s *openCA) crlFiles(ctx context.Context, group string) (out []publish.File, err error) {
	text, number, _ := strings.Cut(group, "/")
	spki, err := hex.DecodeString(text)
	shard, nerr := strconv.ParseUint(number, 10, 63)
	if err != nil || nerr != nil || len(spki) != 32 {
		return nil, fmt.Errorf("%q is not a shard of an issuer", group)
	}

	all, err := s.db.CA().Issuers(ctx)
	if err != nil {
		return nil, err
	}

	for _, i := range all {
		if i.SPKI != [32]byte(spki) {
			continue
		}

		for _, delta := range []bool{false, true} {
			c, err := s.crls.CurrentCRL(ctx, i.Name, shard, delta) // no later job would replace an older one
			if declined := (*refusal.Error)(nil); errors.As(err, &declined) && s.authority.Registry.HasIssuer(i.Name) {
				continue // there is none
			}
			if err != nil {
				return nil, err
			}
			out = append(out, publish.File{Name: ca.CRLPath(i.Name, shard, delta), Bytes: c.DER})
		}
	}

	return out, nil
}

// crlGroups returns all shards that still have CRLs.
func (s *openCA) crlGroups(ctx context.Context) (out []string, err error) {
	issuers, err := s.db.CA().Issuers(ctx)
	if err != nil {
		return nil, err
	}

	for _, i := range issuers {
		crls, err := s.db.CA().CRLs(ctx, i.SPKI)
		if err != nil {
			return nil, err
		}
		for _, c := range crls {
			out = append(out, crlGroup(c.Issuer, c.Shard))
		}
	}

	return out, nil
}

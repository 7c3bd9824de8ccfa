package server

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/dbstore"
	"chancery/enrol/devices"
	"chancery/internal/safefile"
	"chancery/sshca"
)

// newEnrolment returns the services of devices and of SSH, which share their invitations.
func newEnrolment(s *server, l listeners, machines *admin.Machines, workloads *workload.Service) (*devices.Service, *sshca.Service) {
	var ssh *sshca.Service
	cfg := devices.Config{
		Since: s.policies.Since,
		SSHResource: func(ctx context.Context, provisioner string) admin.Resource {
			return ssh.InvitationResource(ctx, provisioner)
		},
		CA: s.authority, Ledger: s.ledger, Storage: dbstore.Invitations(s.db), Policies: s.policies.InForce,
		Credentials: s.credentials, Creator: workloads.Creator,
		Account: machines.ByToken, Record: workloads.Record, OlderNodes: s.db.OlderNodes, Intune: s.outbound.intune,
		ESTBase: strings.TrimSuffix(estBase(s, l), "/"), SCEPBase: strings.TrimSuffix(s.cfg.PublicHTTPURL, "/"),
		Dev: s.dev, Now: time.Now, Log: s.log,
	}
	var generate func(context.Context, admin.KeyParameters) error
	if s.shortcuts != nil {
		generate = s.shortcuts.generateOnce
		key := admin.KeyParameters{Name: devices.DefaultKey, Purpose: audit.PurposeEnvelope.String(), Algorithm: devices.KeyAlgorithm}
		cfg.PrepareSCEP = func(ctx context.Context) error { return generate(ctx, key) }
	}
	invitations := devices.New(cfg)
	ssh = sshca.New(sshca.Config{
		Keys: s.hsm, Ledger: s.ledger, Storage: dbstore.SSHCertificates(s.db), Revocations: s.sshRevoked, Invitations: invitations,
		Policies: s.policies.InForce, BlockedKey: s.db.CA().BlockedKey, Record: workloads.Record, Generate: generate,
		Dev: s.dev, Now: time.Now, Log: s.log,
	})
	return invitations, ssh
}

func hasESTListener(s *server) bool { return s.dev || s.cfg.Listen.EST != "" }

// estBase returns where devices reach EST. Without a listener of its own it is served with the API, where nobody has a certificate.
func estBase(s *server, l listeners) string {
	if s.cfg.Enrol.ESTURL != "" {
		return s.cfg.Enrol.ESTURL
	}
	if l.est == nil {
		return s.cfg.PublicURL
	}
	_, port, _ := net.SplitHostPort(l.est.Addr().String())
	return "https://" + net.JoinHostPort(s.cfg.Host(), port)
}

// listenForEST gives a development CA without listen.est the port of its last start, or at first 8444 beside 8443. If that is taken
// any other will do: a port that nobody named must not stop the start.
func (d *DevCA) listenForEST(https string) (net.Listener, error) {
	host, beside, _ := net.SplitHostPort(https)
	last, _ := os.ReadFile(d.path("est.port")) // the first start has none
	port := strings.TrimSpace(string(last))
	if port == "" && beside == "8443" {
		port = "8444"
	}
	l, err := net.Listen("tcp", net.JoinHostPort(host, port))
	if err != nil {
		l, err = net.Listen("tcp", net.JoinHostPort(host, "0"))
	}
	if err != nil {
		return nil, fmt.Errorf("listening for EST: %w", err)
	}
	_, port, _ = net.SplitHostPort(l.Addr().String())
	if err := safefile.Write(d.path("est.port"), []byte(port+"\n"), 0o600); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

package server

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/enrol/devices"
	"chancery/enrol/est"
	"chancery/enrol/scep"
	"chancery/internal/safefile"
	"chancery/web"
	"chancery/web/console"
	devicespages "chancery/web/console/devices"
	"chancery/web/console/wiring"
	devicesrest "chancery/web/rest/devices"
)

func (s *servingCA) buildDevices(context.Context) (servedFeature, error) {
	cfg := devices.Config{
		SSHResource: func(ctx context.Context, provisioner string) rbac.Resource { // hosts join by the same invitations
			return s.ssh.InvitationResource(ctx, provisioner)
		},
		CA: s.authority, Revoker: s.revoker, Ledger: s.ledger, Storage: s.db.Invitations(), Policies: s.policies,
		Credentials: s.credentials, Creators: s.workloads,
		Accounts: s.serviceAccounts, Workloads: s.workloads, Intune: s.outbound.intune,
		ESTBase: strings.TrimSuffix(s.estBase(), "/"), SCEPBase: strings.TrimSuffix(s.cfg.PublicHTTPURL, "/"),
		ESTListener: s.hasESTListener(), Dev: s.dev, Now: time.Now, Log: s.log,
	}
	if s.shortcuts != nil {
		key := admin.KeyParameters{Name: devices.DefaultKey, Purpose: audit.PurposeEnvelope.String(), Algorithm: devices.KeyAlgorithm}
		cfg.PrepareSCEP = func(ctx context.Context) error { return s.shortcuts.generateOnce(ctx, key) }
	}
	s.devices = devices.New(cfg)

	scepServer := &scep.Server{Devices: s.devices, CA: s.authority, Keys: s.hsm, Setting: s.setting, Node: s.cfg.NodeID}
	estServer := &est.Server{Devices: s.devices, Registry: s.authority.Registry}

	handlers := func(shared *wiring.Services) ([]web.Handlers, []console.Handlers) {
		api := []web.Handlers{&devicesrest.Handlers{Devices: s.devices}}
		pages := &devicespages.Handlers{Core: shared.Core, Devices: s.devices, Refusals: s.workloads.Refusals, Drafts: shared.Drafts()}
		return api, []console.Handlers{pages}
	}
	node := devices.Node{
		ESTListener: s.hasESTListener(), Key: s.hsm.KeyInAnyState, CheckRA: scepServer.CheckRA, Lapsed: s.db.Inventory().LapsedDevices,
	}
	return servedFeature{Running: s.devices.Running(estServer, scepServer, node), handlers: handlers}, nil
}

func (n *node) hasESTListener() bool { return n.dev || n.cfg.Listen.EST != "" }

// estBase returns where devices reach EST. Without a listener of its own it is served with the API, where nobody has a certificate.
func (s *servingCA) estBase() string {
	if s.cfg.Enrol.ESTURL != "" {
		return s.cfg.Enrol.ESTURL
	}
	if s.listeners.est == nil {
		return s.cfg.PublicURL
	}
	_, port, _ := net.SplitHostPort(s.listeners.est.Addr().String())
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

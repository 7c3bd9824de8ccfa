package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"

	"chancery/admin/quorum"
	"chancery/cmd/internal/config"
	"chancery/dbstore/tables"
	"chancery/feature"
	"chancery/internal/exit"
)

// Options are what every way of starting the CA needs besides its configuration.
type Options struct {
	Build        string // names the program in the audit log
	Log          *slog.Logger
	ClockIsRight bool // start although the clock disagrees with the newest entry of the audit log
}

// node holds what a server knows before it has opened anything.
type node struct {
	cfg      *config.Config
	reload   func() (*config.Config, error) // reads the configuration again
	settings []string                       // the files that cfg was read from; later ones override earlier ones

	on         feature.Set // as the configuration had it at the start
	build      string
	clockRight bool // as asserted by the operator
	dev        bool
	serves     bool   // it is to answer clients, and not to carry out one command
	rootsFile  string // is kept up to date with what clients of dev must trust; "": none
	log        *slog.Logger

	sockets listeners // of a server, which answers there while its start waits

	founders *quorum.UserList // the officers that the operator has given to init; nil in any other command
}

func newNode(cfg *config.Config, o Options) (*node, error) {
	on, err := cfg.FeaturesOn()
	if err != nil {
		return nil, exit.Errorf(exit.Config, "config: %w", err)
	}

	return &node{
		cfg:        cfg,
		reload:     func() (*config.Config, error) { return cfg, nil },
		on:         on,
		build:      o.Build,
		clockRight: o.ClockIsRight,
		log:        withoutRepeats(cmp.Or(o.Log, slog.Default())),
	}, nil
}

// becomeServer has the node answer clients, and reach the HSMs only through the signer's service.
func (n *node) becomeServer() {
	n.serves = true
	n.cfg = n.cfg.ForServer()

	load := n.reload
	n.reload = func() (*config.Config, error) {
		cfg, err := load()
		if err != nil {
			return nil, err
		}
		return cfg.ForServer(), nil
	}
}

// open opens the storage, and has build make the CA on it. After an error nothing is left open.
func (n *node) open(ctx context.Context, build func(*storage) (*openCA, error)) (*openCA, error) {
	s, err := n.openStorage(ctx)
	if err != nil {
		return nil, err
	}

	opened, err := build(s)
	if err != nil {
		return nil, errors.Join(err, s.close())
	}
	return opened, nil
}

func ledgerIsEmpty(ctx context.Context, cfg *config.Config) (bool, error) {
	db, err := tables.Open(ctx, cfg.Database, cfg.DatabaseWithout...)
	if err != nil {
		return false, err
	}
	defer db.Close()
	head, err := db.Head(ctx)
	return head.Size == 0, err
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}
